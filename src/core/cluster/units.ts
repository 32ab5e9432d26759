// The commands that submit, start, stop and destroy units. They change only the records: a unit's definition and its
// desired state. The leader then places or stops the unit accordingly. Start at `submit`.

import { hooksOf } from "../feature.ts";
import { introducedIn } from "../format.ts";
import { type Attachment, isSameFiles } from "../unit/attachment.ts";
import { type ApplyContext, decision, done, type PlacementRefs, refused, request } from "./command.ts";
import type { UnitOnMachine, WithReason } from "./events.ts";
import { forgetFailures } from "./failures.ts";
import { arePlacementsCurrent, noteUnfencedCopy, placementsChanged, startAgain } from "./placements.ts";
import { inForce } from "./replay.ts";
import type { Answer, ClusterState, Desired, UnitRecord } from "./state.ts";
import { type RequestKind, withRequest } from "./unit-requests.ts";

/** The result for one submitted unit. `differs` means that it exists with another definition, and `replace` was not set. */
export type Outcome = "created" | "replaced" | "unchanged" | "differs";

export const unitCommands = {
  submit: request(submit, { format: ({ reloads }) => reloads !== undefined && introducedIn.reloads }),
  "set-desired": request(setDesired),
  destroy: request(destroy),
  "timer-stamp": decision(noteStamp),
  "also-stopped": decision(noteOtherStop),
  "note-wait": decision(noteWait, { format: introducedIn["recorded-waits"] }),
};

/** Sets `waitsFor` of the units, or clears it. */
function noteWait(
  { state, changes }: ApplyContext,
  { held: placed, awaited }: { held: PlacementRefs; awaited?: string },
): Answer {
  if (!arePlacementsCurrent(state, placed)) return placementsChanged(placed);

  for (const { waitsFor: _, ...record } of placed.units.flatMap(({ unit }) => state.units.get(unit) ?? [])) {
    state.units.set(record.name, awaited === undefined ? record : { ...record, waitsFor: awaited });
    changes.units.add(record.name);
  }

  return done();
}

function noteOtherStop(ctx: ApplyContext, { unit, machine, reason }: UnitOnMachine & WithReason): Answer {
  ctx.tell({ kind: "also-stopped", unit, machine, reason });
  return done();
}

/** Whether only systemd starts the unit, so that its desired state is always `inactive`. */
export const isOnDemand = (unit: string): boolean =>
  hooksOf("state").some((hooks) => hooks.isOnDemand?.(unit));

const isSame = (known: UnitRecord | undefined, { text, files }: SubmittedUnit): boolean =>
  known?.text === text && (files === undefined || isSameFiles(files, known.files ?? []));

/** The outcome that the command would have for each of its units. */
export const outcomesOf = (
  { units }: Pick<ClusterState, "units">,
  command: Pick<Submit, "units" | "replace">,
): { readonly name: string; readonly outcome: Outcome }[] =>
  command.units.map((unit) => {
    const known = units.get(unit.name);
    const changed = command.replace ? "replaced" : "differs";
    return { name: unit.name, outcome: !known ? "created" : isSame(known, unit) ? "unchanged" : changed };
  });

export interface SubmittedUnit {
  readonly name: string;
  readonly text: string;
  readonly hash: string;
  /** Sorted. If absent, an existing unit keeps its files. */
  readonly files?: readonly Attachment[];
}

export interface Submit {
  readonly units: readonly SubmittedUnit[];
  /** Applies to all of the units. If absent, existing units keep their state and new ones are `inactive`. */
  readonly desired?: Desired;
  readonly replace: boolean;
  /** The placed units that restart: some of these, and units that depend on them. */
  readonly again: readonly string[];
  /** The units whose new files take effect through a reload. */
  readonly reloads?: readonly string[];
  /** Units that are not global any more. Copies of them may run on every machine. */
  readonly wereGlobal: readonly string[];
  /** Services that may leave their newest data behind. */
  readonly lossy?: readonly string[];
}

