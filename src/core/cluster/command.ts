// The replicated state changes only by commands, which every member applies in the order of the Raft log. This file has
// the types with which the core and the features declare commands. A command is either a request, which comes from a
// user, or a decision of the leader.

import type { Proof } from "../lease/proof.ts";
import type { coreCommands } from "./apply.ts";
import type { Occurrence } from "./events.ts";
import type { Answer, ClusterState } from "./state.ts";

/** What a log entry changed, so that the leader revisits only those units and machines. */
export interface Changes {
  readonly units: Set<string>;
  readonly machines: Set<string>;
  isLease: boolean;
  /** The proof of each unit that was released. */
  readonly proofs: Proof["kind"][];
}

/** The context in which a command handler runs. */
export interface ApplyContext {
  readonly state: ClusterState;
  readonly changes: Changes;
  /** The proposer's wall-clock time, in milliseconds since the epoch. */
  readonly at: number;
  /** The Raft term of the entry. */
  readonly term: number;
  /** Records an event in the cluster's history. */
  tell(event: Occurrence): void;
}

export const done = (value: unknown = null): Answer => ({ ok: true, value });
export const refused = (code: string, message: string): Answer => ({ ok: false, code, message });

/**
 * The format that a member must understand to apply a command: see ../format.ts. A function returns the format that
 * introduced the newest field that the command uses. No number means that the floor has all of them.
 */
type NeededFormat<Fields> = number | ((command: Fields) => number | false | undefined);

/** One kind of log entry. The second parameter of its handler declares its fields. */
export interface CommandDefinition<Origin = "request" | "decision", Fields = never> {
  readonly origin: Origin;
  readonly handler: (ctx: ApplyContext, command: Fields) => Answer;
  /** A new field or meaning of a known command needs a new format too, because older members would ignore it. */
  readonly format?: NeededFormat<Fields>;
  /** An idle cluster repeats it, and it only updates dates (raft.md, rule 17). */
  readonly isRoutine?: true;
}

const definer =
  <Origin extends string>(origin: Origin) =>
  <Fields>(
    handler: (ctx: ApplyContext, command: Fields) => Answer,
    options?: { readonly format?: NeededFormat<NoInfer<Fields>>; readonly isRoutine?: true },
  ): CommandDefinition<Origin, Fields> => ({ origin, handler, ...options });

/** Declares a command that a user may ask for. */
export const request = definer("request");

/** Declares a command that the leader derives from its observations. It is never forwarded to another leader. */
export const decision = definer("decision");

/** The definitions of all commands, by kind. Features extend this interface. */
export interface Commands extends Readonly<typeof coreCommands> {}

type CommandsFrom<Origin, Kind extends keyof Commands = keyof Commands> = {
  [K in Kind]: Commands[K] extends CommandDefinition<Origin, infer Fields>
    ? { readonly kind: K } & Readonly<Fields>
    : never;
}[Kind];

export type RequestCommand = CommandsFrom<"request">;
export type Decision = CommandsFrom<"decision">;
export type Command = RequestCommand | Decision;
export type CommandOf<Kind extends keyof Commands> = CommandsFrom<string, Kind>;

/**
 * Identifies the placements that a decision was about, by machine, boot and generation. A unit may move or restart
 * before the command is applied, and its handler can then detect that. Commands store this in a field named `held`,
 * which has nothing to do with the hold of a lease.
 */
export interface PlacementRefs {
  readonly machine: string;
  readonly bootId: string;
  readonly units: readonly { readonly unit: string; readonly generation: number }[];
}

/** A command as it is stored in the log. */
export interface Envelope {
  /** The format that a member must understand to apply it; absent: every member does. */
  readonly format?: number;
  /** The term of the leader that validated the command. The entry takes effect only in that term (lease.md, rule 16). */
  readonly epoch: number;
  /** The proposer's wall-clock time, in milliseconds since the epoch. Safety never depends on it. */
  readonly at: number;
  /** A client's idempotency key. */
  readonly key?: string;
  readonly command: Command;
}
