import { upgradableFault } from "../../backup/known-faults.ts";
import { dataLossOf } from "../../schedule/data-loss.ts";
import { isExclusive } from "../../schedule/exclusive.ts";
import type { View } from "../../schedule/view.ts";
import { matchGlob } from "../../unit/glob.ts";
import { parseUnitName } from "../../unit/name.ts";
import type { Unit } from "../../unit/unit.ts";
import type { UnitView } from "../contract/contract.ts";

type Traits = Pick<UnitView, "backupOf" | "knownFault" | "replicaOf" | "runsOnce" | "unprotected">;

/** The facts about a unit's definition that the health verdict needs. */
export function traitsOf(view: View, name: string): Traits {
  const unit = view.catalog.get(name);
  if (!unit || unit.isTemplate) return {};
  return {
    backupOf: unit.flotilla.backup?.of,
    knownFault: unit.flotilla.backup || unit.flotilla.restores ? upgradableFault(unit.text) : undefined,
    replicaOf: replicaOf(view, unit),
    runsOnce: unit.runsOnce || undefined,
    unprotected: whyUnprotected(view, name),
  };
}

/** Instances can also be shards or tenants. Only anti-affinity shows that they stand in for each other. */
function replicaOf({ catalog }: View, { name, fleet, flotilla }: Unit): string | undefined {
  const isSpread =
    flotilla.maxPerMachine !== undefined || fleet.conflicts.some((glob) => matchGlob(glob, name));
  return isSpread && !fleet.isGlobal && !isExclusive(catalog, name)
    ? parseUnitName(name).template
    : undefined;
}

function whyUnprotected(view: View, name: string): string | undefined {
  // Only the existence of a backup matters here, so any time will do.
  const loss = dataLossOf(view, name, 0);
  if (loss?.kind === "state") return `${loss.directory} is on a local disk and is not copied`;
  return loss?.missingMs === null ? "there is no backup yet" : undefined;
}
