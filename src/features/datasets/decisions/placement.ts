// A service whose newest data are on one machine may start on another only if the loss is within its limit, or a
// person has accepted it. No limit covers a directory that nothing copies. `dataRefusals` is that rule.
//
// Every placement passes this rule, whatever made the service leave its machine. The checks of planned operations only
// predict its result, so that they can refuse before anything stops.

import type { Decision } from "../../../core/cluster/command.ts";
import { isShuttingDown } from "../../../core/cluster/machines.ts";
import { RETURN_WAIT_MS } from "../../../core/cluster/returns.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Recovery } from "../../../core/leader/decisions/recovery.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import { groupFilter } from "../../../core/schedule/catalog.ts";
import { refusals } from "../../../core/schedule/constraint.ts";
import { reasonToLeave } from "../../../core/schedule/eviction.ts";
import type { Refusal } from "../../../core/schedule/refusal.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isWanted, movingTo } from "../../../core/schedule/wanted.ts";
import { FlotillaError } from "../../../util/error.ts";
import { departureOf, isLossAccepted, unsavedMs, unseenStartOf } from "../state/dataset.ts";
import { describeLocation, describeWrites } from "../state/events.ts";
import { declaredPaths, isProtected, localStateOf } from "./data-loss.ts";
import { futureBackupUnit } from "./final-backup.ts";
import { shareDirectory } from "./layout.ts";
import { describeLimit, maxDataLossMs } from "./loss-limit.ts";
import { directoriesOf } from "./saved-directories.ts";
import { isRestored } from "./spec.ts";
import { describeLocalState } from "./state-remedies.ts";

/** A service may start only on `machine`. */
interface RequiredMachine {
  readonly machine: string;
  readonly reason: string;
}

/** Returns why a group may not be placed on `machine`: it would lose more data than it is allowed to. */
export function dataRefusals(view: View, group: readonly string[], machine: string): Refusal[] {
  if (view.state.newestData.size === 0) return [];

  return group.flatMap((unit) => {
    // An unloaded project must not hold back those that share a network with it.
    if (view.catalog.get(unit)?.compose && !isWanted(view, unit)) return [];

    const pin = requiredMachineOf(view, unit) ?? inheritedMachineOf(view, unit);
    return pin && pin.machine !== machine
      ? [{ machine, constraint: "MaxDataLoss=", message: pin.reason }]
      : [];
  });
}

const restoreUnitsInGroup = groupFilter(({ flotilla }) => flotilla.restores !== undefined);

/** Ends a failover that was allowed before its replica was found to have gone back in time. */
export function whyReplicaIsTooOld(view: View, member: string, machine: string): string | undefined {
  for (const restoreUnit of restoreUnitsInGroup(view.catalog, member)) {
    const unit = view.catalog.get(restoreUnit)?.flotilla.restores ?? "";
    const dataset = view.state.newestData.get(unit);
    if (!dataset?.departure || dataset.machine === machine || isLossAccepted(dataset)) continue;

    const { departure, copy } = dataset;
    if (
      departure.savedAt === copy?.endsAt &&
      isWanted(view, unit) &&
      unsavedMs(dataset, departure) > maxDataLossMs(view, unit)
    ) {
      return `the replica of ${unit} has gone back in time`;
    }
  }

  return undefined;
}

/** Returns why a service cannot start until the machine with its data is available or a person accepts the loss. */
export function whyWaiting(view: View, unit: string): string | undefined {
  const pin = requiredMachineOf(view, unit);
  return pin && isWanted(view, unit) && !canRunOn(view, unit, view.state.machines.get(pin.machine))
    ? pin.reason
    : undefined;
}

function canRunOn(view: View, unit: string, machine: MachineRecord | undefined): boolean {
  const wanted = view.catalog.group(unit).filter((name) => isWanted(view, name));
  return machine !== undefined && refusals(view, wanted, machine).length === 0;
}

/** Whether a machine that is not up may only be overloaded, and could run the service again (lease.md, rule 31). */
function mayRecover(view: View, unit: string, machine: MachineRecord): boolean {
  return (
    view.mayRespond?.(machine.id) === true &&
    !isShuttingDown(machine) &&
    canRunOn(view, unit, { ...machine, status: "up" })
  );
}

