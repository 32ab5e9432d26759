// Records which applies are in progress and which units each has claimed, so that a new leader knows them too. An apply
// can also keep the definitions of units that it removes, to restore them after a failure.

import { type ApplyContext, done, refused, request } from "../../core/cluster/command.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import type { Answer, UnitRecord } from "../../core/cluster/state.ts";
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
  /** The definitions of units that it destroys, and may have to restore. The client cannot read their secrets. */
  readonly kept?: readonly Pick<UnitRecord, "name" | "text" | "hash" | "files">[];
}

/** A template stands for all its instances, because they change together. */
export const claimedName = (unit: string): string => parseUnitName(unit).template ?? unit;

function beginApply(
  ctx: ApplyContext,
  { apply, superseded }: { apply: Apply; superseded: readonly string[] },
): Answer {
  for (const id of superseded) endApply(ctx, { id });
  ctx.state.applies.set(apply.id, { ...apply, startedAt: ctx.at });
  return done();
}

function keepDefinitions(
  { state }: ApplyContext,
  { id, names }: { id: string; names: readonly string[] },
): Answer {
  const apply = state.applies.get(id);
  if (!apply) return refused("apply-superseded", "another apply has taken over the units of this one");

  const kept = [...new Set(names)]
    .flatMap((name) => state.units.get(name) ?? [])
    .map(({ name, text, hash, files = [] }) => ({ name, text, hash, files }));
  state.applies.set(id, { ...apply, kept });

  return done();
}

function endApply({ state, changes }: ApplyContext, { id }: { id: string }): Answer {
  // Their artifacts may be unused now.
  for (const { name } of state.applies.get(id)?.kept ?? []) changes.units.add(name);
  state.applies.delete(id);
  return done();
}

const commands = {
  "apply-begin": request(beginApply),
  "apply-keep": request(keepDefinitions),
  "apply-end": request(endApply),
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ applies: new Map() }),
  commands,
  restored: () => ({ applies: new Map() }),
};
