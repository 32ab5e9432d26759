import type { StateHooks } from "../../../core/cluster/hooks.ts";
import { supports } from "../../../core/format.ts";
import { backupCommands, forgetBackups } from "./backups.ts";
import { datasetCommands, grantConsent, noteDeparture, withdrawConsent } from "./datasets.ts";
import { datasetWording } from "./events.ts";
import { newestDataCommands, tellOfCopies } from "./newest-data.ts";

const commands = { ...datasetCommands, ...newestDataCommands, ...backupCommands };

declare module "../../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ backups: new Map(), newestData: new Map() }),
  commands,
  wording: datasetWording,
  submitting: (ctx, { lossy }) => ({ finish: () => grantConsent(ctx, lossy) }),
  destroyed: ({ state }, unit) => {
    forgetBackups(state, unit);
    if (!supports(state, "datasets")) state.newestData.delete(unit);
  },
  placed: withdrawConsent,
  released: noteDeparture,
  moving: (ctx, { lossy }) => grantConsent(ctx, lossy),
  moveCancelled: withdrawConsent,
  machineLost: tellOfCopies,
};