/** The machine with the newest data of an unplaced service, if it is away, but may recover or follow others that have returned. */
function lateMachineOf(view: View, unit: string): MachineRecord | undefined {
  const { newestData, machines, placements } = view.state;
  const dataset = newestData.get(unit);
  const home = machines.get(dataset?.machine ?? "");
  if (!home || home.status === "up" || home.status === "enrolled") return undefined;
  if (!home.returnedEarlier && !mayRecover(view, unit, home)) return undefined;
  if (view.catalog.get(unit)?.flotilla.maxDataLossMs === Number.POSITIVE_INFINITY) return undefined;

  // After a restore, a machine is confirmed dead without having been suspect.
  const isDead = home.status === "lost" && (home.suspected === null || home.suspected.isDead);
  const isGivenUp = dataset?.departure?.isWaitOver || home.isRemoving || isDead;
  return isGivenUp || placements.has(unit) || !isRestored(view, unit) ? undefined : home;
}

/** Whether a failover is possible, but the machine may recover, or all targets have shared its outage. */
function awaitsReturn(view: View, unit: string): boolean {
  const home = lateMachineOf(view, unit);
  if (!home) return false;

  const { machines, stays } = view.state;

  // The scheduler leaves new units behind if they fit nowhere.
  const units = view.catalog.group(unit).filter((name) => isWanted(view, name) && stays.has(name));
  const targets = [...machines.values()].filter((machine) => refusals(view, units, machine).length === 0);
  const isCommonOutage = targets.every(({ id }) => home.returnedEarlier?.includes(id));
  return targets.length > 0 && (isCommonOutage || mayRecover(view, unit, home));
}

/** A change of any other unit can make room for the service. */
const TARGET_POLL_MS = 5_000;

/** Ends the wait for a late machine. Each leader counts anew, because wall clocks are often stepped after a boot. */
export function decideReturnWait({ view }: Situation, unit: string): Verdict<Decision> {
  if (awaitsReturn(view, unit)) {
    return { task: { kind: "data-wait-over", unit }, stableForMs: RETURN_WAIT_MS };
  }

  return lateMachineOf(view, unit) ? { againMs: TARGET_POLL_MS } : {};
}

/** Whether a directory keeps the service on its machine. A move with a final backup records no consent, but has needed one. */
function staysWithState(view: View, unit: string): boolean {
  const { state, catalog } = view;
  const to = state.moves.get(unit);
  const isMoving = to !== undefined && to !== state.newestData.get(unit)?.machine && isRestored(view, unit);
  return !isMoving && localStateOf(catalog, unit).length > 0;
}

/** The period of writes that an unplaced service would lose on another machine without consent, in milliseconds. */
function pendingLossMs(view: View, unit: string): number {
  const { state } = view;
  const dataset = state.newestData.get(unit);
  if (!dataset || state.placements.has(unit) || isLossAccepted(dataset) || !isProtected(view, unit)) {
    return 0;
  }

  return isRestored(view, unit) && !staysWithState(view, unit)
    ? unsavedMs(dataset, departureOf(state, unit, dataset))
    : Number.POSITIVE_INFINITY;
}

/** Whether a wanted service has writes that exist only on this machine, or may make some there. */
export function hasUnsavedDataOn(view: View, unit: string, machine: string): boolean {
  const { placements, newestData } = view.state;
  if (placements.get(unit)?.machine === machine) {
    return unitsWithData(view, [unit]).length > 0;
  }

  if (!isWanted(view, unit)) return false;
  if (unseenMachineOf(view, unit)?.machine === machine) return true;
  return newestData.get(unit)?.machine === machine && pendingLossMs(view, unit) > 0;
}

const requiredMachineOf = (view: View, unit: string): RequiredMachine | undefined =>
  unseenMachineOf(view, unit) ?? recordedMachineOf(view, unit);

