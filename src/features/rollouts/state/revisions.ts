// A rollback needs the earlier definitions of a unit. This file keeps them in the replicated state as numbered
// revisions. They are part of every snapshot, so equal definitions are stored once with a count of their references,
// and the oldest are dropped at a limit.

import { createHash } from "node:crypto";
import type { ApplyContext } from "../../../core/cluster/command.ts";
import { inForce } from "../../../core/cluster/replay.ts";
import type { ClusterState, Definition, Desired, UnitRecord } from "../../../core/cluster/state.ts";
import { isSameDefinition } from "../../../core/cluster/state.ts";
import { FlotillaError } from "../../../util/error.ts";

/** The maximum number of revisions of one unit, including the current one. */
export const REVISIONS_MAX = 10;

/** A definition that a unit was asked to run with. */
export interface Revision {
  /** Counts from 1. A definition that is submitted again gets a new number. */
  readonly number: number;
  /**
   * When it became current, in milliseconds since the epoch. Null if it has not been started, or if the time was not
   * recorded.
   */
  readonly at: number | null;
}

export interface FormerRevision extends Revision {
  /** The key of its definition in `formerContents`. */
  readonly contents: string;
  /** Why it was rolled back or replaced before it was accepted. */
  readonly notKept?: string;
}

/** An earlier definition. Equal definitions are stored once, even if they belong to different units. */
export interface SharedDefinition extends Definition {
  /** The number of revisions and restore points that refer to it. */
  readonly uses: number;
}

/** The limit for all earlier definitions together. They are part of every snapshot, which is written in one piece. */
export const FORMER_CHARACTERS_MAX = 4_000_000;

/** The key depends on secrets, so it is never shown. */
export const keyOf = ({ text, files = [] }: Pick<Definition, "text" | "files">): string =>
  createHash("sha256")
    .update(JSON.stringify([text, files]))
    .digest("base64url");

const lengthOf = ({ text, files = [] }: Definition): number =>
  files.reduce((length, file) => length + file.text.length, text.length);

/** Adds a reference to a definition, and returns its key. */
export function share(state: ClusterState, { text, hash, files }: Definition): string {
  const contents = { text, hash, ...(files === undefined ? {} : { files }) };
  const key = keyOf(contents);
  const known = state.formerContents.get(key);
  if (!known) state.formerCharacters += lengthOf(contents);
  state.formerContents.set(key, known ? { ...known, uses: known.uses + 1 } : { ...contents, uses: 1 });

  return key;
}

/** Removes a reference to a definition. */
export function unshare(state: ClusterState, key: string): void {
  const known = state.formerContents.get(key);
  if (known && known.uses > 1) {
    state.formerContents.set(key, { ...known, uses: known.uses - 1 });
  } else if (known) {
    state.formerContents.delete(key);
    state.formerCharacters -= lengthOf(known);
  }
}

type Known = Pick<UnitRecord, "name" | "revision" | "desired">;
type RevisionField = Pick<UnitRecord, "revision">;

const formerOf = (state: ClusterState, unit: string): readonly FormerRevision[] =>
  state.formerRevisions.get(unit) ?? [];

const definitionOf = (state: ClusterState, { contents }: FormerRevision): Definition =>
  state.formerContents.get(contents) as Definition;

const nextNumber = (state: ClusterState, unit: string, present?: Revision): number =>
  1 + Math.max(present?.number ?? 0, ...formerOf(state, unit).map(({ number }) => number));

/** The current revision, or undefined if the unit has not been asked to run with it. */
function startedRevision(state: ClusterState, { name, revision, desired }: Known): Revision | undefined {
  if (revision || desired !== "launched") return revision;
  return { number: nextNumber(state, name), at: null };
}

/** The revision of a unit whose definition does not change. */
export function sameRevision({ state, at }: ApplyContext, known: Known, desired: Desired): RevisionField {
  if (!inForce(state, "revisions")) return {};

  const present = startedRevision(state, known);
  if (present) return { revision: present };
  return desired === "launched" ? { revision: { number: nextNumber(state, known.name), at } } : {};
}