/** Stores all of the units or none: if one of them differs, nothing changes. */
export function submit(ctx: ApplyContext, command: Submit): Answer {
  const outcomes = outcomesOf(ctx.state, command);
  if (outcomes.some(({ outcome }) => outcome === "differs")) return done(outcomes);

  const submissions = hooksOf("state").flatMap((hooks) => hooks.submitting?.(ctx, command) ?? []);
  for (const unit of command.units) {
    const { name, text, hash } = unit;
    const known = ctx.state.units.get(name);
    const desired = isOnDemand(name) ? "inactive" : (command.desired ?? known?.desired ?? "inactive");
    const isNew = !isSame(known, unit);
    const hasCompleted = ctx.state.rests.get(name)?.kind === "done" && inForce(ctx.state, "completed-jobs");
    const completedUntil = isNew && hasCompleted ? ctx.at : known?.completedUntil;

    if (isNew || command.desired !== undefined) forgetFailures(ctx, name);

    const generation =
      known && !isNew && desired === known.desired ? known.generation : ++ctx.state.generation;

    if (known && generation === known.generation) {
      const { stoppedWith: _, ...plain } = known;
      if (command.desired !== undefined) ctx.state.units.set(name, requested(ctx, plain, desired, false));
      continue;
    }

    const record = { name, text, hash, ...filesOf(unit.files, known, generation), desired, generation };
    for (const submission of submissions) {
      Object.assign(record, submission.fieldsOf?.({ unit, record, known, isNew }));
    }

    // A new definition does not end the wait for a requirement, unless it comes with a state.
    const stoppedWith = command.desired === undefined ? known?.stoppedWith : undefined;
    const stored = {
      ...record,
      ...(completedUntil !== undefined && { completedUntil }),
      ...(stoppedWith && { stoppedWith }),
      ...(desired === "loaded" && known?.isInterrupted && { isInterrupted: known.isInterrupted }),
    };

    const changed =
      known && command.reloads?.includes(name)
        ? withRequest(ctx.state, { ...stored, generation: known.generation }, known, ["reload"])
        : withRequest(ctx.state, stored, known, requestsOf(ctx, command, stored, known));

    ctx.state.units.set(name, changed);
    ctx.changes.units.add(name);
    if (isNew) ctx.tell({ kind: known ? "replaced" : "submitted", unit: name });
  }

  startAgain(ctx, command.again);
  for (const submission of submissions) submission.finish?.();
  noteUnfencedGlobals(ctx, command.wereGlobal);
  return done(outcomes);
}

/** What the submission of a known unit asks of its running process. */
function requestsOf(
  { state }: ApplyContext,
  { again }: Submit,
  record: UnitRecord,
  known: UnitRecord | undefined,
): RequestKind[] {
  if (!known) {
    return [];
  }

  const isChanged = known.hash !== record.hash || known.filesVersion !== record.filesVersion;

  // The leader leaves a placed unit out of `again` if the change takes effect without a restart.
  const needsRestart = isChanged && (again.includes(record.name) || !state.placements.has(record.name));

  return [...stopIfLowered(known, record.desired), ...(needsRestart ? (["restart"] as const) : [])];
}

const stopIfLowered = (known: UnitRecord, desired: Desired): RequestKind[] =>
  desires.indexOf(desired) < desires.indexOf(known.desired) ? ["stop"] : [];

/** Unchanged files keep their identity in memory, because the view compares them by reference to avoid parsing again. */
function filesOf(
  given: readonly Attachment[] | undefined,
  known: UnitRecord | undefined,
  generation: number,
): Pick<UnitRecord, "files" | "filesVersion"> {
  const { files, filesVersion } = known ?? {};
  if (given !== undefined && !isSameFiles(given, files ?? [])) {
    return given.length === 0 ? {} : { files: given, filesVersion: generation };
  }

  return files === undefined ? {} : { files, ...(filesVersion === undefined ? {} : { filesVersion }) };
}

const requested = (ctx: ApplyContext, known: UnitRecord, desired: Desired, isChange: boolean): UnitRecord =>
  hooksOf("state").reduce(
    (record, hooks) => hooks.requested?.(ctx, record, desired, isChange) ?? record,
    known,
  );

export interface SetDesired {
  readonly names: readonly string[];
  readonly desired: Desired;
  /** The placed units that restart: some of these, and units that depend on them. */
  readonly again: readonly string[];
  /** A request for some of these units that their desired state does not imply. */
  readonly requested?: { readonly kind: RequestKind; readonly units: readonly string[] };
  /** The requirement whose stop is the cause. Any other request ends the wait of these units for their requirements. */
  readonly stoppedWith?: string;
  /** The starts in `requested` come with the request `keep-jobs`. */
  readonly keepsJobs?: true;
  /** The units that get `isInterrupted`. */
  readonly interrupted?: readonly string[];
}

