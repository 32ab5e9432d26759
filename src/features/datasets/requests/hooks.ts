import { supports } from "../../../core/format.ts";
import { isChange, mapInTurns, TURN_UNITS } from "../../../core/leader/requests/given-unit.ts";
import type { Preparation, RequestHooks, Submission } from "../../../core/leader/requests/hooks.ts";
import { notSeparately } from "../../../core/leader/requests/submit.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { noteBeforeDestroy } from "../controller/newest-data.ts";
import { refuseMissingPassword } from "../options/backup.ts";
import { isDerived } from "../options/data.ts";
import { derivedUnitsFor } from "../scripts/derived-units.ts";
import { chooseDataStorage, warningsOfExistingFiles } from "./data-storage.ts";
import {
  checkEviction,
  checkReplacement,
  refuseSecondBackupUnit,
  refuseSharedRepositories,
} from "./datasets.ts";
import { warningsOfDelay, warningsOfState } from "./state-warnings.ts";

declare module "../../../core/leader/requests/submit.ts" {
  interface SubmitOptions {
    /** Derives the units of Data= again, although the definitions are unchanged. */
    readonly renewal?: { readonly intoPool: boolean };
  }
}

export const hooks: RequestHooks = {
  prepare,
  checkSubmission: {
    prepared: ({ leader, units }) => refuseSecondBackupUnit(leader.view, units),
    expanded: ({ leader, units }) => refuseSharedRepositories(leader.view, units),
  },
  checkReplacement,
  amend: (command, { leader, units }) => {
    const delayed = new Set(units.filter((unit) => getsDataDelay(leader.view, unit)).map(({ name }) => name));
    return {
      ...command,
      units: command.units.map((unit) => (delayed.has(unit.name) ? { ...unit, hasDataDelay: true } : unit)),
    };
  },
  warnings: (view, unit, isPlanned) => [
    ...warningsOfState(view.catalog, unit, isPlanned),
    ...warningsOfDelay(view, unit),
  ],
  checkSeparate: (part, owner) => {
    if (owner !== undefined && isDerived(part))
      throw notSeparately("data-part", part, "manages the data", owner);
  },
  beforeDestroy: noteBeforeDestroy,
  checkEviction,
};

/** Fewer than TURN_UNITS, because the derived units of a service with Data= contain long scripts. */
const TURN_SERVICES = 3;

async function prepare(
  { leader, units, options: { renewal } }: Submission,
  kept: ReadonlySet<Unit>,
): Promise<Preparation> {
  const storages = await chooseDataStorage(
    leader,
    units,
    renewal ? new Set() : kept,
    renewal?.intoPool ?? false,
  );
  const warnings = await warningsOfExistingFiles(leader, units);
  await mapInTurns(units, (unit) => isChange(leader.view, unit) && refuseMissingPassword(unit));
  return {
    partsFor: (unit) => {
      const storage = storages.get(unit.name);
      return storage ? derivedUnitsFor(unit, storage) : [];
    },
    unitsPerTurn: storages.size > TURN_SERVICES ? TURN_SERVICES : TURN_UNITS,
    warnings,
  };
}

/** Only data that are declared now get the default delay, so that an upgrade changes and restarts nothing. */
const getsDataDelay = ({ state, catalog }: View, { name, flotilla }: Unit): boolean =>
  supports(state, "failover-delay") &&
  state.lease.failoverDelayMs === undefined &&
  flotilla.data !== undefined &&
  catalog.get(name)?.flotilla.data === undefined;
