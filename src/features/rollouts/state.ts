import { createHash } from "node:crypto";
import {
  type ApplyContext,
  decision,
  done,
  type Held,
  refused,
  request,
} from "../../core/cluster/command.ts";
import type { EventFields, OfUnit, WithReason, Wording } from "../../core/cluster/event-kinds.ts";
import { forgetFailures } from "../../core/cluster/failures.ts";
import { earlierTexts, type StateHooks, type UnitSubmission } from "../../core/cluster/hooks.ts";
import { startAgain } from "../../core/cluster/placements.ts";
import type { Answer, ClusterState, Contents, Desired, UnitRecord } from "../../core/cluster/state.ts";
import { type SetDesired, type Submit, setDesired, submit } from "../../core/cluster/units.ts";
import { supports } from "../../core/format.ts";
import { FlotillaError } from "../../util/error.ts";
import { hasPrimaryHook } from "../replica-sets/options.ts";

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** By name. */
    readonly rollouts: Map<string, Rollout>;
    /** By global unit, during its rollout. */
    readonly heldBack: Map<string, HeldBack>;
  }
}

/** The units that change together: one group, or a global unit on one machine. */
export interface RolloutStep {
  readonly units: readonly string[];
  readonly machine?: string;
  /** The units were down before the rollout, so their failure says nothing about the new revision. */
  readonly wasDown?: true;
  /** No machine was available to verify the units. Only the leader reads this; members of any format store it unread. */
  readonly isSkipped?: true;
}

export interface RolloutProgress {
  readonly phase: "updating" | "reverting" | "completed" | "failed";
  /** Why the rollout was reverted or has failed. */
  readonly reason: string | null;
  /** The steps of the current phase. */
  readonly steps: readonly RolloutStep[];
  readonly position: number;
  /** `waiting`: for the prerequisites. `draining`: the step's units are leaving DNS and the proxies. */
  readonly stage: "waiting" | "draining" | "verifying";
}

export interface RolloutPlan {
  /** The template, or else the first unit. */
  readonly name: string;
  /** The units that have to be active or completed first, with their definitions when the rollout began. */
  readonly prerequisites: readonly { readonly unit: string; readonly hash: string }[];
  readonly units: readonly string[];
  /** Indexes into `contents`, by unit. A rolling restart has no changes. */
  readonly changes: Readonly<Record<string, { readonly from?: number; readonly to: number }>>;
  /** Emptied when the rollout ends, because they include secrets. */
  readonly contents: readonly Contents[];
  readonly acceptsDataLoss?: true;
}

/** A change that the members apply to one step at a time. The last rollout of each name is kept. */
export interface Rollout extends RolloutPlan, RolloutProgress {
  /** The generation in which it began. */
  readonly id: number;
  readonly startedAt: number;
  /** Counts its advances. */
  readonly serial: number;
}

/** The machines that keep another record of a global unit until their turn, while the unit has this generation. */
export interface HeldBack {
  readonly generation: number;
  readonly machines: readonly string[];
  readonly record: UnitRecord;
}

export const isUnderWay = ({ phase }: Pick<RolloutProgress, "phase">): boolean =>
  phase === "updating" || phase === "reverting";

export const isRestart = ({ changes }: RolloutPlan): boolean => Object.keys(changes).length === 0;

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** The contents of these revisions, each once, by a key of their own. */
    readonly formerContents: Map<string, SharedContents>;
    /** The length of all `formerContents`. */
    formerCharacters: number;
  }
}

/** Former contents of units. Equal ones are stored once, whichever units had them. */
export interface SharedContents extends Contents {
  /** How many revisions have them. */
  readonly uses: number;
}

/** Of all former contents together, in characters. They are in each snapshot, which is written in one go. */
export const FORMER_CHARACTERS_MAX = 4_000_000;

export const isSame = (one: Contents, other: Contents): boolean =>
  one.text === other.text && JSON.stringify(one.files ?? []) === JSON.stringify(other.files ?? []);

/** The key of contents. It includes secrets, so nothing shows it. */
const keyOf = ({ text, files = [] }: Pick<Contents, "text" | "files">): string =>
  createHash("sha256")
    .update(JSON.stringify([text, files]))
    .digest("base64url");

