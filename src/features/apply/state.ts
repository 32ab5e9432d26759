// Records which applies are in progress and which units each has claimed, so that a new leader knows them too. An apply
// can also keep the definitions of units that it removes, to restore them after a failure. The digests of rendered units
// are here too; see commands/renderings.ts.

import { type ApplyContext, done, refused, request } from "../../core/cluster/command.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import type { Answer, ClusterState, UnitRecord } from "../../core/cluster/state.ts";
import { introducedIn } from "../../core/format.ts";
import { parseUnitName } from "../../core/unit/name.ts";

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** The applies in progress, by ID. No two of them have a unit in common. */
    readonly applies: Map<string, AdmittedApply>;
    /** The latest digests of each rendered unit, the newest last. No client can read them. */
    readonly renderings: Map<string, readonly string[]>;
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

interface Rendering {
  readonly name: string;
  readonly digest: string;
}

/** A release may fail or be rolled back, so the deployed text is not always the one that was rendered last. */
const DIGESTS_MAX = 4;

export const isRecorded = (state: Pick<ClusterState, "renderings">, { name, digest }: Rendering): boolean =>
  state.renderings.get(name)?.includes(digest) ?? false;

function recordRenderings(
  { state }: ApplyContext,
  { renderings }: { renderings: readonly Rendering[] },
): Answer {
  for (const name of state.renderings.keys()) {
    if (!state.units.has(name)) state.renderings.delete(name);
  }

  for (const { name, digest } of renderings) {
    const others = (state.renderings.get(name) ?? []).filter((one) => one !== digest);
    state.renderings.set(name, [...others, digest].slice(-DIGESTS_MAX));
  }

  return done();
}

const commands = {
  "apply-begin": request(beginApply),
  "apply-keep": request(keepDefinitions),
  "apply-end": request(endApply),
  "record-renderings": request(recordRenderings, { format: introducedIn["rendering-digests"] }),
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ applies: new Map(), renderings: new Map() }),
  commands,
  restored: () => ({ applies: new Map() }),
};
