import { type ApplyContext, decision, done, type Held, refused } from "../../../core/cluster/command.ts";
import { forgetFailures } from "../../../core/cluster/failures.ts";
import type { UnitSubmission } from "../../../core/cluster/hooks.ts";
import { startAgain } from "../../../core/cluster/placements.ts";
import type { Answer, ClusterState, Contents, Desired, UnitRecord } from "../../../core/cluster/state.ts";
import type { Submit } from "../../../core/cluster/units.ts";
import { supports } from "../../../core/format.ts";
import { hasPrimaryHook } from "../../replica-sets/options.ts";
import { formerRevision, newRevision, sameRevision } from "./revisions.ts";
import { isSame } from "./shared-contents.ts";

declare module "../../../core/cluster/state.ts" {
  interface UnitRecord {
    /** Present until it is known whether the unit runs with these contents. */
    readonly trial?: Verification;
    /** New contents that were taken back. Present until somebody asks for the unit again. */
    readonly undone?: Undone;
  }
}

declare module "../../../core/cluster/units.ts" {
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