const lengthOf = ({ text, files = [] }: Contents): number =>
  files.reduce((length, file) => length + file.text.length, text.length);

/** Stores the contents for one more revision, and returns their key. */
export function share(state: ClusterState, { text, hash, files }: Contents): string {
  const contents = { text, hash, ...(files === undefined ? {} : { files }) };
  const key = keyOf(contents);
  const known = state.formerContents.get(key);
  if (!known) state.formerCharacters += lengthOf(contents);
  state.formerContents.set(key, known ? { ...known, uses: known.uses + 1 } : { ...contents, uses: 1 });
  return key;
}

/** One revision has these contents no more. */
export function unshare(state: ClusterState, key: string): void {
  const known = state.formerContents.get(key);
  if (known && known.uses > 1) state.formerContents.set(key, { ...known, uses: known.uses - 1 });
  else if (known) {
    state.formerContents.delete(key);
    state.formerCharacters -= lengthOf(known);
  }
}

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** What each unit ran with before its present contents, bounded. */
    readonly formerRevisions: Map<string, readonly FormerRevision[]>;
  }
  interface UnitRecord {
    /** Present once somebody asked for the unit to run with these contents. */
    readonly revision?: Revision;
  }
}

declare module "../../core/cluster/hooks.ts" {
  interface StoredTexts {
    readonly superseded?: string;
  }
}

/** How many contents of one unit are remembered, with the present ones. */
export const REVISIONS_MAX = 10;
/** Older members apply the same entries without revisions. */
const FORMAT = 6;

/** Contents that a unit was asked to run with. */
export interface Revision {
  /** Counts from 1. Contents that come back get a new number. */
  readonly number: number;
  /** When they came, in milliseconds since the epoch; null: the unit was not started with them yet, or that is not recorded. */
  readonly at: number | null;
}

/** A revision that the unit does not have any more. */
export interface FormerRevision extends Revision {
  /** The key of its contents: see `SharedContents`. */
  readonly contents: string;
  /** Why the unit did not stay with them; absent: they ran. */
  readonly notKept?: string;
}

type Known = Pick<UnitRecord, "name" | "revision" | "desired">;
type RevisionField = Pick<UnitRecord, "revision">;

const formerOf = (state: ClusterState, unit: string): readonly FormerRevision[] =>
  state.formerRevisions.get(unit) ?? [];

const contentsOf = (state: ClusterState, { contents }: FormerRevision): Contents =>
  state.formerContents.get(contents) as Contents;

const nextNumber = (state: ClusterState, unit: string, present?: Revision): number =>
  1 + Math.max(present?.number ?? 0, ...formerOf(state, unit).map(({ number }) => number));

/** The revision of a unit's present contents; undefined: nobody asked for it to run with them. */
function startedRevision(state: ClusterState, { name, revision, desired }: Known): Revision | undefined {
  if (revision || desired !== "launched") return revision;
  return { number: nextNumber(state, name), at: null };
}

/** For a unit that keeps its contents, and gets this desired state. */
export function sameRevision({ state, at }: ApplyContext, known: Known, desired: Desired): RevisionField {
  if (state.format < FORMAT) return {};
  const present = startedRevision(state, known);
  if (present) return { revision: present };
  return desired === "launched" ? { revision: { number: nextNumber(state, known.name), at } } : {};
}

/** For a unit that gets these contents. */
export function newRevision(
  { state, at }: ApplyContext,
  known: UnitRecord | undefined,
  next: Contents & Pick<UnitRecord, "desired">,
): RevisionField {
  if (state.format < FORMAT) return {};
  // Nobody knows yet whether a unit on trial would have run.
  const notKept = known?.trial && (earlierTexts(state).superseded ?? "replaced before it was verified");
  const { number, back } = known ? exchange(state, known, next, notKept) : { number: 1, back: undefined };
  return back || next.desired === "launched" ? { revision: { number, at } } : {};
}

/** For a unit that goes back to the contents from before its trial, for this reason. */
export function formerRevision(
  { state }: ApplyContext,
  known: UnitRecord,
  former: Contents,
  reason: string,
): RevisionField {
  const { back } = state.format < FORMAT ? {} : exchange(state, known, former, reason);
  return back ? { revision: { number: back.number, at: back.at } } : {};
}

