import { type ApplyContext, decision, done, refused, request } from "../../core/cluster/command.ts";
import type { OfMachine, OfUnit, UnitOnMachine, Wording } from "../../core/cluster/events.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import { awaitedMachines } from "../../core/cluster/restore.ts";
import type { Answer, ClusterState, Placement } from "../../core/cluster/state.ts";
import { supports } from "../../core/format.ts";
import type { Proof } from "../../core/lease/proof.ts";
import { formatTimeSpan } from "../../core/unit/values.ts";
import { FlotillaError } from "../../util/error.ts";
import { attachUnitName, volumeOfUnit } from "./options.ts";

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** Volumes that drivers attach, by ID. */
    readonly volumes: Map<string, VolumeRecord>;
    /** The replicas of replicated volumes, by mount unit. */
    readonly copies: Map<string, CopiesRecord>;
    /** What each machine has at the source of a bind mount, by path. */
    readonly storages: Map<string, StorageRecord>;
  }
}

// Replicas of volumes, which the stored state and the drivers call copies

/** `whole`: in sync · `rebuilding`: being resynchronized · `away`: offline. */
export type CopyState = "whole" | "rebuilding" | "away";

/** One copy of a replicated volume, as its driver reports it. */
export interface Copy {
  /** The ID, address or host name of its machine. */
  readonly name: string;
  readonly state: CopyState;
  /** The amount left to resynchronize; null if the driver does not report it. */
  readonly left: { readonly amount: number; readonly unit: "entries" | "bytes" } | null;
}

/** The result of asking a driver. `silent`: another machine may know. `unable`: the driver could not be asked. */
export type CopiesAnswer =
  | { readonly kind: "reported"; readonly copies: readonly Copy[] }
  | { readonly kind: "silent" | "unable" }
  | { readonly kind: "failed"; readonly problem: CopiesProblem };

export interface CopiesProblem {
  /** `volume-missing`, `driver-missing`, `driver-timeout`, `driver-nonsense`, `driver-failed` */
  readonly code: string;
  readonly message: string;
}

/** Longer output is considered invalid. */
const COPIES_MAX = 32;
const SHOWN_CHARACTERS_MAX = 80;
const copyLine =
  /^([A-Za-z0-9][A-Za-z0-9_.:-]{0,127}) (whole|rebuilding|away)(?: (\d{1,15}) (entries|bytes))?$/;

/**
 * What a driver printed for its verb `copies`: a line for each, `HOST whole|rebuilding|away [NUMBER entries|bytes]`.
 * @throws FlotillaError `driver-nonsense`
 */
