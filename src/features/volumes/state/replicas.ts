// Some volumes, such as those of DRBD or GlusterFS, have a replica on each of several machines. This file records the
// state of each replica as the volume's driver reports it, and turns each change into an event. The stored state and
// the drivers call a replica a copy. ../controller/replicas.ts asks the drivers.

import { type ApplyContext, done, refused } from "../../../core/cluster/command.ts";
import type { Answer, ClusterState } from "../../../core/cluster/state.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { ReplicaChange } from "../state.ts";

/** `whole`: in sync · `rebuilding`: being resynchronized · `away`: offline. */
export type CopyState = "whole" | "rebuilding" | "away";

/** One copy of a replicated volume, as its driver reports it. */
export interface Copy {
  /** The ID, address or host name of its machine. */
  readonly name: string;
  readonly state: CopyState;
  /** The amount left to resynchronize; null if the driver does not report it. */
  readonly left: { readonly amount: number; readonly unit: "entries" | "bytes" } | null;
}

/** The result of asking a driver. `silent`: another machine may know. `unable`: the driver could not be asked. */
export type CopiesAnswer =
  | { readonly kind: "reported"; readonly copies: readonly Copy[] }
  | { readonly kind: "silent" | "unable" }
  | { readonly kind: "failed"; readonly problem: CopiesProblem };

export interface CopiesProblem {
  /** `volume-missing`, `driver-missing`, `driver-timeout`, `driver-nonsense`, `driver-failed` */
  readonly code: string;
  readonly message: string;
}

/** Longer output is considered invalid. */
const COPIES_MAX = 32;
const SHOWN_CHARACTERS_MAX = 80;

const copyLine =
  /^([A-Za-z0-9][A-Za-z0-9_.:-]{0,127}) (whole|rebuilding|away)(?: (\d{1,15}) (entries|bytes))?$/;

/**
 * What a driver printed for its verb `copies`: a line for each, `HOST whole|rebuilding|away [NUMBER entries|bytes]`.
 * @throws FlotillaError `driver-nonsense`
 */
export function parseCopies(output: string): readonly Copy[] {
  const lines = output.split("\n").filter((text) => text.trim() !== "");
  const invalid = (what: string) => new FlotillaError("driver-nonsense", what);
  if (lines.length === 0) throw invalid("no replicas are listed");
  if (lines.length > COPIES_MAX) throw invalid(`the output has more than ${COPIES_MAX} lines`);

  const copies = lines.map((text): Copy => {
    const [, name, state, amount, unit] = copyLine.exec(text.trim()) ?? [];
    if (name === undefined) {
      throw invalid(`unexpected line ${JSON.stringify(text.slice(0, SHOWN_CHARACTERS_MAX))}`);
    }

    const left = amount === undefined ? null : { amount: Number(amount), unit: unit as "entries" | "bytes" };
    return { name, state: state as CopyState, left };
  });

  const duplicate = copies.find(({ name }, i) => copies.findIndex((other) => other.name === name) !== i);
  if (duplicate) throw invalid(`${duplicate.name} is listed twice`);
  return copies.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** The recorded state of one copy. */
interface CopyRecord {
  readonly name: string;
  readonly state: CopyState;
  /** When it was first seen in this state, in milliseconds since the epoch. */
  readonly since: number;
  /** When it was first seen incomplete; null: it is whole. */
  readonly lostAt: number | null;
}

export interface CopiesRecord {
  readonly copies: readonly CopyRecord[];
  /** Why the driver could not report; `copies` is then the last known state. */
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

/** Records what a driver reported. Each change makes one event, whichever member leads. */
export function noteCopies(ctx: ApplyContext, { unit, volume, copies, problem }: CopiesReport): Answer {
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

  const isFirstReport = before === undefined || before.copies.length === 0;
  const changed = copies.filter((copy) => known.get(copy.name)?.state !== copy.state);
  for (const copy of isFirstReport ? changed.filter(({ state }) => state !== "whole") : changed) {
    tell(changeOf(copy, known.get(copy.name), ctx.at));
  }

  for (const { name } of known.values()) {
    if (!copies.some((copy) => copy.name === name)) tell({ name, change: "removed" });
  }

  if (isFirstReport || before.problem !== null) tell(null);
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