/** Keeps the present contents of a unit, if it was started with them. The next ones may be among the former: `back`. */
function exchange(
  state: ClusterState,
  known: UnitRecord,
  next: Contents,
  notKept: string | undefined,
): { readonly number: number; readonly back: FormerRevision | undefined } {
  const present = startedRevision(state, known);
  const number = nextNumber(state, known.name, present);
  const back = takeBack(state, known.name, next);
  if (present) keep(state, known, { ...present, ...(notKept === undefined ? {} : { notKept }) });
  return { number, back };
}

/** A destroyed unit leaves nothing behind, least of all its secrets. */
export function forgetRevisions(state: ClusterState, unit: string): void {
  for (const { contents } of formerOf(state, unit)) unshare(state, contents);
  state.formerRevisions.delete(unit);
}

/** Removes the revision with these contents from the former ones, as the unit has them again. */
function takeBack(state: ClusterState, unit: string, contents: Contents): FormerRevision | undefined {
  const found = formerOf(state, unit).find((one) => isSame(contentsOf(state, one), contents));
  if (found) drop(state, unit, found);
  return found;
}

function drop(state: ClusterState, unit: string, revision: FormerRevision): void {
  const left = formerOf(state, unit).filter((one) => one !== revision);
  unshare(state, revision.contents);
  if (left.length > 0) state.formerRevisions.set(unit, left);
  else state.formerRevisions.delete(unit);
}

/**
 * Keeps the present contents of a unit as a former revision. What did not stay makes room first. When all units together have too
 * much, those whose contents have not changed for the longest lose their oldest ones.
 */
function keep(state: ClusterState, known: UnitRecord, revision: Omit<FormerRevision, "contents">): void {
  const { formerRevisions } = state;
  const before = formerOf(state, known.name);
  const kept = [...before, { ...revision, contents: share(state, known) }];
  // Units are in the order of their last change.
  formerRevisions.delete(known.name);
  formerRevisions.set(known.name, kept);
  const first = before.find(({ notKept }) => notKept !== undefined) ?? before[0];
  if (first && kept.length >= REVISIONS_MAX) drop(state, known.name, first);
  while (state.formerCharacters > FORMER_CHARACTERS_MAX) {
    const [unit, [oldest]] = formerRevisions.entries().next().value as [string, [FormerRevision]];
    drop(state, unit, oldest);
  }
}

/** A revision with its contents. */
export interface KnownRevision extends Revision {
  readonly contents: Contents;
  readonly isPresent: boolean;
  readonly notKept?: string;
}

/** All revisions of a unit, oldest first, with the present one. */
export function revisionsOf(state: ClusterState, record: UnitRecord): KnownRevision[] {
  const former = formerOf(state, record.name).map((one) => ({
    ...one,
    contents: contentsOf(state, one),
    isPresent: false,
  }));
  const present = { ...presentRevision(state, record), contents: record, isPresent: true };
  return [...former, present].sort((a, b) => a.number - b.number);
}

/** The revision of a unit's present contents. It has one also before the unit is started with them. */
export const presentRevision = (state: ClusterState, record: UnitRecord): Revision =>
  startedRevision(state, record) ?? { number: nextNumber(state, record.name), at: null };

/** The contents that the unit ran with before the present ones. */
export const previousOf = (revisions: readonly KnownRevision[]): KnownRevision | undefined =>
  revisions.findLast(({ isPresent, notKept }) => !isPresent && notKept === undefined);

/** The error about a revision that a unit does not have; without one, about a unit that had no other contents. */
export const revisionNotFound = (
  unit: string,
  revision: number | undefined,
  known: readonly Pick<Revision, "number">[],
): FlotillaError =>
  new FlotillaError(
    "revision-not-found",
    revision === undefined
      ? `${unit} has no earlier revision to roll back to`
      : `${unit} has no revision ${revision}; available revisions: ${known.map(({ number }) => number).join(", ")}`,
    { at: unit, hint: `list the revisions with flotillactl history ${unit} --contents` },
  );

