// What users want to know about a unit is spread over the replicated state, the leader's observations of the machines,
// and the controllers of many features. `viewUnit` collects it into the one object that the API returns. `reasonsFor`
// says why the unit does not run, and `pendingFor` what it waits for. ../contract/unit.ts describes each field.

import { callByAddress, givenName, nameMachines } from "../../core/cluster/machine-names.ts";
import { awaitedMachines } from "../../core/cluster/restore.ts";
import type { ClusterState, MachineRecord, Placement, UnitRecord } from "../../core/cluster/state.ts";
import { desires } from "../../core/cluster/units.ts";
import { awaitedBy } from "../../core/leader/awaited-units.ts";
import { whyNoFailover } from "../../core/leader/decisions/machine-loss.ts";
import { startOn, stopOn } from "../../core/leader/decisions/status.ts";
import { isDelivery } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import type { Outlook } from "../../core/leader/recovery.ts";
import { awaitsStops } from "../../core/leader/requests/exclusivity.ts";
import { isEndless } from "../../core/lease/bound.ts";
import { leftRunningBy } from "../../core/reconcile/unused.ts";
import { closureOf } from "../../core/schedule/catalog.ts";
import { collisionsOf } from "../../core/schedule/collisions.ts";
import { failoverDelayMs, isExclusive, takesLease } from "../../core/schedule/exclusive.ts";
import { refuseGlobal } from "../../core/schedule/fleet-rules.ts";
import { whyReserved } from "../../core/schedule/hooks.ts";
import { refusalsOfRestore } from "../../core/schedule/schedule.ts";
import type { View } from "../../core/schedule/view.ts";
import { isWanted, missingPeer, movingTo, needsOf, withUsers } from "../../core/schedule/wanted.ts";
import { matchGlob } from "../../core/unit/glob.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import { isPart, ownedBy, type Unit } from "../../core/unit/unit.ts";
import { inTermsOf } from "../../features/containers/decisions/compose/hints.ts";
import { describeStage } from "../../features/datasets/controller/moves.ts";
import { remedyFor } from "../../features/datasets/controller/snapshot-costs.ts";
import { dataLossOf, isAcceptableLoss } from "../../features/datasets/decisions/data-loss.ts";
import { derivedFault } from "../../features/datasets/decisions/layout.ts";
import { remedyForMissingCopy } from "../../features/datasets/decisions/missing-copy.ts";
import { upgradableFault } from "../../features/datasets/decisions/shared-key.ts";
import { describeLocalState } from "../../features/datasets/decisions/state-remedies.ts";
import { archivedBy, derivedNames, isDerived, volumeNameIn } from "../../features/datasets/options/data.ts";
import { templateOfPrimaryUnit } from "../../features/datasets/options/replica-set.ts";
import { usableFallbackOf } from "../../features/datasets/state/dataset.ts";
import { checkOf, crashLoopOf } from "../../features/health/decisions/health.ts";
import { healthFailureOf } from "../../features/health/state.ts";
import { viewMemoryKill, viewShortageAround } from "../../features/memory/routes/views.ts";
import { proxyOf } from "../../features/proxy/routes/view.ts";
import { isSettled } from "../../features/replica-sets/decisions/status.ts";
import { migrationOf } from "../../features/rollouts/decisions/migrations.ts";
import { hasRestorePoint } from "../../features/rollouts/state/restore-points.ts";
import { awaitedVolume } from "../../features/sync-volumes/controller/volumes.ts";
import { storageConstraint } from "../../features/volumes/decisions.ts";
import type { Observed, Reason, UnitView } from "../contract/unit.ts";
import { refer, remainingCopies } from "../routes/leading.ts";
import { endpointsOf } from "./endpoints.ts";

type Traits = Pick<
  UnitView,
  | "backupOf"
  | "failoverDelayMs"
  | "knownFault"
  | "loadedFor"
  | "missingCopy"
  | "partOf"
  | "portCollisions"
  | "claimCollisions"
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
    loadedFor: loadedFor(view, name),
    missingCopy: remedyForMissingCopy(view, name),
    partOf: ownerOf(view, name),
    ...viewCollisions(view, name),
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

