import type { Proof } from "../lease/proof.ts";
import type { Occurrence } from "./event-kinds.ts";
import type { Answer, ClusterState } from "./state.ts";

/** What an entry changed, so that the work that follows is in proportion to it. */
export interface Changes {
  readonly units: Set<string>;
  readonly machines: Set<string>;
  isLease: boolean;
  /** The proof of each unit that was released. */
  readonly proofs: Proof["kind"][];
}

/** What the parts of `apply` need beside the command. */
export interface ApplyContext {
  readonly state: ClusterState;
  readonly changes: Changes;
  readonly at: number;
  /** The Raft term of the entry. */
  readonly term: number;
  tell(event: Occurrence): void;
}

export const done = (value: unknown = null): Answer => ({ ok: true, value });
export const refused = (code: string, message: string): Answer => ({ ok: false, code, message });