/** The machine on which the service may have written since the data on record, unless its limit lets it fail over from there. */
function unseenMachineOf(view: View, unit: string): RequiredMachine | undefined {
  const unseen = unseenStartOf(view.state, unit);
  if (!unseen || !isProtected(view, unit)) return undefined;

  const { machine, ms } = unseen;
  const hasLimit = isRestored(view, unit) && !staysWithState(view, unit);
  const mayFailOver = hasLimit && ms <= maxDataLossMs(view, unit);
  if (mayFailOver && !canRunOn(view, unit, view.state.machines.get(machine))) return undefined;

  const limit = hasLimit && !mayFailOver ? ` (${describeLimit(view, unit)})` : "";
  const reason = `${unit} may have started on machine ${machine} before that failed, and starting elsewhere may lose ${describeWrites(ms)}${limit}`;
  return { machine, reason: `${reason}${describeWayOut(view, unit, machine)}` };
}

function recordedMachineOf(view: View, unit: string): RequiredMachine | undefined {
  const { state } = view;
  const dataset = state.newestData.get(unit);
  const lossMs = pendingLossMs(view, unit);
  if (!dataset || lossMs === 0) return undefined;

  const { machine } = dataset;
  const local = staysWithState(view, unit) && describeLocalState(view.catalog, unit);
  if (local) {
    const place = `${unit} keeps ${local.directories} only on machine ${machine} (${dataset.address}), and can start only there`;
    return { machine, reason: `${place}${describeWayOut(view, unit, machine)}; ${local.remedy}` };
  }

  const departure = departureOf(state, unit, dataset);
  const hasRestore = isRestored(view, unit);
  const limitMs = maxDataLossMs(view, unit);
  const status = state.machines.get(machine)?.status;
  const isPlannedReboot = state.rebootTurn?.machine === machine && state.rebootRound?.mayInterrupt === true;
  const isFailover = !isPlannedReboot && (departure.isFailover || status === "lost");
  const mayFailOver = isFailover && lossMs <= limitMs && !canRunOn(view, unit, state.machines.get(machine));
  if (mayFailOver && !awaitsReturn(view, unit)) return undefined;

  const loss = hasRestore ? describeWrites(lossMs) : "all of its data";
  const limit = isFailover && lossMs > limitMs ? ` (${describeLimit(view, unit)})` : "";
  const place = `the latest data of ${unit} is on machine ${machine} (${dataset.address})`;

  if (mayFailOver) {
    const absence = state.machines.get(machine)?.returnedEarlier
      ? "has not returned from the outage yet"
      : "is not ready, but still responds";

    const reason =
      `${place}, which ${absence}; the service waits ${RETURN_WAIT_MS / 1000} s for it, and then ` +
      `fails over, which may lose ${loss}; to end the wait, run: flotillactl data accept-loss ${unit}`;
    return { machine, reason };
  }

  // `ready` shows this reason for a machine that is up, typically just after the first `apply`.
  const isNew = hasRestore && departure.savedAt === null && !state.backups.get(unit)?.isUndated;
  const problem = dataset.copy?.check?.damage
    ? "its replica is damaged; the service can start only on that machine"
    : isNew
      ? `no backup has completed yet; while that machine is up, wait for one, or run: flotillactl backup run ${unit}`
      : `starting elsewhere would lose ${loss}${limit}; the service can start only on that machine`;

  return { machine, reason: `${place}, and ${problem}${describeWayOut(view, unit, machine)}` };
}

function describeWayOut({ state }: View, unit: string, machine: string): string {
  const comeBack = state.machines.has(machine)
    ? ""
    : "; that machine was removed, so if it still works, list it in cluster.toml and run flotillactl bootstrap";
  return `${comeBack}; if it is gone for good, run: flotillactl data accept-loss ${unit}`;
}

/** A new service that uses the directory of a destroyed service is probably that service under another name. */
export function inheritedMachineOf(view: View, unit: string): RequiredMachine | undefined {
  const { newestData, units, placements } = view.state;
  if (newestData.has(unit) || placements.has(unit) || !isProtected(view, unit)) return undefined;

  const paths = declaredPaths(view, unit);
  const directories = paths ? directoriesOf(paths) : [];
  for (const [name, dataset] of newestData) {
    if (units.has(name) || !dataset.paths || !shareDirectory(dataset.paths, directories)) continue;

    const reason =
      `${unit} uses the directory of the destroyed unit ${name}, whose data is ${describeLocation(dataset)}; ` +
      `make that machine available, or run: flotillactl data forget ${name}`;
    return { machine: dataset.machine, reason };
  }

  return undefined;
}

