// When the definition of a running unit is replaced, its record keeps the previous one until the new one has proved
// itself. This file has the changes of state that begin that verification, and that end it by accepting the definition
// or rolling it back. The stored name of a verification is `trial`. ../controller/verifier.ts decides the outcome.

import { type ApplyContext, done, type PlacementRefs, refused } from "../../../core/cluster/command.ts";
import { forgetFailures } from "../../../core/cluster/failures.ts";
import type { UnitSubmission } from "../../../core/cluster/hooks.ts";
import { startAgain } from "../../../core/cluster/placements.ts";
import { inForce } from "../../../core/cluster/replay.ts";
import type { Answer, ClusterState, Definition, Desired, UnitRecord } from "../../../core/cluster/state.ts";
import { isSameDefinition } from "../../../core/cluster/state.ts";
import { changeGenerationOf, withRequest } from "../../../core/cluster/unit-requests.ts";
import type { Submit } from "../../../core/cluster/units.ts";
import { dataDelayFields } from "../../datasets/state/delay.ts";
import { hasPrimaryHook } from "../../replica-sets/options.ts";
import { formerRevision, newRevision, sameRevision } from "./revisions.ts";

/** A new definition that has not been accepted yet. */
export interface Verification {
  /** The generation of the request. The units of one request are accepted or rolled back together. */
  readonly since: number;
  readonly former: Definition;
  /** For an instance of a replica set, the generations of its placement before and after the change. */
  readonly starts?: { readonly former: number; readonly tried: number };
}

/** The unit that failed its verification. */
export interface FailureCause {
  readonly unit: string;
  /** The machine, if the start or the process failed there. */
  readonly failedOn?: string;
}

export interface Failure {
  readonly reason: string;
  /** Absent if no unit failed, or if only the sentence was stored. */
  readonly cause?: FailureCause;
}

/** A definition that failed and was rolled back. */
export interface Undone extends Failure {
  readonly hash: string;
}

/** Gives the submitted units their revisions, and begins the verification of those that run. */
export function submitRevisions(ctx: ApplyContext, { onTrial = [] }: Submit): UnitSubmission {
  const since = ctx.state.generation + 1;
  const starts = new Map(onTrial.map((name) => [name, verifiedStart(ctx.state, name)]));
  return {
    fieldsOf: ({ record, known, isNew }) => {
      const { name, desired } = record;
      if (known && !isNew) {
        const { trial } = afterRequest(known, desired);
        return { ...(trial && { trial }), ...sameRevision(ctx, known, desired) };
      }

      const trial =
        known && desired === "launched" && onTrial.includes(name) && verificationOf(known, record, since);
      return { ...(trial && { trial }), ...newRevision(ctx, known, record) };
    },
    finish: () => {
      for (const [name, generation] of starts) recordUnverifiedStart(ctx, name, generation);
    },
  };
}

/** If a verification is already in progress, the rollback target remains the last accepted definition. */
function verificationOf(known: UnitRecord, given: Definition, since: number): Verification | undefined {
  const { text, hash, files } = known;
  const former = known.trial?.former ?? { text, hash, ...(files === undefined ? {} : { files }) };
  return isSameDefinition(former, given) ? undefined : { since, former };
}

/** The generation of the start with the accepted definition, or undefined if another start is due. */
function verifiedStart({ units, placements }: ClusterState, unit: string): number | undefined {
  const [trial, generation] = [units.get(unit)?.trial, placements.get(unit)?.generation];
  if (!trial) return generation;
  return trial.starts?.tried === generation ? trial.starts?.former : undefined;
}

/** Records that the change of definition is the only reason to end an instance's start of generation `former`. */
function recordUnverifiedStart({ state }: ApplyContext, unit: string, former: number | undefined): void {
  const [record, tried] = [state.units.get(unit), state.placements.get(unit)?.generation];
  if (!record?.trial || former === undefined || tried === undefined || tried === former) return;

  if (inForce(state, "kept-starts") && hasPrimaryHook(record.text)) {
    state.units.set(unit, { ...record, trial: { ...record.trial, starts: { former, tried } } });
  }
}

/**
 * The instances of a replica set restart one at a time, so at a rollback most of them still run the previous definition and
 * can continue. Any other new generation, such as that of an election, requires a restart.
 */
function keepStart({ placements }: ClusterState, unit: string, keptStart: number | undefined): void {
  const placement = placements.get(unit);
  if (placement && keptStart !== undefined) placements.set(unit, { ...placement, keptStart });
}

/** A request clears the outcome of the last verification, and ends the verification unless the unit is to keep running. */
export function afterRequest(
  { trial, undone, migratedBy, ...record }: UnitRecord,
  desired: Desired,
): UnitRecord {
  if (desired !== "launched") return record;
  const { unfinishedRollback: _, ...launched } = record;
  return trial === undefined ? launched : { ...launched, trial };
}

interface EndVerification extends Failure {
  /** The units, each with the generation on which the decision is based. */
  readonly units: PlacementRefs["units"];
  readonly goesBack: boolean;
  /** The placed units to restart, including those that depend on the units that are rolled back. */
  readonly again: readonly string[];
  readonly migratedBy?: string;
  /** The units that get their former files back through a reload. */
  readonly reloads?: readonly string[];
}

/** Accepts the new definitions, or rolls all the units back and restarts them on their machines. */
export function endVerification(
  ctx: ApplyContext,
  { units, goesBack, reason, cause, again, migratedBy, reloads }: EndVerification,
): Answer {
  const { state, changes, tell } = ctx;

  const needsVerification = ({ unit, generation }: (typeof units)[number]) => {
    const record = state.units.get(unit);
    return record?.trial !== undefined && changeGenerationOf(record) === generation;
  };

  if (!units.every(needsVerification)) {
    return refused("stale-decision", "the revisions being verified have changed");
  }

  const starts = new Map(goesBack ? units.map(({ unit }) => [unit, verifiedStart(state, unit)]) : []);
  for (const { unit } of units) {
    const { trial, ...record } = state.units.get(unit) as UnitRecord & { trial: Verification };
    changes.units.add(unit);

    if (!goesBack) {
      state.units.set(unit, { ...record, ...(migratedBy && { migratedBy }) });
      tell({ kind: "kept", unit, reason });
      continue;
    }

    revertUnit(ctx, record, trial.former, { reason, cause, isReload: reloads?.includes(unit) });
  }

  startAgain(ctx, again);
  for (const [unit, generation] of starts) keepStart(state, unit, generation);
  return done();
}

interface Reversal {
  readonly reason: string;
  readonly cause: FailureCause | undefined;
  readonly isReload: boolean | undefined;
}

/** Restores an earlier definition, and records why the current one was not kept. */
export function revertUnit(
  ctx: ApplyContext,
  record: UnitRecord,
  contents: Definition,
  { reason, cause, isReload }: Reversal,
): void {
  const { state } = ctx;
  const { name, desired } = record;
  forgetFailures(ctx, name);

  const generation = ++state.generation;
  const { files, ...former } = contents;
  const undone = { hash: record.hash, reason, ...(cause && { cause }) };
  const withFiles = files === undefined ? {} : { files, filesVersion: generation };
  const revision = formerRevision(ctx, record, contents, reason);

  const reverted = {
    name,
    desired,
    generation: isReload ? record.generation : generation,
    ...former,
    ...withFiles,
    ...dataDelayFields(record),
    undone,
    ...revision,
  };

  state.units.set(name, withRequest(state, reverted, record, [isReload ? "reload" : "restart"]));
  ctx.changes.units.add(name);
  ctx.tell({ kind: "went-back", unit: name, reason });
}
