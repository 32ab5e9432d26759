// A driver attaches a volume, such as a cloud disk, to one machine at a time. After a failure, the driver may still
// name the lost machine as the owner. This file records from which owners the volume may safely be taken: those for
// which the cluster has a proof, or an operator's confirmation. ../scripts/attach-unit.ts passes that list to the next
// machine.
//
// The *owner* is the machine on which the driver reports the volume as attached; it may be outside the cluster. The
// *holder* is the cluster's own record: the machine that was last given the volume, and may still have it attached.

import { type ApplyContext, done, refused } from "../../../core/cluster/command.ts";
import { inForce } from "../../../core/cluster/replay.ts";
import { awaitedMachines } from "../../../core/cluster/restore.ts";
import type { Answer, ClusterState, Placement } from "../../../core/cluster/state.ts";
import type { Proof } from "../../../core/lease/proof.ts";
import { attachUnitName, volumeOfUnit } from "../options.ts";
import { machineNamed } from "./replicas.ts";

export interface VolumeRecord {
  /** Machines that the driver may still name as owner, although a proof has released each since it last had the volume. */
  readonly released: readonly string[];
  /**
   * Owners that an operator has confirmed to be dead. A confirmation ends when the volume is taken, because a later owner of
   * the same name may be alive.
   */
  readonly confirmed: readonly string[];
  /** The last step of each unit that uses the volume, as `mounted MACHINE`. */
  readonly steps: Readonly<Record<string, string>>;
  /** Why the last attachment failed, or the last detachment from where the volume was left. */
  readonly problem: VolumeProblem | null;
  /** The machine where it was placed last, until it is known to have detached it. */
  readonly holder: string | null;
  readonly detaching: Detachment | null;
  /** False after the state was restored from another cluster, until this cluster has attached the volume. */
  readonly isOurs: boolean;
  /** It has been neither created nor attached yet, so it holds no data. A record that lacks this may hold data. */
  readonly isNew?: true;
}

export interface VolumeProblem {
  /** `volume-held`, `volume-missing`, `volume-busy`, `driver-missing`, `driver-timeout`, `driver-failed` */
  readonly code: string;
  readonly message: string;
  /** The current owner as the driver reports it. A machine of the cluster is named by its ID or address. */
  readonly owner: string | null;
}

const emptyRecord: VolumeRecord = {
  released: [],
  confirmed: [],
  steps: {},
  problem: null,
  holder: null,
  detaching: null,
  isOurs: true,
};

/**
 * The volumes of a state that is restored to another cluster. The old cluster may have attached each of them since, also
 * one that it had not placed yet, and people may have confirmed owners.
 */
export function volumesOfOldCluster(old: ClusterState): Map<string, VolumeRecord> {
  const attached = [...old.units.keys()].flatMap((unit) => volumeOfUnit(unit) ?? []);
  const volumes = new Set([...old.volumes.keys(), ...attached]);
  const what = { confirmed: [], steps: {}, isOurs: false };
  return new Map([...volumes].map((volume) => [volume, { ...asExisting(volumeOf(old, volume)), ...what }]));
}

export const volumeOf = (state: ClusterState, volume: string): VolumeRecord =>
  state.volumes.get(volume) ??
  (inForce(state, "volume-creation") ? { ...emptyRecord, isNew: true } : emptyRecord);

/** Whether the volume may be created. Its record outlives the mount unit, so this never becomes true again. */
export const isNewVolume = (state: ClusterState, volume: string): boolean =>
  volumeOf(state, volume).isNew === true;

const asExisting = ({ isNew: _, ...record }: VolumeRecord): VolumeRecord => record;

interface Provisioning {
  readonly volume: string;
  /** The machine that the driver ran on. */
  readonly machine: string;
  /** False if the volume already existed, or if there is a problem. */
  readonly isCreated: boolean;
  readonly problem: VolumeProblem | null;
}

/** Records the result of a driver's `create`. */
export function noteProvisioned(
  ctx: ApplyContext,
  { volume, machine, isCreated, problem }: Provisioning,
): Answer {
  if (!isNewVolume(ctx.state, volume)) return refused("stale-decision", `volume ${volume} already exists`);

  updateVolume(ctx.state, volume, (record) => ({ ...(problem ? record : asExisting(record)), problem }));
  const unit = attachUnitName(volume);
  ctx.changes.units.add(unit);

  if (isCreated || problem) {
    ctx.tell({ kind: "volume", step: "created", unit, machine, volume, by: machine, problem });
  }

  return done();
}

function updateVolume(
  state: ClusterState,
  volume: string,
  next: (record: VolumeRecord) => VolumeRecord,
): void {
  state.volumes.set(volume, next(volumeOf(state, volume)));
}

/**
 * The released machines whose proofs still count. None does once the last holder has detached the volume: if the driver then
 * names one of them as the owner, the volume was attached there manually, after the proof.
 */