function viewCollisions(view: View, name: string): Pick<UnitView, "portCollisions" | "claimCollisions"> {
  const found = collisionsOf(view, name).map((one) => ({ ...one, machine: refer(one.machine) }));
  const ports = found.flatMap(({ unit, port, machine }) => (port ? { unit, port, machine } : []));
  const others = found.flatMap(({ unit, port, claim, machine }) => (port ? [] : { unit, claim, machine }));

  return {
    portCollisions: ports.length > 0 ? ports : undefined,
    claimCollisions: others.length > 0 ? others : undefined,
  };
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
  if (loss.kind === "writes") {
    const snapshot = loss.isCopy ? "copy" : "backup";
    if (loss.isUndated) return `the age of its ${snapshot} is unknown, because a clock was wrong`;
    return loss.missingMs === null ? `there is no ${snapshot} yet` : undefined;
  }

  const { directory, description = directory } = loss;
  const remedy = loss.remedy ?? describeLocalState(view.catalog, name)?.remedy;
  return `${description} is on a local disk and is neither replicated nor backed up${remedy ? `; ${remedy}` : ""}`;
}

/** Explains why a failover waits longer than the lease. */
function waitReason(view: View, { unit, machine, exclusive }: Placement): string {
  if (view.state.maintenance) return " (maintenance mode is on)";
  if (exclusive && view.state.machines.get(machine)?.hold) {
    return " (the machine has not confirmed the end of maintenance mode)";
  }

  const delayMs = failoverDelayMs(view, unit);
  return delayMs > 0 ? ` (FailoverDelay=${delayMs / 1000}s)` : "";
}

/** The role of an instance of a replica set, with the names of machines in its messages. */
function replicationOf({ view, replicaSets }: Leader, name: string): UnitView["replication"] {
  const status = replicaSets.statusOf(name);
  const noPrimary = status?.noPrimary && nameMachines(status.noPrimary, view.state.machines);
  return status && { ...status, noPrimary };
}

/** What a launched instance of a replica set waits for. */
function pendingOfInstance(leader: Leader, name: string): string | undefined {
  const replication = replicationOf(leader, name);
  if (!replication || leader.view.state.units.get(name)?.desired !== "launched") return undefined;

  const { role, problem, noPrimary } = replication;
  const first = leader.replicaSets.restartsAfter(name);
  if (first !== undefined) {
    return role === "primary"
      ? "restart after the standbys and a switchover"
      : `restart after ${first} is in sync`;
  }

  if (isSettled(role) || role === "down") return undefined;

  return (
    noPrimary ??
    `${role === "rebuilding" ? "rebuild" : "synchronization"} from the primary${problem ? `: ${problem}` : ""}`
  );
}

/** The replicated facts about a unit. Only the leader knows the rest. */
function replicatedFields(view: View, name: string) {
  const { state, catalog } = view;
  const record = state.units.get(name);
  const unit = catalog.get(name);
  const placement = state.placements.get(name);
  const machine = state.machines.get(placement?.machine ?? "");
  const archive = unit?.flotilla.data && viewBackup({ state, catalog }, derivedNames(name).archive).backup;
  const migratedBy =
    record?.migratedBy ?? (!record?.undone && migrationOf({ state, catalog }, name, () => true));

  return {
    name,
    hash: record?.hash ?? "",
    description: unit?.description ?? "",
    ...(unit?.compose && { compose: unit.compose }),
    type: unit?.type ?? name.slice(name.lastIndexOf(".") + 1),
    isGlobal: unit?.fleet.isGlobal ?? false,
    isTemplate: unit?.isTemplate ?? false,
    isExclusive: placement?.exclusive ?? takesLease(view, name),
    desired: record?.desired ?? "inactive",
    machine: machine ? refer(machine) : null,
    rests: state.rests.get(name)?.kind ?? null,
    ...(archivedBy(name) ? {} : viewBackup({ state, catalog }, name)),
    ...(archive ? { archive } : {}),
    ...viewDataset(state, name),
    ...(migratedBy && { migratedBy }),
    ...(record?.isInterrupted && { isInterrupted: record.isInterrupted }),
    isDestroyed: record === undefined,
  };
}

/** A unit as a follower sees it, without its runtime state. */
export function viewAgreedUnit(view: View, name: string): UnitView | undefined {
  const { state, catalog } = view;
  if (!state.units.has(name) && !state.placements.has(name)) return undefined;

  const agreed = replicatedFields(view, name);
  const { machine } = agreed;
  return {
    ...agreed,
    current: null,
    movingTo: null,
    observed: machine ? [{ machine, load: "unknown", active: "unknown", sub: "unknown" }] : [],
    reasons: [],
    health: catalog.get(name)?.flotilla.health ? { status: "unknown", reason: null, since: null } : null,
    pending: null,
  };
}

