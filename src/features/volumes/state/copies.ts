import { type ApplyContext, decision, done, refused } from "../../../core/cluster/command.ts";
import type { Answer, ClusterState } from "../../../core/cluster/state.ts";
import type { CopiesProblem, Copy, CopyState } from "./copy-report.ts";
import type { ReplicaChange } from "./events.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** The copies of replicated volumes, by mount. */
    readonly copies: Map<string, CopiesRecord>;
  }
}

/** One copy of a replicated volume, as the members agreed on it. */
interface CopyRecord {
  readonly name: string;
  readonly state: CopyState;
  /** When it was first seen in this state, in milliseconds since the epoch. */
  readonly since: number;
  /** When it was first seen incomplete; null: it is whole. */
  readonly lostAt: number | null;
}

/** The copies of the volume behind a mount. */
export interface CopiesRecord {
  readonly copies: readonly CopyRecord[];
  /** Why nothing is known; `copies` is then the last known state. */
  readonly problem: CopiesProblem | null;
}

interface CopiesReport {
  /** The mount. */
  readonly unit: string;
  readonly volume: string;
  /** Empty if there is a problem. */
  readonly copies: readonly Copy[];
  readonly problem: CopiesProblem | null;
}

export const copiesCommands = {
  copies: decision(noteCopies),
};

/** Records what a driver reported. Each change makes one event, whichever member leads. */
function noteCopies(ctx: ApplyContext, { unit, volume, copies, problem }: CopiesReport): Answer {
  if (!ctx.state.units.has(unit)) return refused("stale-decision", `${unit} no longer exists`);
  const before = ctx.state.copies.get(unit);
  ctx.changes.units.add(unit);
  if (problem !== null) {
    ctx.state.copies.set(unit, { copies: before?.copies ?? [], problem });
    if (problem.code !== before?.problem?.code) ctx.tell({ kind: "copies", unit, volume, problem });
    return done();
  }
  const known = new Map(before?.copies.map((copy) => [copy.name, copy]));
  ctx.state.copies.set(unit, {
    copies: copies.map((copy) => recordOf(copy, known.get(copy.name), ctx.at)),
    problem: null,
  });
  const counts = { inSync: copies.filter(({ state }) => state === "whole").length, total: copies.length };
  const tell = (replica: ReplicaChange | null): void => {
    const machine = replica && machineNamed(ctx.state, replica.name);
    ctx.tell({ kind: "copies", unit, ...(machine ? { machine } : {}), volume, ...counts, replica });
  };
  const isNews = before === undefined || before.copies.length === 0;
  const changed = copies.filter((copy) => known.get(copy.name)?.state !== copy.state);
  for (const copy of isNews ? changed.filter(({ state }) => state !== "whole") : changed)
    tell(changeOf(copy, known.get(copy.name), ctx.at));
  for (const { name } of known.values())
    if (!copies.some((copy) => copy.name === name)) tell({ name, change: "removed" });
  if (isNews || before.problem !== null) tell(null);
  return done();
}

function recordOf({ name, state }: Copy, before: CopyRecord | undefined, at: number): CopyRecord {
  if (before?.state === state) return before;
  return { name, state, since: at, lostAt: state === "whole" ? null : (before?.lostAt ?? at) };
}

function changeOf({ name, state, left }: Copy, before: CopyRecord | undefined, at: number): ReplicaChange {
  if (state === "rebuilding") return { name, change: "rebuilding", left };
  if (state === "away") return { name, change: "offline" };
  if (before === undefined) return { name, change: "added" };
  return { name, change: "in-sync", afterMs: Math.max(0, at - (before.lostAt ?? at)) };
}

/** The machine that a driver names by its id or its address. */
export function machineNamed({ machines }: ClusterState, name: string): string | undefined {
  if (machines.has(name)) return name;
  return [...machines.values()].find(({ address }) => address === name)?.id;
}