declare module "../../core/cluster/state.ts" {
  interface UnitRecord {
    /** Present until it is known whether the unit runs with these contents. */
    readonly trial?: Verification;
    /** New contents that were taken back. Present until somebody asks for the unit again. */
    readonly undone?: Undone;
  }
}

declare module "../../core/cluster/units.ts" {
  interface Submit {
    /** Units that run now. They go back to their old contents if they do not start with the new ones. */
    readonly onTrial?: readonly string[];
  }
}

/** What a unit ran with before it got other contents, until the new ones are seen to run. */
export interface Verification {
  /** The generation of the request that brought them. The units of one request pass or go back together. */
  readonly since: number;
  readonly former: Contents;
  /** Of an instance of a replica set: the generations of its placement before the trial, and for the new contents. */
  readonly starts?: { readonly former: number; readonly tried: number };
}

/** New contents that did not start and were taken back, with the reason. */
export interface Undone {
  readonly hash: string;
  readonly reason: string;
}

export const verificationCommands = {
  "end-trial": decision(endTrial),
};

/** Gives the submitted units their revisions, and begins the verification of those that run. */
export function submitRevisions(ctx: ApplyContext, { onTrial = [] }: Submit): UnitSubmission {
  const since = ctx.state.generation + 1;
  const starts = new Map(onTrial.map((name) => [name, verifiedStart(ctx.state, name)]));
  return {
    fieldsOf: ({ record, known, isNew }) => {
      const { name, desired } = record;
      if (known && !isNew) {
        const { trial } = askedFor(known, desired);
        return { ...(trial && { trial }), ...sameRevision(ctx, known, desired) };
      }
      const trial =
        known && desired === "launched" && onTrial.includes(name) && trialOf(known, record, since);
      return { ...(trial && { trial }), ...newRevision(ctx, known, record) };
    },
    finish: () => {
      for (const [name, generation] of starts) noteTriedStart(ctx, name, generation);
    },
  };
}

/** If the unit is on trial already, the new contents are tried against the last ones that are known to have run. */
function trialOf(known: UnitRecord, given: Contents, since: number): Verification | undefined {
  const { text, hash, files } = known;
  const former = known.trial?.former ?? { text, hash, ...(files === undefined ? {} : { files }) };
  return isSame(former, given) ? undefined : { since, former };
}

/** The generation in which a placed unit was to run its verified contents; undefined if another start is due. */
function verifiedStart({ units, placements }: ClusterState, unit: string): number | undefined {
  const [trial, generation] = [units.get(unit)?.trial, placements.get(unit)?.generation];
  if (!trial) return generation;
  return trial.starts?.tried === generation ? trial.starts?.former : undefined;
}

/** Records in the trial of an instance that only the new contents have ended its start of generation `former`. */
function noteTriedStart({ state }: ApplyContext, unit: string, former: number | undefined): void {
  const [record, tried] = [state.units.get(unit), state.placements.get(unit)?.generation];
  if (!record?.trial || former === undefined || tried === undefined || tried === former) return;
  if (supports(state, "kept-starts") && hasPrimaryHook(record.text))
    state.units.set(unit, { ...record, trial: { ...record.trial, starts: { former, tried } } });
}

/**
 * The instances of a replica set restart in turn, so at a rollback most of them still run the former contents, and may go on.
 * Any other new generation, such as that of an election, demands a real restart.
 */
function keepStart({ placements }: ClusterState, unit: string, keptStart: number | undefined): void {
  const placement = placements.get(unit);
  if (placement && keptStart !== undefined) placements.set(unit, { ...placement, keptStart });
}

/** Only a unit that is to run has a trial to pass. Who asks for it again need not hear of the last failed one. */
export function askedFor({ trial, undone, ...record }: UnitRecord, desired: Desired): UnitRecord {
  return trial !== undefined && desired === "launched" ? { ...record, trial } : record;
}

interface EndTrial {
  /** Each in the generation of its record. */
  readonly units: Held["units"];
  readonly goesBack: boolean;
  readonly reason: string;
  /** Placed units, of these or tied to them, that get a new start. */
  readonly again: readonly string[];
}