/** A unit as the API shows it, also a destroyed one that is not gone yet. Undefined: the cluster knows nothing of it. */
export function viewUnit(leader: Leader, name: string): UnitView | undefined {
  const { state } = leader.view;
  const record = state.units.get(name);
  const placement = state.placements.get(name);
  const copies = remainingCopies(leader, name);
  if (!record && !placement && copies.length === 0) return undefined;

  const home = state.machines.get(placement?.machine ?? "");
  const destination = state.machines.get(movingTo(leader.view, name) ?? "");
  const agreed = replicatedFields(leader.view, name);
  const { isGlobal } = agreed;
  const outlooks = [leader.failures, leader.remedies].map((recovery) => recovery.outlook(name));
  const move = moveOf(leader, name);
  const step = pendingFor(leader, name, outlooks, move);
  const isOrdered = step !== null && typeof step !== "string";
  const pending = isOrdered ? `after ${leader.startOrder.describe(step.after)}` : step;
  const obstacle = leader.view.failoverObstacles?.get(name);
  const cost = leader.snapshotCosts.ifHigh(name);

  // In Node 20 a spread with more keys after it took half the time of a listing (measured).
  return Object.assign(agreed, traitsOf(leader.view, name), {
    current: isGlobal ? null : currentState(leader, name),
    movingTo: destination ? refer(destination) : null,
    observed: observe(leader, name, isGlobal, [...(home ? [home] : []), ...copies]),
    reasons: reasonsFor(leader, name, isGlobal, outlooks).map((reason) => nameReason(state, reason)),
    health: healthOf(leader, name),
    pending: pending && inTermsOf(agreed, pending),
    dependents: dependentsOf(leader.view, name),
    startsAfter: isOrdered ? step.after : undefined,
    move,
    endpoints: endpointsOf(leader, name),
    replication: replicationOf(leader, name),
    proxy: proxyOf(leader, name),
    siteFaults: leader.sites.faultsOf(name),
    failoverObstacle: placement && obstacle?.isLasting ? obstacle.message : undefined,
    memoryKill: viewMemoryKill(state, name),
    memoryShortage: viewShortageAround(state, name),
    portWarning: leader.publishedPorts.warningOf(name) ?? leader.healthChecks.warningOf(name),
    syncVolume: leader.syncVolumes.statusOf(name),
    repair: state.repairs.get(name)?.phase,
    escapes: leader.escapes.of(name),
    isWalArchiveFailing: leader.walArchives.isFailing(name) || undefined,
    isRepositoryShared: leader.snapshotCosts.isShared(name) || undefined,
    downSince: dateOf(state.downSince.get(name) ?? null) ?? undefined,
    lostWrites: viewLostWrites(state, name, leader.clock.wall()),
    slowSnapshots: cost && { ...cost, remedy: remedyFor(leader, name) },
    filesVersion: record?.filesVersion,
    trial: record?.trial ? (true as const) : undefined,
    isRollbackUnfinished: record?.unfinishedRollback === undefined ? undefined : (true as const),
    undone: record?.undone && {
      ...record.undone,
      ...(hasRestorePoint(leader.view.state, record) && { hasSnapshot: true as const }),
    },
  });
}

function dependentsOf(view: View, name: string): string[] | undefined {
  if (isPart(name) || view.catalog.requirers(name).size === 0) return undefined;

  const dependents = withUsers(view, [name]).filter(
    (other) => other !== name && !isPart(other) && !view.catalog.get(other)?.runsOnce,
  );
  return dependents.length > 0 ? dependents : undefined;
}

/** Nobody can delete the data on a removed machine, which otherwise ends the notice. */
const NOTICE_AFTER_REMOVAL_MS = 7 * 86_400_000;

