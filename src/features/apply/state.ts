import { type ApplyContext, done, request } from "../../core/cluster/command.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import type { Answer } from "../../core/cluster/state.ts";
import { introducedIn } from "../../core/format.ts";
import { parseUnitName } from "../../core/unit/name.ts";

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** The applies in progress, by ID. No two of them have a unit in common. */
    readonly applies: Map<string, AdmittedApply>;
  }
}

export interface Apply {
  /** Chosen by the client. */
  readonly id: string;
  /** `user@host`, as the client reports it. */
  readonly operator: string;
  readonly directory: string;
  /** See `claimedName`. */
  readonly units: readonly string[];
  /** It supersedes other applies, and may interrupt migrations. */
  readonly isTakingOver: boolean;
}

export interface AdmittedApply extends Apply {
  /** In milliseconds since the epoch. */
  readonly startedAt: number;
}

/** A template stands for all its instances, because they change together. */
export const claimedName = (unit: string): string => parseUnitName(unit).template ?? unit;

function beginApply(
  { state, at }: ApplyContext,
  { apply, superseded }: { apply: Apply; superseded: readonly string[] },
): Answer {
  for (const id of superseded) state.applies.delete(id);
  state.applies.set(apply.id, { ...apply, startedAt: at });
  return done();
}

function endApply({ state }: ApplyContext, { id }: { id: string }): Answer {
  state.applies.delete(id);
  return done();
}

const commands = {
  "apply-begin": request(beginApply, { format: introducedIn["apply-admission"] }),
  "apply-end": request(endApply, { format: introducedIn["apply-admission"] }),
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ applies: new Map() }),
  commands,
  restored: () => ({ applies: new Map() }),
};