/** The new contents stay, or all of these units go back to their former ones, with another start in place. */
function endTrial(ctx: ApplyContext, { units, goesBack, reason, again }: EndTrial): Answer {
  const { state, changes, tell } = ctx;
  const needsVerification = ({ unit, generation }: (typeof units)[number]) => {
    const record = state.units.get(unit);
    return record?.trial !== undefined && record.generation === generation;
  };
  if (!units.every(needsVerification))
    return refused("stale-decision", "the revisions being verified have changed");
  const starts = new Map(goesBack ? units.map(({ unit }) => [unit, verifiedStart(state, unit)]) : []);
  for (const { unit } of units) {
    const { trial, ...record } = state.units.get(unit) as UnitRecord & { trial: Verification };
    changes.units.add(unit);
    if (!goesBack) {
      state.units.set(unit, record);
      tell({ kind: "kept", unit, reason });
      continue;
    }
    revertUnit(ctx, record, trial.former, reason);
  }
  startAgain(ctx, again);
  for (const [unit, generation] of starts) keepStart(state, unit, generation);
  return done();
}

/** Gives a unit its former contents back, and records why the present ones were not kept. */
export function revertUnit(ctx: ApplyContext, record: UnitRecord, contents: Contents, reason: string): void {
  const { state } = ctx;
  const { name, desired, hasDataDelay } = record;
  forgetFailures(ctx, name);
  const generation = ++state.generation;
  const { files, ...former } = contents;
  const undone = { hash: record.hash, reason };
  const delay = hasDataDelay && { hasDataDelay };
  const withFiles = files === undefined ? {} : { files, filesVersion: generation };
  const revision = formerRevision(ctx, record, contents, reason);
  state.units.set(name, {
    name,
    desired,
    generation,
    ...former,
    ...withFiles,
    ...delay,
    undone,
    ...revision,
  });
  ctx.changes.units.add(name);
  ctx.tell({ kind: "went-back", unit: name, reason });
}

export const rolloutCommands = {
  "rollout-begin": request(beginRollout, { format: 10 }),
  "rollout-advance": request(advanceRollout, { format: 10 }),
};

function beginRollout(
  ctx: ApplyContext,
  { plan, steps }: { plan: RolloutPlan; steps: readonly RolloutStep[] },
): Answer {
  const { state, at } = ctx;
  const rival = [...state.rollouts.values()].find(
    (other) =>
      isUnderWay(other) &&
      (other.name === plan.name || other.units.some((unit) => plan.units.includes(unit))),
  );
  if (rival) return refused("rollout-under-way", `the rollout of ${rival.name} is still in progress`);
  const progress = { phase: "updating", reason: null, steps, position: 0, stage: "waiting" } as const;
  const id = ++state.generation;
  state.rollouts.set(plan.name, { ...plan, ...progress, id, startedAt: at, serial: 0 });
  ctx.changes.units.add(plan.name);
  ctx.tell({ kind: "rollout-started", unit: plan.name, isRestart: isRestart(plan) });
  return done(plan.name);
}

interface AdvanceRollout {
  readonly name: string;
  /** The rollout's id and serial on which the decision is based. */
  readonly id: number;
  readonly serial: number;
  readonly progress: Partial<RolloutProgress>;
  /** Changes the units of the current step, in the same entry. */
  readonly order?: ({ readonly kind: "submit" } & Submit) | ({ readonly kind: "set-desired" } & SetDesired);
}

function advanceRollout(ctx: ApplyContext, command: AdvanceRollout): Answer {
  const { state } = ctx;
  const { name, id, serial, progress, order } = command;
  const before = state.rollouts.get(name);
  if (before?.id !== id || before.serial !== serial)
    return refused("stale-decision", `the rollout of ${name} has advanced in the meantime`);
  const rollout = { ...before, ...progress, serial: serial + 1 };
  const step = rollout.steps[rollout.position];
  if (order?.kind === "set-desired") setDesired(ctx, order);
  else if (order && step) changeUnits(ctx, rollout, step, order);
  if (step?.machine !== undefined && progress.stage === "verifying") releaseMachine(state, step);
  state.rollouts.set(name, isUnderWay(rollout) ? rollout : { ...rollout, contents: [] });
  // Units enter and leave DNS and the proxies with their step.
  for (const unit of [name, ...(before.steps[before.position]?.units ?? []), ...(step?.units ?? [])])
    ctx.changes.units.add(unit);
  if (!isUnderWay(rollout))
    for (const unit of rollout.units) if (state.heldBack.delete(unit)) ctx.changes.units.add(unit);
  if (rollout.phase !== before.phase) tellPhase(ctx, rollout);
  return done();
}

