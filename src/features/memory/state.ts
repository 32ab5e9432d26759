// The facts about memory that must outlast a leader. A machine that runs out of memory often takes the leader with it, and can no
// longer be asked.

import { type ApplyContext, decision, done, request } from "../../core/cluster/command.ts";
import type { OfMachine } from "../../core/cluster/events.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import type { Answer } from "../../core/cluster/state.ts";
import { formatSize } from "../../core/unit/values.ts";

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** The part of each machine's memory that Memory= cannot reserve; null if it was never set. */
    memoryReserveBytes: number | null;
    /** The approximate use of each service, in bytes. Small services are absent. */
    readonly memoryUse: Map<string, number>;
    /** The last time that a process of each unit was killed for lack of memory. */
    readonly memoryKills: Map<string, MemoryKill>;
  }

  interface MachineRecord {
    /** Present while the machine counts as short of memory. */
    readonly memoryShortage?: Shortage;
  }
}

declare module "../../core/cluster/events.ts" {
  interface EventFields {
    "memory-low": OfMachine & Pick<Shortage, "availableBytes">;
    "memory-recovered": OfMachine;
    "out-of-memory": UnitOnMachine;
  }
}

interface MemoryKill {
  readonly machine: string;
  /** Milliseconds since the epoch, on the leader's clock. */
  readonly at: number;
}

interface Shortage {
  /** When it was noticed, in milliseconds since the epoch. */
  readonly at: number;
  /** What was available then; null if it was noticed because a process had been killed. */
  readonly availableBytes: number | null;
}

export const describeShortage = ({ availableBytes }: Pick<Shortage, "availableBytes">): string =>
  availableBytes === null ? "a process had to be killed" : `only ${formatSize(availableBytes)} was available`;

function setReserve({ state, changes }: ApplyContext, { bytes }: { bytes: number }): Answer {
  state.memoryReserveBytes = bytes;

  // A unit that waits for a machine may fit now.
  for (const id of state.machines.keys()) {
    changes.machines.add(id);
  }

  return done();
}

function recordUse(
  { state }: ApplyContext,
  { units }: { units: readonly { unit: string; bytes: number }[] },
): Answer {
  for (const { unit, bytes } of units) {
    if (state.units.has(unit)) {
      state.memoryUse.set(unit, bytes);
    }
  }

  return done();
}

function recordKill(ctx: ApplyContext, { unit, machine, at }: { unit: string } & MemoryKill): Answer {
  if (ctx.state.units.has(unit)) {
    ctx.state.memoryKills.set(unit, { machine, at });
    ctx.changes.units.add(unit);
    ctx.tell({ kind: "out-of-memory", unit, machine });
  }

  return done();
}

function beginShortage(
  ctx: ApplyContext,
  { machine, availableBytes }: OfMachine & Pick<Shortage, "availableBytes">,
): Answer {
  const record = ctx.state.machines.get(machine);
  if (record && !record.memoryShortage) {
    ctx.state.machines.set(machine, { ...record, memoryShortage: { at: ctx.at, availableBytes } });
    ctx.changes.machines.add(machine);
    ctx.tell({ kind: "memory-low", machine, availableBytes });
  }

  return done();
}

function endShortage(ctx: ApplyContext, { machine }: OfMachine): Answer {
  const record = ctx.state.machines.get(machine);
  if (record?.memoryShortage) {
    const { memoryShortage: _, ...rest } = record;
    ctx.state.machines.set(machine, rest);
    ctx.changes.machines.add(machine);
    ctx.tell({ kind: "memory-recovered", machine });
  }

  return done();
}

const commands = {
  "set-memory-reserve": request(setReserve),
  "memory-use": decision(recordUse),
  "out-of-memory": decision(recordKill),
  "memory-low": decision(beginShortage),
  "memory-recovered": decision(endShortage),
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ memoryReserveBytes: null, memoryUse: new Map(), memoryKills: new Map() }),
  commands,
  wording: {
    "memory-low": (event) => `machine ${event.machine} is short of memory: ${describeShortage(event)}`,
    "memory-recovered": ({ machine }) => `machine ${machine} is no longer short of memory`,
    "out-of-memory": ({ unit, machine }) =>
      `a process of ${unit} was killed for lack of memory on machine ${machine}`,
  },
  destroyed: ({ state }, unit) => {
    state.memoryUse.delete(unit);
    state.memoryKills.delete(unit);
  },
};