function viewLostWrites(state: ClusterState, unit: string, wallMs: number): UnitView["lostWrites"] {
  return state.newestData
    .get(unit)
    ?.lostWrites?.flatMap(({ machine, at, missingMs, path, changes, problem, isOlder }) => {
      const host = state.machines.get(machine);
      if (!host && wallMs - at > NOTICE_AFTER_REMOVAL_MS) return [];

      const address = state.stays.get(unit)?.findLast((entry) => entry.machine === machine)?.address ?? "";
      return {
        at: new Date(at).toISOString(),
        missingMs,
        machine: host ? refer(host) : { id: machine, address },
        ...(!host && { isMachineRemoved: true as const }),
        path,
        changes: changes && { ...changes, lastWriteAt: new Date(changes.lastWriteAt).toISOString() },
        ...(isOlder && { older: { needsMove: state.newestData.get(unit)?.machine !== machine } }),
        comparisonProblem: problem,
      };
    });
}

/** A unit's last good backup. Nothing while there was none and none is late. */
export function viewBackup(
  { state, catalog }: Pick<View, "state" | "catalog">,
  unit: string,
): Pick<UnitView, "backup"> {
  const { backups, newestData, machines } = state;
  const { template } = parseUnitName(unit);

  // A backup of a template has the data that its instances share.
  const backup = backups.get(unit) ?? backups.get(template ?? "");
  if (!backup) return {};

  const { by, at, isLate, isUndated, verification, failingSince } = backup;
  const isCopied = catalog.get(by)?.flotilla.backup?.isForMachine === true;
  const fallback = usableFallbackOf(state, unit);
  const standby = isCopied ? (fallback ?? newestData.get(unit))?.copy : undefined;
  const host = machines.get(standby?.machine ?? "");
  const lacksStandby = isCopied && !host;

  return {
    backup: {
      by,
      at: lacksStandby ? null : dateOf(fallback?.savedAt ?? at),
      isLate: isLate && !lacksStandby,
      ...(lacksStandby ? { lacksStandby } : isUndated && { isUndated }),
      ...(failingSince === undefined ? {} : { failingSince: new Date(failingSince).toISOString() }),
      ...(host ? { copiedTo: refer(host) } : {}),
      verifiedAt: dateOf(verification?.good?.at ?? null),
      verifiedSnapshot: verification?.good?.snapshot ?? null,
      problem: standby?.check?.damage ?? verification?.problem ?? null,
    },
  };
}

/** A synchronous volume is mounted only while its service runs, so it has no directory to name. */
function viewDataset({ newestData, machines }: View["state"], unit: string): Pick<UnitView, "dataset"> {
  const { machine = "", address = "", paths } = newestData.get(unit) ?? {};
  if (!paths || volumeNameIn(paths.directory) !== undefined) return {};

  const { directory, mounts } = paths;
  const record = machines.get(machine);
  const name = (record && givenName(record)) ?? address;
  return { dataset: { machine: name, directory, ...(mounts && { mounts: [...mounts] }) } };
}

const dateOf = (ms: number | null): string | null => (ms === null ? null : new Date(ms).toISOString());

/** The unit's file, and the files that belong to it; empty for a destroyed unit. */
export function textOf({ state }: View, name: string): Pick<UnitView, "text" | "files"> {
  const record = state.units.get(name);
  return record ? { text: record.text, ...filesIn(record) } : {};
}

/** The text of a secret is never shown. */
const filesIn = ({ files }: UnitRecord) =>
  files && { files: files.map(({ text, ...file }) => (file.isSecret ? file : { ...file, text })) };

/** fleet's STATE: how far the cluster has brought the unit, whatever systemd says of it then. */
function currentState({ view, controllers }: Leader, name: string): UnitView["current"] {
  const placement = view.state.placements.get(name);
  const seen = placement && controllers.get(placement.machine)?.units?.of(name);
  if (!placement || seen?.text === undefined) return "inactive";

  const hasStarted =
    seen.started === placement.generation &&
    controllers.get(placement.machine)?.unitProblem(name) === undefined;
  const isLaunched = view.state.units.get(name)?.desired === "launched" && hasStarted;

  return isLaunched ? "launched" : "loaded";
}

