import type { ApplyContext } from "../../../core/cluster/command.ts";
import { earlierTexts } from "../../../core/cluster/hooks.ts";
import type { ClusterState, Contents, Desired, UnitRecord } from "../../../core/cluster/state.ts";
import { FlotillaError } from "../../../util/error.ts";
import { FORMER_CHARACTERS_MAX, isSame, share, unshare } from "./shared-contents.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** What each unit ran with before its present contents, bounded. */
    readonly formerRevisions: Map<string, readonly FormerRevision[]>;
  }
  interface UnitRecord {
    /** Present once somebody asked for the unit to run with these contents. */
    readonly revision?: Revision;
  }
}

declare module "../../../core/cluster/hooks.ts" {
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