const countedReleased = ({ holder, released }: VolumeRecord) => (holder === null ? [] : released);

/** From now on only `machine` may attach the volume. */
export function notePlaced({ state }: ApplyContext, unit: string, machine: string): void {
  const volume = volumeOfUnit(unit);
  if (volume === undefined) return;

  updateVolume(state, volume, (record) => ({
    ...record,
    released: countedReleased(record).filter((other) => other !== machine),
    // The steps of an earlier placement do not apply to this one.
    steps: withoutStep(unit, record.steps),
    problem: null,
    holder: machine,
  }));
}

/** A proof covers `machine`: it may still have the volume attached, but does not use it. */
export function noteReleased({ state }: ApplyContext, { unit, machine }: Placement, proof: Proof): void {
  const volume = volumeOfUnit(unit);
  if (volume === undefined) return;

  updateVolume(state, volume, ({ released, ...record }) => ({
    ...record,
    released: [...released.filter((other) => other !== machine), machine].sort(),
    confirmed: [],
    // Only after a clean stop are all steps known.
    holder: proof.kind === "stopped" ? record.holder : machine,
  }));

  // The machine may have attached the volume and written to it unobserved, so the volume no longer counts as new.
  if (proof.kind !== "stopped") updateVolume(state, volume, asExisting);
}

/**
 * Makes `machine` the holder again, and ends the operators' confirmations. Both the start before the restart and the one after it
 * may attach the volume without the leader observing it.
 */
export function noteRestarted({ state }: ApplyContext, unit: string, machine: string): void {
  const volume = volumeOfUnit(unit);

  // Stored logs replay this entry without a holder.
  const holder = inForce(state, "volume-holder") ? { holder: machine } : {};
  if (volume !== undefined) {
    updateVolume(state, volume, (record) => ({ ...record, ...holder, confirmed: [] }));
  }
}

/**
 * The owners from which `machine` may take a volume: those with a proof, and the machine on which it is placed now, because that
 * placement is released before `machine` gets its turn. In a planned move the present machine detaches the volume itself, and does
 * not count. After a restore all machines of the old state count, until this cluster has attached the volume: each is accounted
 * for before anything starts.
 */
export function releasedOwners(
  state: ClusterState,
  volume: string,
  machine: string,
  isMoving = false,
): string[] {
  const record = volumeOf(state, volume);
  const placedOn = isMoving ? undefined : state.placements.get(attachUnitName(volume))?.machine;
  const restored = record.isOurs ? [] : Object.keys(state.restored?.machines ?? {});
  const present = placedOn === undefined ? [] : [placedOn];
  const owners = [...countedReleased(record), ...record.confirmed, ...restored, ...present];

  return [...new Set(owners)].filter((owner) => owner !== machine).sort();
}

/** The name of the step that attaches the volume. */
export const attached = "attached";

interface VolumeStep {
  readonly volume: string;
  readonly unit: string;
  readonly machine: string;
  /** `attached`, `unmounted`, `started`, ... */
  readonly what: string;
  readonly problem: VolumeProblem | null;
}

/** Records a step of a unit that uses a volume. Each makes one event, whichever member leads. */
export function noteStep(ctx: ApplyContext, step: VolumeStep): Answer {
  const { volume, unit, machine, what, problem } = step;
  const { steps } = volumeOf(ctx.state, volume);
  const line = `${what} ${machine}`;
  if (steps[unit] === line && problem === null) return done();

  updateVolume(ctx.state, volume, (record) => ({
    ...(what === attached ? asExisting(record) : record),
    steps: { ...record.steps, [unit]: line },
    ...(unit === attachUnitName(volume) ? { problem, ...ownershipAfter(ctx.state, step) } : {}),
  }));

  ctx.changes.units.add(unit);
  ctx.tell({ kind: "volume", step: "unit", unit, machine, volume, state: what, problem });
  return done();
}

function ownershipAfter(
  state: ClusterState,
  { volume, unit, machine, what }: VolumeStep,
): Partial<VolumeRecord> {
  const { holder, released } = volumeOf(state, volume);

  // Only one machine can have it, so the others have lost it.
  if (what === attached) {
    const left = released.filter((other) => other === machine);
    return { released: left, confirmed: [], holder: machine, isOurs: true };
  }

  if (what === "detached") return holder === machine ? { holder: null } : {};

  // The driver may have attached the volume although its unit failed.
  return state.placements.get(unit)?.machine === machine ? { holder: machine } : {};
}

interface ReleaseVolume {
  readonly volume: string;
  /** As its driver names it. */
  readonly owner: string;
  readonly operator: string;
}