/** The systemd state of a unit on its machines. On an unreachable machine it is `unknown`. */
function observe(
  leader: Leader,
  name: string,
  isGlobal: boolean,
  placed: readonly MachineRecord[],
): Observed[] {
  const everywhere = () => [...leader.view.state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  const machines = isGlobal ? everywhere() : placed;
  return machines.flatMap((machine) => {
    const observedUnits = leader.controllers.get(machine.id)?.units;
    if (!observedUnits) {
      return isGlobal
        ? []
        : [{ machine: refer(machine), load: "unknown", active: "unknown", sub: "unknown" }];
    }

    const { state, text, failedRequest, isForeign } = observedUnits.of(name);
    if (text === undefined) return [];

    const { load, active, sub } = state ?? { load: "loaded", active: "inactive", sub: "dead" };
    const start = startOn(leader.view.state, name, machine.id, observedUnits.of(name));
    const stop = stopOn(leader.view, name, machine.id, observedUnits.of(name));
    const here = { view: leader.view, machine: machine.id, observed: observedUnits };
    const leftRunning = stop === undefined ? [] : leftRunningBy(here, name);

    const more = {
      ...sinceOf(state?.sinceUs),
      ...(start === undefined ? {} : { start }),
      ...(stop === undefined ? {} : { stop }),
      ...(failedRequest && { failedRequest }),
      ...(isForeign && { isForeign }),
      ...(leftRunning.length > 0 && { leftRunning }),
      ...(leader.crashes.isCrashing(name, machine.id) ? { isCrashing: true as const } : {}),
    };

    return [{ machine: refer(machine), load, active, sub, ...more }];
  });
}

/** systemd represents "never" by the largest number, which is not a valid date. */
const sinceOf = (sinceUs = Number.NaN): Pick<Observed, "since"> => {
  const since = new Date(sinceUs / 1000);
  return Number.isNaN(since.getTime()) ? {} : { since: since.toISOString() };
};

export function healthOf(leader: Leader, name: string): UnitView["health"] {
  const { state } = leader.view;
  const failed = healthFailureOf(state, name);
  const isToRun = state.units.get(name)?.desired === "launched";
  const health = (isToRun ? crashLoopOf(state, name) : undefined) ?? checkOf(leader, name);
  const reason = health?.reason ? inTermsOf(leader.view.catalog.get(name), health.reason) : null;

  return health ? { ...health, reason, since: failed ? new Date(failed.at).toISOString() : null } : null;
}

/** Adds the names of the reason's own machine, and of the machines in its message. */
export function nameReason({ machines }: ClusterState, reason: Reason): Reason {
  const machine = machines.get(reason.machine ?? "");
  const name = machine && givenName(machine);
  const message = nameMachines(reason.message, machines);
  return { ...reason, message, ...(name === undefined ? {} : { machineName: name }) };
}

function describeMachine({ machines }: ClusterState, id: string): string {
  const machine = machines.get(id);
  return machine ? callByAddress(machine) : id;
}

function reasonsFor(
  { view, placer, controllers }: Leader,
  name: string,
  isGlobal: boolean,
  [afterFailure, remedy]: readonly Outlook[],
): Reason[] {
  const reasons: Reason[] = [...placer.refusals(name)];
  const withoutPeer = isWanted(view, name) ? missingPeer(view, name) : undefined;
  if (withoutPeer !== undefined && !reasons.some(({ constraint }) => constraint === "MachineOf=")) {
    reasons.push({ machine: null, constraint: "MachineOf=", message: withoutPeer });
  }

  const placement = view.state.placements.get(name);
  const machines = isGlobal ? [...view.state.machines.keys()].sort() : placement ? [placement.machine] : [];
  if (isGlobal && isWanted(view, name)) {
    for (const machine of view.state.machines.values()) {
      const refusal = refuseGlobal(view, name, machine);
      if (refusal) reasons.push(refusal);
    }
  }

  for (const machine of machines) {
    const problem = controllers.get(machine)?.unitProblem(name);
    if (problem !== undefined) reasons.push({ machine, constraint: "machine", message: problem });
  }

  const rest = view.state.rests.get(name);
  const failure = rest?.kind === "given-up" ? rest.reason : afterFailure?.problem;
  if (placement && failure !== undefined) {
    reasons.push({ machine: placement.machine, constraint: "OnFailure=", message: failure });
  }

  const isFailing =
    healthFailureOf(view.state, name)?.isRestarting && view.catalog.get(name)?.flotilla.onFailure;

  if (placement && remedy?.problem !== undefined) {
    const constraint = isFailing ? "OnFailure=" : "OnUnhealthy=";
    reasons.push({ machine: placement.machine, constraint, message: remedy.problem });
  }

  if (placement?.exclusive) reasons.push(...refusalsOfRestore(view.state));
  const needed = needsOf(view, name).find((other) => placer.refusals(other).length > 0);
  if (placement && needed !== undefined) {
    reasons.push({
      machine: placement.machine,
      constraint: "missing",
      message: `the unit requires ${needed}, which is not placed on any machine`,
    });
  }

  const dependent = dependentOf(view, name);
  if (placement && dependent !== undefined) {
    reasons.push({ machine: placement.machine, constraint: "needed", message: `required by ${dependent}` });
  }

  return reasons;
}

function loadedFor(view: View, name: string): string | undefined {
  const isDesired = (unit: string): boolean =>
    (view.state.units.get(unit)?.desired ?? "inactive") !== "inactive";
  const isKept = !isDesired(name) && view.state.placements.has(name) && missingPeer(view, name) === undefined;

  return isKept ? closureOf(name, view.catalog.wanters).find(isDesired) : undefined;
}

/** A unit that needs `name`, and whose desired state is higher than that of `name`. */
function dependentOf({ catalog, state }: Leader["view"], name: string): string | undefined {
  const rank = (unit: string) => desires.indexOf(state.units.get(unit)?.desired ?? "inactive");
  return closureOf(name, catalog.requirers).find((other) => rank(other) > rank(name));
}

/** What a unit's next change depends on. */
function pendingFor(
  leader: Leader,
  name: string,
  outlooks: readonly Outlook[],
  move: UnitView["move"],
): string | { readonly after: string } | null {
  const { view, placer, takeoverInMs, fencing, controllers } = leader;
  const placement = view.state.placements.get(name);
  const moving = move ? `move to ${describeMachine(view.state, move.to.id)}: ${move.step}` : null;
  if (moving && movingTo(view, name) !== undefined) return moving;

  const inspection = placer.refusals(name).find(({ constraint }) => constraint === storageConstraint);
  if (inspection) return inspection.message;
  if (awaitsStops(leader, name)) return "stop on its former machines";

  const home = placement && controllers.get(placement.machine);
  if (!placement || !home) return null;

  const awaited = placement.exclusive ? awaitedMachines(view.state).length : 0;
  if (awaited > 0) return `restore: machines not yet adopted or confirmed dead: ${awaited}`;

  const machine = view.state.machines.get(placement.machine);
  if (machine && machine.bootId !== placement.bootId) {
    return `release from ${callByAddress(machine)}, which has rebooted`;
  }

  const leftMs = takeoverInMs(placement.machine, name);
  const where = describeMachine(view.state, placement.machine);
  const fenced = fencing.underWay(placement.machine);
  const sooner = fenced === undefined ? "" : `, or sooner if fencing succeeds (the machine is ${fenced})`;

  if (machine && isEndless(leftMs)) return `return of ${where}: ${whyNoFailover(machine)}`;
  if (leftMs !== undefined) {
    return `failover from ${where}: lease expires in ${(leftMs / 1000).toFixed(1)} s${waitReason(view, placement)}${sooner}`;
  }

  const first = home.waitsFor(name);
  const reservation = whyReserved(view, first ?? name) ?? whyReserved(view, name);
  if (reservation !== undefined) return reservation;
  if (first === awaitedVolume) return leader.syncVolumes.describeWait(name);
  if (first !== undefined && awaitedBy(view, name).includes(first)) return { after: first };
  if (isDelivery(first)) return `delivery of ${first}`;
  if (first !== undefined && leader.startOrder.isDelayed(name, placement.machine)) return `start of ${first}`;

  const retry = outlooks.find(({ pending }) => pending !== undefined)?.pending;
  if (retry !== undefined) return retry;
  if (home.phase !== "ready") return `connection to ${where}`;

  const verification = view.state.units.get(name)?.trial ? "verification of the new revision" : null;
  return pendingOfInstance(leader, name) ?? verification ?? moving;
}

function moveOf(leader: Leader, name: string): UnitView["move"] {
  const { view, plannedMoves, controllers } = leader;
  const destination = movingTo(view, name);
  const target = view.state.machines.get(destination ?? view.preparing.get(name) ?? "");
  if (!target) return undefined;
  if (destination !== undefined) return { to: refer(target), step: describeStage(leader, name) };

  // Only active units show a preparation, because clients take the result of any other for provisional while something is pending.
  const isActive = controllers.get(view.homeOf(name) ?? "")?.units?.of(name).active === "active";
  const step = plannedMoves.stepOf(name);
  return isActive && step ? { to: refer(target), step } : undefined;
}