/** The revision of a unit that gets the definition `next`. */
export function newRevision(
  { state, at }: ApplyContext,
  known: UnitRecord | undefined,
  next: Definition & Pick<UnitRecord, "desired">,
): RevisionField {
  if (!inForce(state, "revisions")) return {};

  const notKept = known?.trial && "replaced before it was verified";
  const { number, restored } = known
    ? switchRevision(state, known, next, notKept)
    : { number: 1, restored: undefined };
  return restored || next.desired === "launched" ? { revision: { number, at } } : {};
}

/** The revision of a unit that is rolled back to `former`. It gets its old number again. */
export function formerRevision(
  { state }: ApplyContext,
  known: UnitRecord,
  former: Definition,
  reason: string,
): RevisionField {
  const { restored } = inForce(state, "revisions") ? switchRevision(state, known, former, reason) : {};
  return restored ? { revision: { number: restored.number, at: restored.at } } : {};
}

/** Archives the current revision, if it was started. `restored` is the earlier revision with the definition `next`, if any. */
function switchRevision(
  state: ClusterState,
  known: UnitRecord,
  next: Definition,
  notKept: string | undefined,
): { readonly number: number; readonly restored: FormerRevision | undefined } {
  const present = startedRevision(state, known);
  const number = nextNumber(state, known.name, present);
  const restored = removeMatching(state, known.name, next);
  if (present) archive(state, known, { ...present, ...(notKept === undefined ? {} : { notKept }) });

  return { number, restored };
}

/** Earlier revisions can contain secrets, which must not outlive the unit. */
export function forgetRevisions(state: ClusterState, unit: string): void {
  for (const { contents } of formerOf(state, unit)) unshare(state, contents);
  state.formerRevisions.delete(unit);
}

/** Removes and returns the earlier revision with this definition, which is becoming current again. */
function removeMatching(state: ClusterState, unit: string, contents: Definition): FormerRevision | undefined {
  const found = formerOf(state, unit).find((one) => isSameDefinition(definitionOf(state, one), contents));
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
 * Adds the current definition to the earlier revisions. If the unit has too many, one that was never accepted is dropped
 * first. If all units together exceed the size limit, the least recently changed ones lose their oldest revisions.
 */
function archive(state: ClusterState, known: UnitRecord, revision: Omit<FormerRevision, "contents">): void {
  const { formerRevisions } = state;
  const before = formerOf(state, known.name);
  const kept = [...before, { ...revision, contents: share(state, known) }];

  // Units are in the order of their last change.
  formerRevisions.delete(known.name);
  formerRevisions.set(known.name, kept);

  const first = before.find(({ notKept }) => notKept !== undefined) ?? before[0];
  if (first && kept.length >= REVISIONS_MAX) drop(state, known.name, first);

  while (state.formerCharacters > FORMER_CHARACTERS_MAX && formerRevisions.size > 0) {
    const [unit, [oldest]] = formerRevisions.entries().next().value as [string, [FormerRevision]];
    drop(state, unit, oldest);
  }
}

/** A revision with its definition. */
export interface KnownRevision extends Revision {
  readonly contents: Definition;
  readonly isPresent: boolean;
  readonly notKept?: string;
}

/** All revisions of a unit, oldest first, including the current one. */
export function revisionsOf(state: ClusterState, record: UnitRecord): KnownRevision[] {
  const former = formerOf(state, record.name).map((one) => ({
    ...one,
    contents: definitionOf(state, one),
    isPresent: false,
  }));

  const present = { ...presentRevision(state, record), contents: record, isPresent: true };
  return [...former, present].sort((a, b) => a.number - b.number);
}

/** The current revision. If it has not been started, this is the number that it will get. */
export const presentRevision = (state: ClusterState, record: UnitRecord): Revision =>
  startedRevision(state, record) ?? { number: nextNumber(state, record.name), at: null };

/** The last accepted revision before the current one. */
export const previousOf = (revisions: readonly KnownRevision[]): KnownRevision | undefined =>
  revisions.findLast(({ isPresent, notKept }) => !isPresent && notKept === undefined);

/** Without `revision`, the error says that the unit has no earlier revision. */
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