function changeUnits(ctx: ApplyContext, rollout: Rollout, step: RolloutStep, order: Submit): void {
  const { state } = ctx;
  const [first = ""] = step.units;
  const [before, held] = [state.units.get(first), state.heldBack.get(first)];
  const isReverting = rollout.phase === "reverting";
  for (const { name, text, hash, files = [] } of isReverting ? order.units : []) {
    const record = state.units.get(name);
    if (record?.desired === "launched" && step.units.includes(name))
      revertUnit(ctx, record, { text, hash, ...(files.length > 0 && { files }) }, rollout.reason ?? "");
  }
  submit(ctx, order);
  let record = state.units.get(first);
  if (step.machine === undefined || !before || !record) return;
  // With its former generation, the unit does not restart on the machines that the rollout has not reached.
  if (isReverting && held?.generation === before.generation) {
    const { generation, filesVersion } = held.record;
    record = { ...record, generation, ...(filesVersion !== undefined && { filesVersion }) };
    state.units.set(first, record);
  }
  const machines = rollout.steps.flatMap(({ units, machine }) => (units[0] === first && machine) || []);
  state.heldBack.set(first, { generation: record.generation, machines, record: before });
}

function releaseMachine({ heldBack }: ClusterState, { units: [unit = ""], machine }: RolloutStep): void {
  const held = heldBack.get(unit);
  if (held) heldBack.set(unit, { ...held, machines: held.machines.filter((other) => other !== machine) });
}

function tellPhase({ tell }: ApplyContext, rollout: Rollout): void {
  const { name, phase, reason } = rollout;
  const subject = { unit: name, isRestart: isRestart(rollout) };
  if (phase === "completed") tell({ kind: "rollout-completed", ...subject });
  else tell({ kind: phase === "failed" ? "rollout-failed" : "rollout-reverting", ...subject, reason });
}

declare module "../../core/cluster/event-kinds.ts" {
  interface EventFields extends RolloutEvents {}
}

type OfRollout = OfUnit & { isRestart: boolean };

interface RolloutEvents {
  kept: OfUnit & WithReason;
  "went-back": OfUnit & WithReason;
  "rollout-started": OfRollout;
  "rollout-completed": OfRollout;
  "rollout-failed": OfRollout & { reason: string | null };
  "rollout-reverting": OfRollout & { reason: string | null };
}

export const rolloutWording: Wording<keyof RolloutEvents> = {
  kept: ({ unit, reason }) => `kept the new revision of ${unit}: ${reason}`,
  "went-back": ({ unit, reason }) => `rolled back ${unit} to its previous revision: ${reason}`,
  "rollout-started": (event) => `${nameRollout(event)} started`,
  "rollout-completed": (event) => `${nameRollout(event)} completed`,
  "rollout-failed": (event) => `${nameRollout(event)} failed: ${event.reason}`,
  "rollout-reverting": (event) => `reverting the ${nameRollout(event)}: ${event.reason}`,
};

const nameRollout = ({ unit, isRestart }: EventFields["rollout-started"]): string =>
  `${isRestart ? "rolling restart" : "rollout"} of ${unit}`;

const commands = { ...rolloutCommands, ...verificationCommands };

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({
    rollouts: new Map(),
    heldBack: new Map(),
    formerRevisions: new Map(),
    formerContents: new Map(),
    formerCharacters: 0,
  }),
  commands,
  wording: rolloutWording,
  submitting: submitRevisions,
  requested: (ctx, record, desired, isChange) => ({
    ...askedFor(record, desired),
    ...(isChange && sameRevision(ctx, record, desired)),
  }),
  destroyed: ({ state }, unit) => {
    forgetRevisions(state, unit);
    // A rollout that is under way continues with its other units.
    const rollout = state.rollouts.get(unit);
    if (rollout && !isUnderWay(rollout)) state.rollouts.delete(unit);
  },
  restored: () => ({ rollouts: new Map(), heldBack: new Map() }),
};
