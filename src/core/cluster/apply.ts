// Raft delivers the same log entries to every member, and `apply` turns each into a change of the cluster state. It
// finds the command's handler, refuses a command that is outdated or too new, and remembers the answer for a client
// that retries. `createReplica` keeps this member's copy of the state.

import type { Clock } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import { hooksOf } from "../feature.ts";
import { expectFormat, type Formats, firstFormat } from "../format.ts";
import { defaultLease, type LeaseParameters } from "../lease/bound.ts";
import { forgetParsedUnit } from "../unit/unit.ts";
import {
  type ApplyContext,
  type Changes,
  type Command,
  type CommandDefinition,
  decision,
  done,
  type Envelope,
  refused,
  request,
} from "./command.ts";
import { credentialCommands } from "./credentials.ts";
import { record } from "./events.ts";
import { failureCommands } from "./failures.ts";
import { leaseCommands } from "./leases.ts";
import { machineCommands } from "./machines.ts";
import { placementCommands } from "./placements.ts";
import { restoreCommands } from "./restore.ts";
import { type Answer, type ClusterState, emptyState, loadState, saveState } from "./state.ts";
import { unitCommands } from "./units.ts";

/** The number of answers that are kept for clients that retry. */
const ANSWERS_MAX = 1000;

export const coreCommands = {
  found: request(found),
  "hand-over": decision(handOver),
  "raise-format": decision(raiseFormat, { format: ({ to }) => to }),
  ...unitCommands,
  ...placementCommands,
  ...failureCommands,
  ...machineCommands,
  ...restoreCommands,
  ...leaseCommands,
  ...credentialCommands,
};

function definitionOf(kind: Command["kind"]): CommandDefinition<string, Command> | undefined {
  const commands =
    kind in coreCommands ? coreCommands : hooksOf("state").find((hooks) => hooks.commands?.[kind])?.commands;

  // A definition only gets commands of its own kind.
  return (commands as Record<string, CommandDefinition<string, Command>> | undefined)?.[kind];
}

/** The format that a member has to understand to apply the command. Undefined: every member does. */
export function neededFormat(command: Command): number | undefined {
  const format = definitionOf(command.kind)?.format;
  return (typeof format === "function" ? format(command) : format) || undefined;
}

/** Refuses a command that some member does not support yet. Returns undefined if all of them do. */
export function refuseTooNew({ format }: ClusterState, command: Command): Answer | undefined {
  const needed = neededFormat(command);
  if (command.kind === "raise-format" || needed === undefined || needed <= format) return undefined;

  return refused(
    "format-too-low",
    `this operation requires storage format ${needed}, but the cluster uses format ${format} until every member is upgraded`,
  );
}