/** An operator confirms that an owner outside the cluster is dead. */
export function releaseVolume(ctx: ApplyContext, command: ReleaseVolume): Answer {
  const { volume, owner, operator } = command;
  const placement = ctx.state.placements.get(attachUnitName(volume));

  // A confirmation must not be kept for later, when the owner may be alive again.
  if (!placement) {
    return refused(
      "volume-not-held",
      `no unit is waiting for volume ${volume}; start a unit that uses it first`,
    );
  }

  if (placement.machine === machineNamed(ctx.state, owner)) {
    return refused("volume-in-use", `volume ${volume} is placed on machine ${owner}`);
  }

  updateVolume(ctx.state, volume, (record) => ({
    ...record,
    confirmed: [...record.confirmed.filter((other) => other !== owner), owner].sort(),
  }));

  ctx.changes.units.add(attachUnitName(volume));
  ctx.tell({ kind: "volume-released", unit: attachUnitName(volume), volume, owner, operator });
  return done();
}

/** Removes the steps of a destroyed unit. The unit that attaches the volume still has to detach it. */
export function forgetSteps(state: ClusterState, unit: string): void {
  if (volumeOfUnit(unit) !== undefined) return;

  for (const [volume, record] of state.volumes) {
    if (!(unit in record.steps)) continue;
    state.volumes.set(volume, { ...record, steps: withoutStep(unit, record.steps) });
  }
}

function withoutStep(unit: string, { [unit]: _gone, ...steps }: VolumeRecord["steps"]) {
  return steps;
}

/** A volume that a driver detaches from a machine that does not use it. */
interface Detachment {
  readonly owner: string;
  readonly by: string;
  /** The driver's time limit, in seconds. */
  readonly limitS: number;
}

/**
 * The machine on which an unused volume may still be attached: a proof has released the machine, no detachment was observed,
 * and the volume has not been attached elsewhere since.
 */
export function leftOn(state: ClusterState, volume: string): string | undefined {
  const unit = attachUnitName(volume);
  if (state.placements.has(unit) || state.moves.has(unit)) return undefined;

  // After a restore this may be out of date: the former cluster may have given the volume to that machine again.
  if (awaitedMachines(state).length > 0) return undefined;
  const { holder, released } = volumeOf(state, volume);
  return holder !== null && released.includes(holder) ? holder : undefined;
}

/** The detachment that keeps a machine from getting a volume now: the driver does not know that it is wanted there again. */
export function blockingDetachment(
  state: ClusterState,
  unit: string,
  machine: string,
): Detachment | undefined {
  const volume = volumeOfUnit(unit);
  const detaching = volume === undefined ? null : volumeOf(state, volume).detaching;
  return detaching?.owner === machine ? detaching : undefined;
}

interface BeginDetachment {
  readonly volume: string;
  readonly owner: string;
  /** The machine that the driver runs on. */
  readonly by: string;
  readonly limitS: number;
}

/** Recorded before the driver is called. The owner cannot get the volume again until the detachment has ended. */
export function beginDetachment(ctx: ApplyContext, { volume, owner, by, limitS }: BeginDetachment): Answer {
  const record = volumeOf(ctx.state, volume);
  if (leftOn(ctx.state, volume) === undefined || !record.released.includes(owner)) {
    return refused("stale-decision", `volume ${volume} is not waiting to be detached from machine ${owner}`);
  }

  if (record.detaching) return refused("stale-decision", `volume ${volume} is already being detached`);

  ctx.state.volumes.set(volume, { ...record, detaching: { owner, by, limitS } });
  ctx.changes.units.add(attachUnitName(volume));

  ctx.tell({
    kind: "volume",
    step: "detaching",
    unit: attachUnitName(volume),
    machine: owner,
    volume,
    by,
    problem: null,
  });

  return done();
}

/** Records the result; `owner` is null if the driver says that there is nothing to detach. */
export function endDetachment(
  ctx: ApplyContext,
  {
    volume,
    owner,
    by,
    problem,
  }: { volume: string; owner: string | null; by: string; problem: VolumeProblem | null },
): Answer {
  const record = volumeOf(ctx.state, volume);
  if (owner !== null && record.detaching?.owner !== owner) {
    return refused("stale-decision", `volume ${volume} is not being detached from machine ${owner}`);
  }

  const unit = attachUnitName(volume);
  const left = leftOn(ctx.state, volume);

  // The volume may have gone elsewhere meanwhile, and been left there.
  const isDone = problem === null && (owner === null || owner === left);
  const shouldStoreProblem = left !== undefined && (problem !== null || owner !== null);

  ctx.state.volumes.set(volume, {
    ...record,
    detaching: null,
    ...(shouldStoreProblem ? { problem } : {}),
    ...(left !== undefined && isDone
      ? { holder: null, steps: { ...record.steps, [unit]: `detached ${left}` } }
      : {}),
  });

  ctx.changes.units.add(unit);

  // A success is reported if something was detached, and a problem unless it is already recorded.
  const hasChanged = JSON.stringify(problem) !== JSON.stringify(record.problem);
  const shouldReport = problem === null ? owner !== null : hasChanged;
  if (shouldReport) {
    ctx.tell({ kind: "volume", step: "detached", unit, machine: owner ?? by, volume, by, problem });
  }

  return done();
}
