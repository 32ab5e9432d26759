import type { Clock } from "../../util/clock.ts";
import type { Formats } from "../format.ts";
import { defaultLease } from "../lease/bound.ts";
import { apply, readEnvelope } from "./apply.ts";
import type { Changes } from "./command.ts";
import { loadState, saveState } from "./snapshot.ts";
import { type Answer, type ClusterState, emptyState } from "./state.ts";

/** This member's copy of the cluster state, changed by the log. */
export interface Replica {
  readonly state: ClusterState;
  /** When this member applied the suspicion of a machine, on its own clock. The lease's bound may count from there. */
  suspectedSinceMs(machine: string): number | undefined;
  /** When this member applied the grant of the machine's hold, on its own clock; undefined: it has none. */
  heldSinceMs(machine: string): number | undefined;
  /** When this member applied the last hand-over, on its own clock; undefined: none since it started. */
  handedOverAtMs(): number | undefined;
  /** Called after each entry; `all` stands for a whole new state, after a snapshot. */
  onChange(listener: (changes: Changes | "all") => void): () => void;
  apply(entry: { readonly index: number; readonly term: number; readonly data: string }): Answer;
  snapshot(): string;
  restore(snapshot: string): void;
}

/** `apply` and `restore` throw "format-unknown": a guess would make this member differ from the others. */
export function createReplica(clock: Clock, understood?: Formats): Replica {
  const state = emptyState(defaultLease);
  const suspectedSince = new Map<string, number>();
  const heldSince = new Map<string, { readonly grant: number; readonly atMs: number }>();
  let handedOverAtMs: number | undefined;
  const listeners = new Set<(changes: Changes | "all") => void>();
  const noteSuspicions = (machines: Iterable<string>): void => {
    for (const id of machines) {
      const { status, hold } = state.machines.get(id) ?? {};
      if (!hold) heldSince.delete(id);
      else if (heldSince.get(id)?.grant !== hold.grant)
        heldSince.set(id, { grant: hold.grant, atMs: clock.now() });
      if (status !== "suspect" && status !== "lost") suspectedSince.delete(id);
      else if (!suspectedSince.has(id)) suspectedSince.set(id, clock.now());
    }
  };
  return {
    state,
    suspectedSinceMs: (machine) => suspectedSince.get(machine),
    heldSinceMs: (machine) => heldSince.get(machine)?.atMs,
    handedOverAtMs: () => handedOverAtMs,
    onChange: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    apply: (entry) => {
      const envelope = readEnvelope(entry.data, understood);
      const { answer, changes } = apply(state, entry, envelope);
      noteSuspicions(changes.machines);
      if (answer.ok && envelope.command.kind === "hand-over") handedOverAtMs = clock.now();
      for (const listener of listeners) listener(changes);
      return answer;
    },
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