/** An entry may be large, so only its beginning is read. */
function isRoutine(text: string): boolean {
  const kind = /^\{[^{]*"command":\{"kind":"([\w-]+)"/.exec(text)?.[1];
  return kind !== undefined && definitionOf(kind as Command["kind"])?.isRoutine === true;
}

/** Reads a command from the log. Throws "format-unknown" when only another version can apply it. */
export function readEnvelope(text: string, understood?: Formats): Envelope {
  const envelope = JSON.parse(text) as Envelope;
  expectFormat(envelope.format ?? firstFormat, "a log entry", understood);
  return envelope;
}

/**
 * Applies one log entry to `state`, in place. The same entries give the same state on every member. Handlers check every
 * safety condition again, because the state may have changed since the command was proposed.
 */
export function apply(
  state: ClusterState,
  entry: { readonly index: number; readonly term: number },
  { epoch, at, key, command }: Envelope,
): { answer: Answer; changes: Changes } {
  const handler = definitionOf(command.kind)?.handler;
  if (!handler) {
    throw new FlotillaError("entry-unknown", `the Raft log contains the unknown command ${command.kind}`);
  }

  const changes: Changes = { units: new Set(), machines: new Set(), isLease: false, proofs: [] };
  const earlier = key === undefined ? undefined : state.answers.get(key);
  if (earlier) return { answer: earlier, changes };

  // The retry may succeed under another leader, so this answer must not be remembered.
  if (epoch !== entry.term) {
    return {
      answer: refused("leadership-lost", "the leader changed before the request was committed"),
      changes,
    };
  }

  const tell: ApplyContext["tell"] = (event) => record(state, { index: entry.index, at, ...event });

  const answer =
    refuseTooNew(state, command) ??
    refuseByFeatures(state, command) ??
    handler({ state, changes, at, term: entry.term, tell }, command);
  if (key !== undefined) remember(state, key, answer);

  return { answer, changes };
}

const refuseByFeatures = (state: ClusterState, command: Command): Answer | undefined =>
  hooksOf("state").flatMap((hooks) => hooks.refuseCommand?.(state, command) ?? [])[0];

function found(ctx: ApplyContext, { cluster, lease }: { cluster: string; lease: LeaseParameters }): Answer {
  if (ctx.state.cluster !== "") {
    return refused("cluster-exists", `cluster ${ctx.state.cluster} already exists`);
  }

  ctx.state.cluster = cluster;
  ctx.state.lease = lease;
  ctx.tell({ kind: "founded", cluster });
  return done();
}

interface HandOver {
  readonly to: string;
  /** The machines that the next leader reaches and this one does not. */
  readonly gains: readonly string[];
}

function handOver(ctx: ApplyContext, { to, gains }: HandOver): Answer {
  ctx.tell({ kind: "hand-over", to, gains });
  return done();
}

function raiseFormat(ctx: ApplyContext, { to }: { to: number }): Answer {
  if (to <= ctx.state.format) return done();

  const from = ctx.state.format;
  ctx.state.format = to;
  for (const hooks of hooksOf("state")) hooks.formatRaised?.(ctx, from);

  // The leader must revisit every machine, to collect the facts that only the new format records.
  for (const id of ctx.state.machines.keys()) ctx.changes.machines.add(id);
  ctx.tell({ kind: "format", format: to });
  return done();
}

function remember(state: ClusterState, key: string, answer: Answer): void {
  state.answers.set(key, answer);
  for (const oldest of state.answers.keys()) {
    if (state.answers.size <= ANSWERS_MAX) return;
    state.answers.delete(oldest);
  }
}

/** This member's copy of the cluster state. Its times are on the member's monotonic clock. */
export interface Replica {
  readonly state: ClusterState;
  /** When this member applied the entry that made the machine suspect. The lease bound may be counted from then. */
  suspectedSinceMs(machine: string): number | undefined;
  /** When this member applied the grant of the machine's hold, if it has one. */
  holdGrantedMs(machine: string): number | undefined;
  /** When this member applied the last leadership transfer, if there was one since it started. */
  handedOverAtMs(): number | undefined;
  /** Calls `listener` after each entry, and with `all` after a snapshot has replaced the state. */
  onChange(listener: (changes: Changes | "all") => void): () => void;
  apply(entry: { readonly index: number; readonly term: number; readonly data: string }): Answer;
  isRoutine(data: string): boolean;
  snapshot(): string;
  restore(snapshot: string): void;
}

/** `apply` and `restore` throw "format-unknown", because guessing would make this member diverge from the others. */
export function createReplica(clock: Clock, understood?: Formats): Replica {
  const state = emptyState(defaultLease);
  const suspectedSince = new Map<string, number>();
  const holdGrants = new Map<string, { readonly grant: number; readonly atMs: number }>();
  let handedOverAtMs: number | undefined;
  const listeners = new Set<(changes: Changes | "all") => void>();

  const noteSuspicions = (machines: Iterable<string>): void => {
    for (const id of machines) {
      const { status, hold } = state.machines.get(id) ?? {};
      if (!hold) {
        holdGrants.delete(id);
      } else if (holdGrants.get(id)?.grant !== hold.grant) {
        holdGrants.set(id, { grant: hold.grant, atMs: clock.now() });
      }

      if (status !== "suspect" && status !== "lost") suspectedSince.delete(id);
      else if (!suspectedSince.has(id)) suspectedSince.set(id, clock.now());
    }
  };

  return {
    state,
    suspectedSinceMs: (machine) => suspectedSince.get(machine),
    holdGrantedMs: (machine) => holdGrants.get(machine)?.atMs,
    handedOverAtMs: () => handedOverAtMs,
    onChange: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    apply: (entry) => {
      const envelope = readEnvelope(entry.data, understood);
      const { answer, changes } = apply(state, entry, envelope);
      noteSuspicions(changes.machines);

      for (const name of changes.units) {
        if (!state.units.has(name)) {
          forgetParsedUnit(name);
        }
      }

      if (answer.ok && envelope.command.kind === "hand-over") handedOverAtMs = clock.now();
      for (const listener of listeners) listener(changes);
      return answer;
    },
    isRoutine,
    snapshot: () => saveState(state),
    restore: (snapshot) => {
      Object.assign(state, loadState(snapshot, understood));

      // Between the old state and this one the machine may have been up and renewed, so a suspicion counts from now.
      suspectedSince.clear();
      noteSuspicions(state.machines.keys());
      for (const listener of listeners) listener("all");
    },
  };
}
