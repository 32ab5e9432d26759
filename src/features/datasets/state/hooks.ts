import type { StateHooks } from "../../../core/cluster/hooks.ts";
import { supports } from "../../../core/format.ts";
import { isDerived } from "../options/data.ts";
import { backupCommands, forgetBackups } from "./backups.ts";
import {
  datasetCommands,
  grantConsent,
  newestDataCommands,
  noteDeparture,
  reportLostStandby,
  withdrawConsent,
} from "./dataset.ts";
import { datasetWording } from "./events.ts";
import { replicaCheckCommands } from "./replica-checks.ts";

const commands = { ...datasetCommands, ...newestDataCommands, ...backupCommands, ...replicaCheckCommands };

declare module "../../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

declare module "../../../core/cluster/state.ts" {
  interface UnitRecord {
    /** Its Data= was declared under format 8 or later, while the cluster had no default for FailoverDelay=. */
    readonly hasDataDelay?: true;
  }
}

declare module "../../../core/cluster/units.ts" {
  interface SubmittedUnit {
    readonly hasDataDelay?: true;
  }
}

export const hooks: StateHooks = {
  initial: () => ({
    backups: new Map(),
    newestData: new Map(),
    pinnedSnapshots: new Map(),
    poolIntervalMs: null,
  }),
  commands,
  wording: datasetWording,
  formatOf: (command) =>
    command.kind === "submit" && command.units.some((unit) => unit.hasDataDelay) ? 8 : undefined,
  isOnDemand: isDerived,
  submitting: (ctx, { lossy }) => ({
    fieldsOf: ({ unit, known }) => ((unit.hasDataDelay ?? known?.hasDataDelay) ? { hasDataDelay: true } : {}),
    finish: () => grantConsent(ctx, lossy),
  }),
  destroyed: ({ state }, unit) => {
    forgetBackups(state, unit);
    if (!supports(state, "datasets")) state.newestData.delete(unit);
  },
  placed: withdrawConsent,
  released: noteDeparture,
  moving: (ctx, { lossy }) => grantConsent(ctx, lossy),
  moveCancelled: withdrawConsent,
  machineLost: reportLostStandby,
};