/** A service that a planned operation would separate from some of its data. */
interface PlannedLoss {
  readonly unit: string;
  readonly reason: string;
  /** It would leave a directory behind. The reason says what to do. */
  readonly isOfState?: true;
}

/** The protected services among `units` that are placed where their newest data are, or may be. */
export function unitsWithData(view: View, units: Iterable<string>): string[] {
  const { placements, newestData } = view.state;
  return [...units].filter((unit) => {
    const machine = placements.get(unit)?.machine;
    const dataset = newestData.get(unit);
    const mayHaveData = dataset
      ? dataset.machine === machine
      : view.state.units.get(unit)?.desired === "launched";

    return machine !== undefined && mayHaveData && isProtected(view, unit);
  });
}

export const isPinned = ({ catalog }: View, unit: string): boolean => pinnedInGroup(catalog, unit).length > 0;

const pinnedInGroup = groupFilter(({ fleet }) => fleet.machineId !== undefined);

/** Returns the losses that a planned move of these units would cause. */
export function lossesOfMove(view: View, units: Iterable<string>): PlannedLoss[] {
  return unitsWithData(view, units).flatMap((unit): PlannedLoss[] => {
    const local = describeLocalState(view.catalog, unit);
    if (local) {
      // A pinned service does not move at all, so it must not keep a drain from moving the others.
      if (isPinned(view, unit)) return [];

      const reason = `${unit} would start without its data, because ${local.directories} would stay behind on a local disk; ${local.remedy}`;
      return [{ unit, reason, isOfState: true }];
    }

    if (futureBackupUnit(view, unit)) return [];

    const reason = isRestored(view, unit)
      ? `${unit} would lose the writes since its last backup, because no loaded backup unit can take a final snapshot after it stops`
      : `${unit} would start without its data, because the data is on a local disk and no unit restores it`;
    return [{ unit, reason }];
  });
}

/** Returns the losses among `units` if their constraints no longer match `machine`. An eviction makes no final backup. */
export function lossesOfEviction(view: View, units: Iterable<string>, machine: MachineRecord): PlannedLoss[] {
  return unitsWithData(view, units).flatMap((unit) => {
    const why = reasonToLeave(view, unit, machine);
    if (why === undefined) return [];

    const remedy = describeLocalState(view.catalog, unit)?.remedy;
    const reason = `${unit} would leave its latest data behind on machine ${machine.id} (${why})`;
    return [{ unit, reason: remedy ? `${reason}; ${remedy}` : reason }];
  });
}

/** Whether a failover of a placed service at `wallMs` would stay within its limit. */
export function isWithinLimit(view: View, unit: string, wallMs: number): boolean {
  const { backups, newestData } = view.state;
  const savedAt = isRestored(view, unit) ? (backups.get(unit)?.at ?? null) : null;
  return unsavedMs(newestData.get(unit) ?? {}, { at: wallMs, savedAt }) <= maxDataLossMs(view, unit);
}

export const moveHint = (losses: readonly PlannedLoss[], consent = "--accept-data-loss"): string =>
  losses.every(({ isOfState }) => isOfState)
    ? `change the unit as described, or use ${consent} to start it without these files`
    : `render the backup and restore units from the current templates and load them with --replace, or use ${consent}`;

/** @throws FlotillaError `data-loss` unless `losses` is empty */
export function refuseLosses(losses: readonly PlannedLoss[], hint: string = moveHint(losses)): void {
  if (losses.length === 0) return;
  const reasons = losses.map(({ reason }) => reason).join("; ");
  throw new FlotillaError("data-loss", `${reasons}; nothing was stopped`, { hint });
}

/** Moves a unit that cannot start without its newest data to the machine that has them, once that machine is back. */
export function decideDataReturn({ view, machines }: Situation, unit: string): Recovery {
  const here = view.state.placements.get(unit)?.machine;
  const there = view.state.newestData.get(unit)?.machine;
  if (here === undefined || there === undefined || here === there) return {};
  if (machines.get(here)?.unitProblemCode(unit) !== "data-elsewhere") return {};

  const isBack = view.state.machines.get(there)?.status === "up" && machines.get(there)?.phase === "ready";
  if (!isBack || movingTo(view, unit) !== undefined) return {};
  return { task: { do: "move", to: there, reason: "the machine with its latest data is available again" } };
}
