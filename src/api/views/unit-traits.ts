import { upgradableFault } from "../../compat/known-faults.ts";
import { nameMachines } from "../../core/cluster/naming.ts";
import type { Placement } from "../../core/cluster/state.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { collisionsOf } from "../../core/schedule/constraint.ts";
import { failoverDelayMs, isExclusive } from "../../core/schedule/exclusive.ts";
import type { View } from "../../core/schedule/view.ts";
import { matchGlob } from "../../core/unit/glob.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import { isPart, ownedBy, type Unit } from "../../core/unit/unit.ts";
import { dataLossOf, isAcceptableLoss } from "../../features/datasets/decisions/data-loss.ts";
import { derivedFault } from "../../features/datasets/decisions/layout.ts";
import { isDerived } from "../../features/datasets/options/data.ts";
import { isSettled } from "../../features/replica-sets/decisions/standing.ts";
import { templateOfPrimaryUnit } from "../../features/replica-sets/options/primary.ts";
import type { UnitView } from "../contract/unit.ts";
import { refer } from "../routes/leading.ts";

type Traits = Pick<
  UnitView,
  | "backupOf"
  | "failoverDelayMs"
  | "knownFault"
  | "partOf"
  | "portCollisions"
  | "replicaOf"
  | "runsOnce"
  | "unprotected"
>;

/** The facts about a unit's definition that the health verdict needs. */
export function traitsOf(view: View, name: string): Traits {
  const unit = view.catalog.get(name);
  if (!unit || unit.isTemplate) return {};
  return {
    backupOf: unit.flotilla.backup?.of,
    failoverDelayMs: (!unit.fleet.isGlobal && failoverDelayMs(view, name)) || undefined,
    knownFault: faultOf(view, unit),
    partOf: ownerOf(view, name),
    portCollisions: viewCollisions(view, name),
    replicaOf: replicaOf(view, unit),
    runsOnce: unit.runsOnce || undefined,
    unprotected: whyUnprotected(view, name),
  };
}

function ownerOf({ catalog }: View, name: string): string | undefined {
  if (!isPart(name)) return undefined;
  // A service requires the timer of its backup job, not the job.
  const requirers = [name, name.replace(/\.service$/, ".timer")].flatMap((one) => [
    ...catalog.requirers(one),
  ]);
  const owner = requirers.find((one) => ownedBy(catalog.get(one)).includes(name));
  return templateOfPrimaryUnit(owner ?? name) ?? owner;
}

function viewCollisions(view: View, name: string): UnitView["portCollisions"] {
  const found = collisionsOf(view, name).map((one) => ({ ...one, machine: refer(one.machine) }));
  return found.length > 0 ? found : undefined;
}

function faultOf(view: View, unit: Unit): string | undefined {
  if (isDerived(unit.name)) return undefined;
  return unit.flotilla.backup || unit.flotilla.restores
    ? upgradableFault(unit.text)
    : derivedFault(view, unit);
}

/** Instances can also be shards or tenants. Only anti-affinity shows that they stand in for each other. */
function replicaOf({ catalog }: View, { name, fleet, flotilla }: Unit): string | undefined {
  if (flotilla.primary) return flotilla.primary.template;
  const isSpread =
    flotilla.maxPerMachine !== undefined || fleet.conflicts.some((glob) => matchGlob(glob, name));
  return isSpread && !fleet.isGlobal && !isExclusive(catalog, name)
    ? parseUnitName(name).template
    : undefined;
}

function whyUnprotected(view: View, name: string): string | undefined {
  // Only the existence of a backup matters here, so any time will do.
  const loss = dataLossOf(view, name, 0);
  if (loss === undefined || isAcceptableLoss(loss)) return undefined;
  if (loss.kind === "writes") return loss.missingMs === null ? "there is no backup yet" : undefined;
  const { directory, description = directory, remedy } = loss;
  return `${description} is on a local disk and is neither replicated nor backed up${remedy ? `; ${remedy}` : ""}`;
}

/** What makes the wait for a failover longer than the lease. */
export function waitReason(view: View, { unit, machine, exclusive }: Placement): string {
  if (view.state.maintenance) return " (maintenance mode is on)";
  if (exclusive && view.state.machines.get(machine)?.hold)
    return " (the machine has not confirmed the end of maintenance mode)";
  const delayMs = failoverDelayMs(view, unit);
  return delayMs > 0 ? ` (FailoverDelay=${delayMs / 1000}s)` : "";
}

/** The role of an instance of a replica set, with the names of machines in its messages. */
export function replicationOf({ view, replicaSets }: Leader, name: string): UnitView["replication"] {
  const standing = replicaSets.standing(name);
  const noPrimary = standing?.noPrimary && nameMachines(standing.noPrimary, view.state.machines);
  return standing && { ...standing, noPrimary };
}

/** What a launched instance of a replica set waits for. */
export function pendingOfInstance(leader: Leader, name: string): string | undefined {
  const replication = replicationOf(leader, name);
  if (!replication || leader.view.state.units.get(name)?.desired !== "launched") return undefined;
  const { role, problem, noPrimary } = replication;
  const first = leader.replicaSets.restartsAfter(name);
  if (first !== undefined)
    return role === "primary"
      ? "restart after the standbys and a switchover"
      : `restart after ${first} is in sync`;
  if (isSettled(role) || role === "down") return undefined;
  return (
    noPrimary ??
    `${role === "rebuilding" ? "rebuild" : "synchronization"} from the primary${problem ? `: ${problem}` : ""}`
  );
}