export function setDesired(ctx: ApplyContext, command: SetDesired): Answer {
  const unknown = command.names.filter((name) => !ctx.state.units.has(name));
  if (unknown.length > 0) return refused("unit-not-found", `no such unit: ${unknown.join(", ")}`);

  for (const name of command.names) {
    const known = ctx.state.units.get(name) as UnitRecord;
    const { stoppedWith: cause } = command;

    // A service that waits for a migration must be able to return, so the stop of their database leaves the job complete.
    if (cause === undefined || ctx.state.rests.get(name)?.kind !== "done") forgetFailures(ctx, name);

    const isChange = known.desired !== command.desired || command.again.includes(name);
    const { stoppedWith: earlier = [], ...plain } = requested(ctx, known, command.desired, isChange);
    const record = cause === undefined ? plain : { ...plain, stoppedWith: [...new Set([...earlier, cause])] };
    ctx.state.units.set(name, record);

    const stated = command.requested?.units.includes(name) ? [command.requested.kind] : [];
    const kinds = [...stated, ...stopIfLowered(known, command.desired)];
    if (stated.length > 0 && command.keepsJobs) kinds.push("keep-jobs");
    if (!isChange && kinds.length === 0) continue;

    const generation = ++ctx.state.generation;
    const { isInterrupted: _, ...settled } = record;
    const interruption = command.interrupted?.includes(name) && { isInterrupted: true as const };
    const changed = isChange ? { ...settled, ...interruption, desired: command.desired, generation } : record;
    ctx.state.units.set(name, withRequest(ctx.state, changed, known, kinds));
    ctx.changes.units.add(name);
    if (!isChange) continue;

    if (command.desired === "inactive") ctx.state.moves.delete(name);
    ctx.tell({ kind: "desired", unit: name, from: known.desired, to: command.desired });
  }

  startAgain(ctx, command.again);
  return done();
}

interface Destroy {
  readonly names: readonly string[];
  readonly wereGlobal: readonly string[];
  /** For each placed unit, the other units that stop before it. This cannot be derived once the records are deleted. */
  readonly stopsAfter?: Readonly<Record<string, readonly string[]>>;
}

/** Deletes the records at once. A placement remains until a proof releases it (lease.md, rule 15). */
function destroy(ctx: ApplyContext, command: Destroy): Answer {
  const { names } = command;
  const known = (name: string) => ctx.state.units.has(name) || ctx.state.placements.has(name);
  const unknown = names.filter((name) => !known(name));
  if (unknown.length > 0) return refused("unit-not-found", `no such unit: ${unknown.join(", ")}`);

  for (const name of names) {
    if (!ctx.state.units.delete(name)) continue;

    forgetFailures(ctx, name);
    ctx.state.homes.delete(name);

    const placement = ctx.state.placements.get(name);
    const stopsAfter = command.stopsAfter?.[name];
    if (placement && stopsAfter) ctx.state.placements.set(name, { ...placement, stopsAfter });
    ctx.state.stays.delete(name);
    ctx.state.moves.delete(name);
    for (const hooks of hooksOf("state")) hooks.destroyed?.(ctx, name);
    ctx.changes.units.add(name);
    ctx.tell({ kind: "destroyed", unit: name });
  }

  noteUnfencedGlobals(ctx, command.wereGlobal);
  return done();
}

/** False if the operator has confirmed that the machine is dead, and it has not returned since. */
export function mayRunGlobals(state: ClusterState, id: string): boolean {
  const { status, suspected } = state.machines.get(id) ?? {};
  return !(inForce(state, "globals-of-dead-machines") && status === "lost" && suspected?.isDead);
}

function noteUnfencedGlobals(ctx: ApplyContext, units: readonly string[]): void {
  for (const hooks of hooksOf("state")) hooks.noLongerGlobal?.(ctx, units);
  for (const machine of ctx.state.machines.keys()) {
    if (mayRunGlobals(ctx.state, machine)) for (const unit of units) noteUnfencedCopy(ctx, machine, unit);
  }
}

/** The desired states in fleet's order. Each implies those before it. */
export const desires: readonly Desired[] = ["inactive", "loaded", "launched"];

/**
 * The number of stamps that are kept for destroyed timers, because `destroy` and `submit` is a common way to change a unit.
 */
const DESTROYED_MAX = 1_000;

/** A stamp further in the future than this comes from a wrong clock, in milliseconds. */
const SKEW_MS_MAX = 60_000;

/** Whether `stampMs` replaces the recorded stamp of the timer. */
export function isNewStamp({ timers }: ClusterState, unit: string, stampMs: number, nowMs: number): boolean {
  const recorded = timers.get(unit);
  return (
    recorded === undefined || stampMs > recorded || (stampMs < recorded && recorded > nowMs + SKEW_MS_MAX)
  );
}

/** Records when a timer with Persistent= last elapsed, or was first started. */
function noteStamp(
  { state, at }: ApplyContext,
  { unit, stampMs }: { unit: string; stampMs: number },
): Answer {
  const { timers, units } = state;
  if (!isNewStamp(state, unit, stampMs, at)) return done();

  if (!timers.delete(unit)) {
    const destroyed = [...timers.keys()].filter((name) => !units.has(name));
    for (const oldest of destroyed.slice(0, -DESTROYED_MAX)) timers.delete(oldest);
  }

  timers.set(unit, stampMs);
  return done();
}