export function parseCopies(output: string): readonly Copy[] {
  const lines = output.split("\n").filter((text) => text.trim() !== "");
  const invalid = (what: string) => new FlotillaError("driver-nonsense", what);
  if (lines.length === 0) throw invalid("no replicas are listed");
  if (lines.length > COPIES_MAX) throw invalid(`the output has more than ${COPIES_MAX} lines`);
  const copies = lines.map((text): Copy => {
    const [, name, state, amount, unit] = copyLine.exec(text.trim()) ?? [];
    if (name === undefined)
      throw invalid(`unexpected line ${JSON.stringify(text.slice(0, SHOWN_CHARACTERS_MAX))}`);
    const left = amount === undefined ? null : { amount: Number(amount), unit: unit as "entries" | "bytes" };
    return { name, state: state as CopyState, left };
  });
  const twice = copies.find(({ name }, i) => copies.findIndex((other) => other.name === name) !== i);
  if (twice) throw invalid(`${twice.name} is listed twice`);
  return copies.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** The recorded state of one copy. */
interface CopyRecord {
  readonly name: string;
  readonly state: CopyState;
  /** When it was first seen in this state, in milliseconds since the epoch. */
  readonly since: number;
  /** When it was first seen incomplete; null: it is whole. */
  readonly lostAt: number | null;
}

export interface CopiesRecord {
  readonly copies: readonly CopyRecord[];
  /** Why the driver could not report; `copies` is then the last known state. */
  readonly problem: CopiesProblem | null;
}

interface CopiesReport {
  /** The mount. */
  readonly unit: string;
  readonly volume: string;
  /** Empty if there is a problem. */
  readonly copies: readonly Copy[];
  readonly problem: CopiesProblem | null;
}

/** Records what a driver reported. Each change makes one event, whichever member leads. */
function noteCopies(ctx: ApplyContext, { unit, volume, copies, problem }: CopiesReport): Answer {
  if (!ctx.state.units.has(unit)) return refused("stale-decision", `${unit} no longer exists`);
  const before = ctx.state.copies.get(unit);
  ctx.changes.units.add(unit);
  if (problem !== null) {
    ctx.state.copies.set(unit, { copies: before?.copies ?? [], problem });
    if (problem.code !== before?.problem?.code) ctx.tell({ kind: "copies", unit, volume, problem });
    return done();
  }
  const known = new Map(before?.copies.map((copy) => [copy.name, copy]));
  ctx.state.copies.set(unit, {
    copies: copies.map((copy) => recordOf(copy, known.get(copy.name), ctx.at)),
    problem: null,
  });
  const counts = { inSync: copies.filter(({ state }) => state === "whole").length, total: copies.length };
  const tell = (replica: ReplicaChange | null): void => {
    const machine = replica && machineNamed(ctx.state, replica.name);
    ctx.tell({ kind: "copies", unit, ...(machine ? { machine } : {}), volume, ...counts, replica });
  };
  const isFirstReport = before === undefined || before.copies.length === 0;
  const changed = copies.filter((copy) => known.get(copy.name)?.state !== copy.state);
  for (const copy of isFirstReport ? changed.filter(({ state }) => state !== "whole") : changed)
    tell(changeOf(copy, known.get(copy.name), ctx.at));
  for (const { name } of known.values())
    if (!copies.some((copy) => copy.name === name)) tell({ name, change: "removed" });
  if (isFirstReport || before.problem !== null) tell(null);
  return done();
}

function recordOf({ name, state }: Copy, before: CopyRecord | undefined, at: number): CopyRecord {
  if (before?.state === state) return before;
  return { name, state, since: at, lostAt: state === "whole" ? null : (before?.lostAt ?? at) };
}

function changeOf({ name, state, left }: Copy, before: CopyRecord | undefined, at: number): ReplicaChange {
  if (state === "rebuilding") return { name, change: "rebuilding", left };
  if (state === "away") return { name, change: "offline" };
  if (before === undefined) return { name, change: "added" };
  return { name, change: "in-sync", afterMs: Math.max(0, at - (before.lostAt ?? at)) };
}

/** The machine that a driver names by its id or its address. */
export function machineNamed({ machines }: ClusterState, name: string): string | undefined {
  if (machines.has(name)) return name;
  return [...machines.values()].find(({ address }) => address === name)?.id;
}

// Ownership of volumes that a driver attaches

interface VolumeRecord {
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
  /** It has been neither created nor attached yet, so it holds no data. Records of earlier formats never have this. */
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
function volumesOfOldCluster(old: ClusterState): Map<string, VolumeRecord> {
  const attached = [...old.units.keys()].flatMap((unit) => volumeOfUnit(unit) ?? []);
  const volumes = new Set([...old.volumes.keys(), ...attached]);
  const what = { confirmed: [], steps: {}, isOurs: false };
  return new Map([...volumes].map((volume) => [volume, { ...asExisting(volumeOf(old, volume)), ...what }]));
}

export const volumeOf = (state: ClusterState, volume: string): VolumeRecord =>
  state.volumes.get(volume) ??
  (supports(state, "volume-creation") ? { ...emptyRecord, isNew: true } : emptyRecord);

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
function noteProvisioned(ctx: ApplyContext, { volume, machine, isCreated, problem }: Provisioning): Answer {
  if (!isNewVolume(ctx.state, volume)) return refused("stale-decision", `volume ${volume} already exists`);
  change(ctx.state, volume, (record) => ({ ...(problem ? record : asExisting(record)), problem }));
  const unit = attachUnitName(volume);
  ctx.changes.units.add(unit);
  if (isCreated || problem)
    ctx.tell({ kind: "volume", step: "created", unit, machine, volume, by: machine, problem });
  return done();
}

function change(state: ClusterState, volume: string, next: (record: VolumeRecord) => VolumeRecord): void {
  state.volumes.set(volume, next(volumeOf(state, volume)));
}

/** Once the last holder has detached the volume, a released machine that shows as its owner got it by hand. */
const countedReleased = ({ holder, released }: VolumeRecord) => (holder === null ? [] : released);

/** From now on only `machine` may attach the volume. */
function notePlaced({ state }: ApplyContext, unit: string, machine: string): void {
  const volume = volumeOfUnit(unit);
  if (volume === undefined) return;
  change(state, volume, (record) => ({
    ...record,
    released: countedReleased(record).filter((other) => other !== machine),
    // The steps of an earlier placement do not apply to this one.
    steps: withoutStep(unit, record.steps),
    problem: null,
    holder: machine,
  }));
}

/** A proof covers `machine`: it may still have the volume attached, but does not use it. */
function noteReleased({ state }: ApplyContext, { unit, machine }: Placement, proof: Proof): void {
  const volume = volumeOfUnit(unit);
  if (volume === undefined) return;
  change(state, volume, ({ released, ...record }) => ({
    ...record,
    released: [...released.filter((other) => other !== machine), machine].sort(),
    confirmed: [],
    // Only after a clean stop are all steps known.
    holder: proof.kind === "stopped" ? record.holder : machine,
  }));
  if (proof.kind !== "stopped") change(state, volume, asExisting);
}

/** Either start may attach the volume without the leader observing it. */
function noteRestarted({ state }: ApplyContext, unit: string, machine: string): void {
  const volume = volumeOfUnit(unit);
  // Older members apply the same entry without a holder.
  const holder = supports(state, "volume-holder") ? { holder: machine } : {};
  if (volume !== undefined) change(state, volume, (record) => ({ ...record, ...holder, confirmed: [] }));
}

/**
 * The owners from which `machine` may take a volume: those with a proof, and the present holder, because `machine` gets its
 * turn only after that one is released. In a planned move the holder detaches the volume itself, and does not count. After a
 * restore all machines of the old state count, until this cluster has attached the volume: each is accounted for before
 * anything starts.
 */
export function releasedOwners(
  state: ClusterState,
  volume: string,
  machine: string,
  isMoving = false,
): string[] {
  const record = volumeOf(state, volume);
  const holder = isMoving ? undefined : state.placements.get(attachUnitName(volume))?.machine;
  const restored = record.isOurs ? [] : Object.keys(state.restored?.machines ?? {});
  const present = holder === undefined ? [] : [holder];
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
function noteStep(ctx: ApplyContext, step: VolumeStep): Answer {
  const { volume, unit, machine, what, problem } = step;
  const { steps } = volumeOf(ctx.state, volume);
  const line = `${what} ${machine}`;
  if (steps[unit] === line && problem === null) return done();
  change(ctx.state, volume, (record) => ({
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
function releaseVolume(ctx: ApplyContext, command: ReleaseVolume): Answer {
  const { volume, owner, operator } = command;
  const placement = ctx.state.placements.get(attachUnitName(volume));
  // A confirmation must not be kept for later, when the owner may be alive again.
  if (!placement)
    return refused(
      "volume-not-held",
      `no unit is waiting for volume ${volume}; start a unit that uses it first`,
    );
  if (placement.machine === machineNamed(ctx.state, owner))
    return refused("volume-in-use", `volume ${volume} is placed on machine ${owner}`);
  change(ctx.state, volume, (record) => ({
    ...record,
    confirmed: [...record.confirmed.filter((other) => other !== owner), owner].sort(),
  }));
  ctx.changes.units.add(attachUnitName(volume));
  ctx.tell({ kind: "volume-released", unit: attachUnitName(volume), volume, owner, operator });
  return done();
}

/** Removes the steps of a destroyed unit. The unit that attaches the volume still has to detach it. */
function forgetSteps(state: ClusterState, unit: string): void {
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
export function detachedFrom(state: ClusterState, unit: string, machine: string): Detachment | undefined {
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
function beginDetachment(ctx: ApplyContext, { volume, owner, by, limitS }: BeginDetachment): Answer {
  const record = volumeOf(ctx.state, volume);
  if (leftOn(ctx.state, volume) === undefined || !record.released.includes(owner))
    return refused("stale-decision", `volume ${volume} is not waiting to be detached from machine ${owner}`);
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
function endDetachment(
  ctx: ApplyContext,
  {
    volume,
    owner,
    by,
    problem,
  }: { volume: string; owner: string | null; by: string; problem: VolumeProblem | null },
): Answer {
  const record = volumeOf(ctx.state, volume);
  if (owner !== null && record.detaching?.owner !== owner)
    return refused("stale-decision", `volume ${volume} is not being detached from machine ${owner}`);
  const unit = attachUnitName(volume);
  const left = leftOn(ctx.state, volume);
  // The volume may have gone elsewhere meanwhile, and been left there.
  const isDone = problem === null && (owner === null || owner === left);
  ctx.state.volumes.set(volume, {
    ...record,
    detaching: null,
    ...(left !== undefined && (problem !== null || owner !== null) ? { problem } : {}),
    ...(left !== undefined && isDone
      ? { holder: null, steps: { ...record.steps, [unit]: `detached ${left}` } }
      : {}),
  });
  ctx.changes.units.add(unit);
  const hasChanged = JSON.stringify(problem) !== JSON.stringify(record.problem);
  if (problem === null ? owner !== null : hasChanged)
    ctx.tell({ kind: "volume", step: "detached", unit, machine: owner ?? by, volume, by, problem });
  return done();
}

// Shared directories

/**
 * What a machine has at the source of a bind mount. `same`: the shared storage · `other`: a different directory · `apart`: a
 * different directory that is in use, and is left in use · `missing`: nothing.
 */
export type Finding = "same" | "other" | "apart" | "missing";

/** A path that mounts bind, and what machines have there. */
export interface StorageRecord {
  /** The file that marks the storage; null: no mark can be written there. */
  readonly mark: string | null;
  /** The inode of the directory, if it has no mark. */
  readonly inode: string | null;
  /** By machine; absent: not checked yet. */
  readonly machines: Readonly<Record<string, Finding>>;
}

/** Whether the reference storage has been chosen. */
export const isAgreed = (record: StorageRecord | undefined): record is StorageRecord =>
  record !== undefined && (record.mark !== null || record.inode !== null);

/** Why a machine, at the address `host`, cannot use the storage at `path`. */
export type StorageProblem = { readonly path: string; readonly host: string } & (
  | { readonly code: "unchecked" | "missing" }
  | { readonly code: "differs"; readonly other: string }
  | { readonly code: "changed"; readonly mark: string | null }
);

/** Records what machines have at a path; null: no mount binds it. Each change makes one event, whichever member leads. */
function noteStorage(
  ctx: ApplyContext,
  { what, mounts, record }: { what: string; mounts: readonly string[]; record: StorageRecord | null },
): Answer {
  const { storages } = ctx.state;
  const before = storages.get(what)?.machines ?? {};
  for (const mount of mounts) ctx.changes.units.add(mount);
  if (record === null) {
    storages.delete(what);
    return done();
  }
  storages.set(what, record);
  const unit = mounts[0] === undefined ? {} : { unit: mounts[0] };
  const changed = Object.entries(record.machines).filter(([id, finding]) => finding !== before[id]);
  for (const [machine] of changed) {
    const problem = findProblem(ctx.state, what, machine, false);
    if (problem !== undefined) ctx.tell({ kind: "storage", ...unit, machine, problem });
  }
  const same = machinesWith(ctx.state, record);
  if (same.length > 1 && changed.some(([, finding]) => finding === "same"))
    ctx.tell({ kind: "storage", ...unit, path: what, hosts: same });
  return done();
}

/** Why `machine` cannot run what needs the storage at `what`, and what to do; undefined: it can. */
export function storageProblem(
  state: ClusterState,
  what: string,
  machine: string,
  mayBeMounted = false,
): string | undefined {
  const problem = findProblem(state, what, machine, mayBeMounted);
  return problem && describeStorageProblem(problem);
}

function findProblem(
  state: ClusterState,
  path: string,
  machine: string,
  mayBeMounted: boolean,
): StorageProblem | undefined {
  const record = state.storages.get(path);
  const finding = record?.machines[machine];
  const host = state.machines.get(machine)?.address ?? machine;
  // Without a mark systemd on that machine could not notice that the directory is another one.
  if (finding === undefined && isAgreed(record) && (record.mark === null || mayBeMounted))
    return { code: "unchecked", path, host };
  if (record === undefined || finding === undefined || finding === "same") return undefined;
  if (finding === "missing") return { code: "missing", path, host };
  const [other] = machinesWith(state, record);
  return other === undefined
    ? { code: "changed", path, host, mark: record.mark }
    : { code: "differs", path, host, other };
}

export function describeStorageProblem(problem: StorageProblem): string {
  const { path, host } = problem;
  switch (problem.code) {
    case "unchecked":
      return `${path} on ${host} has not been verified as shared storage yet`;
    case "missing":
      return `${path} is missing on ${host}: mount the storage there`;
    case "differs":
      return `${path} is not the same directory on ${problem.other} and ${host}: mount the shared storage on both machines`;
    case "changed": {
      const override =
        problem.mark === null ? "" : `; if the storage is correct, run touch ${path}/${problem.mark} there`;
      return `${path} on ${host} is not the storage that was verified earlier: mount the original storage${override}`;
    }
  }
}

const machinesWith = ({ machines }: ClusterState, record: StorageRecord): string[] =>
  Object.entries(record.machines).flatMap(([id, finding]) =>
    finding === "same" ? [machines.get(id)?.address ?? id] : [],
  );

// Events

declare module "../../core/cluster/events.ts" {
  interface EventFields extends VolumeEvents {}
}

export type ReplicaChange = { name: string } & (
  | { change: "added" | "removed" | "offline" }
  | { change: "rebuilding"; left: Copy["left"] }
  | { change: "in-sync"; afterMs: number }
);

interface VolumeEvents {
  volume: UnitOnMachine & { volume: string; problem: VolumeProblem | null } & (
      | { step: "unit"; state: string }
      | { step: "created" | "detaching" | "detached"; by: string }
    );
  "volume-released": OfUnit & { volume: string; owner: string; operator: string };
  copies: OfUnit &
    Partial<OfMachine> & { volume: string } & (
      | { problem: CopiesProblem }
      | { inSync: number; total: number; replica: ReplicaChange | null }
    );
  storage: Partial<OfUnit> &
    ((OfMachine & { problem: StorageProblem }) | { path: string; hosts: readonly string[] });
}

export const volumeWording: Wording<keyof VolumeEvents> = {
  volume: (event) => {
    const { volume, unit, machine, problem } = event;
    const why = problem === null ? "" : `: ${problem.code}: ${problem.message}`;
    if (event.step === "unit")
      return `volume ${volume}: ${unit} is ${event.state} on machine ${machine}${why}`;
    if (event.step === "created")
      return `volume ${volume} ${problem ? "could not be" : "was"} created by machine ${event.by}${why}`;
    if (event.step === "detaching")
      return `volume ${volume} is unused: machine ${event.by} is detaching it from ${machine}`;
    if (problem !== null) return `volume ${volume} could not be detached${why}`;
    return `volume ${volume} detached from machine ${machine} by machine ${event.by}`;
  },
  "volume-released": ({ volume, owner, operator }) =>
    `${operator} confirmed that ${owner}, the owner of volume ${volume}, is dead`,
  copies: (event) => {
    if ("problem" in event)
      return `volume ${event.volume}: replica state is unknown: ${event.problem.code}: ${event.problem.message}`;
    const change = event.replica ? `${describeReplica(event.replica)}: ` : "";
    return `volume ${event.volume}: ${change}${event.inSync} of ${event.total} replicas in sync`;
  },
  storage: (event) =>
    "problem" in event
      ? describeStorageProblem(event.problem)
      : `${event.path} is the same directory on ${event.hosts.join(", ")}`,
};

function describeReplica(replica: ReplicaChange): string {
  const { name } = replica;
  switch (replica.change) {
    case "added":
      return `a replica was added on ${name}`;
    case "removed":
      return `the replica on ${name} was removed`;
    case "offline":
      return `the replica on ${name} is offline`;
    case "rebuilding":
      return `the replica on ${name} is rebuilding${replica.left?.amount ? `, ${replica.left.amount} ${replica.left.unit} left` : ""}`;
    case "in-sync":
      return `the replica on ${name} is in sync again after ${formatTimeSpan(replica.afterMs)}`;
  }
}

const commands = {
  "volume-step": decision(noteStep),
  "release-volume": request(releaseVolume),
  "volume-detaching": decision(beginDetachment),
  "volume-detached": decision(endDetachment),
  "volume-provisioned": decision(noteProvisioned, { format: 13 }),
  copies: decision(noteCopies),
  storage: decision(noteStorage, { format: 4 }),
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ volumes: new Map(), copies: new Map(), storages: new Map() }),
  commands,
  wording: volumeWording,
  destroyed: ({ state }, unit) => {
    forgetSteps(state, unit);
    state.copies.delete(unit);
  },
  refusePlacement: (state, unit, machine) =>
    detachedFrom(state, unit, machine) &&
    refused("volume-detaching", `the volume of ${unit} is being detached from machine ${machine}`),
  placed: notePlaced,
  restarted: noteRestarted,
  released: noteReleased,
  restored: (old) => ({ volumes: volumesOfOldCluster(old) }),
};
