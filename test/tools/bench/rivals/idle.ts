import { setTimeout as sleep } from "node:timers/promises";
import type { Machine } from "../../rig/rig.ts";
import type { Bed } from "../bench.ts";
import { type IdleState, idleRows, PLAIN } from "./rows.ts";
import type { Sheet } from "./sheet.ts";
import { makeWhole, type Side, start, TEN } from "./site.ts";
import { readCounters, usageBetween } from "./usage.ts";
import { untilAnswers } from "./visitor.ts";

/** journald syncs its files once in this time. */
const SAMPLE_S = 300;

/** Within a minute of a change to a machine's keys, as for a new standby, Flotilla's members log in once more. That is no idle cost. */
const SETTLE_MS = 75_000;

/** Brings a side from the previous state into this one. */
export async function enter(state: IdleState, side: Side): Promise<void> {
  const system = await makeWhole(side);
  if (state === "ten services") await start(side, TEN);
  if (state === "with a dataset") await system.dataset?.start();
}

/** A cluster that has broken during the sample would look cheap. */
async function verify(state: IdleState, side: Side): Promise<void> {
  if (!(await (await side.system).isWhole())) throw new Error("the cluster is not whole after the sample");
  if (state !== "no services") await untilAnswers(side.machines, TEN, 1, 0);
}

async function flush(machine: Machine): Promise<void> {
  await machine.exec("journalctl", "--sync");
  await machine.sync();
}

/**
 * Returns the machine's usage. The flushes assign every write to the sample that caused it. Otherwise journald's timer
 * would decide whether a sample has the messages of its preparation, its own, or none.
 */
async function sample(machine: Machine, sampleMs: number): Promise<number[]> {
  await sleep(Math.min(SETTLE_MS, sampleMs));
  await flush(machine);

  const before = readCounters(machine);
  await sleep(sampleMs);
  const after = readCounters(machine);

  await flush(machine);
  return usageBetween(before, { ...after, writtenBytes: readCounters(machine).writtenBytes });
}

const meanOf = (usages: readonly number[][]): number[] =>
  usages[0].map((_, index) => usages.reduce((sum, usage) => sum + usage[index], 0) / usages.length);

/** Enters the state, and samples all sides at the same time. Nothing contacts their machines meanwhile. */
export async function measureIdle(
  state: IdleState,
  { sides, plain }: { readonly sides: readonly Side[]; readonly plain: Machine },
  sheet: Sheet,
  { scenario, isInParts, say }: Bed,
): Promise<void> {
  const sampleMs = 1000 * (scenario.sampleS ?? SAMPLE_S);
  const rows = idleRows(state);
  const entries = sides.map((side) => enter(state, side));
  await Promise.allSettled(entries);

  say(`sampling for ${sampleMs / 1000} s: ${state}`);
  const groups = [...sides.map(({ machines }) => machines), [plain]];
  const samples = groups.map((group) => Promise.all(group.map((machine) => sample(machine, sampleMs))));
  await Promise.allSettled(samples);

  for (const [index, side] of sides.entries()) {
    await sheet.fill(rows, side.name, async () => {
      await entries[index];
      await verify(state, side);
      const usages = await samples[index];
      if (isInParts) {
        const leader = await (await side.system).leader();
        for (const [position, machine] of side.machines.entries()) {
          const column = `${side.name} on ${machine.name}${machine === leader ? " (leader)" : ""}`;
          await sheet.fill(rows, column, async () => usages[position]);
        }
      }

      return meanOf(usages);
    });
  }

  await sheet.fill(rows, PLAIN, async () => meanOf(await samples[sides.length]));
}
