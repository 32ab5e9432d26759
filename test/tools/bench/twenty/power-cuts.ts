// Power cuts at random moments, with copies every second. Each machine has services, copies of others, or both. The files are
// judged against the client's acknowledgements, and against the loss that the cluster states.

import { setTimeout as sleep } from "node:timers/promises";

import type { Machine } from "../../rig/rig.ts";
import { createRandom } from "../../sim/clock.ts";
import type { Bed } from "../bench.ts";
import { allReady, until } from "../site.ts";
import { untilAllCopied } from "./copies.ts";
import { judgeRecords } from "./judge.ts";
import type { Site } from "./site.ts";
import { readRecords, type Store } from "./store.ts";

const BEFORE_CUT_MS_MAX = 15_000;
const BEFORE_BOOT_MS_MAX = 10_000;

/** Longer than a failover. A service that has no copy yet may wait for its machine. */
const FAILOVER_MS = 60_000;

/** The loss that `flotillactl history` shows for a start on another machine since the cut. It appears a moment after the start. */
async function statedLossMs({ cluster }: Site, { unit }: Store, cutMs: number): Promise<number> {
  let losses: (number | undefined)[] = [];

  await until(`the loss of ${unit} is stated`, async () => {
    const { stays } = await cluster.client().call("GET /v1/units/:name/history", { path: { name: unit } });
    losses = stays
      .filter(
        ({ since, machine }, index) =>
          Date.parse(since) > cutMs && machine.id !== stays[index - 1]?.machine.id,
      )
      .map(({ missingMs }) => missingMs);
    return losses.length === 0 || losses.at(-1) !== undefined;
  });

  return Math.max(0, ...losses.map((ms) => ms ?? 0));
}

export async function cutPower(site: Site, { runs, scenario, report, say }: Bed): Promise<void> {
  const random = createRandom(scenario.seed);
  const { machines } = site.rig;
  const failovers: { lostMs: number; statedMs: number; outageMs: number }[] = [];
  const faults: string[] = [];

  async function cut(machine: Machine): Promise<void> {
    const hosted = site.stores.filter(({ home }) => home() === machine);
    const cutMs = Date.now();
    await machine.vanish();
    await site.untilWriting(FAILOVER_MS).catch(() => say(`a service waits for ${machine.name}`));

    await sleep(random() * BEFORE_BOOT_MS_MAX);
    await machine.boot();
    await allReady(site.cluster);
    await site.untilWriting();

    for (const store of site.stores) {
      const statedMs = await statedLossMs(site, store, cutMs);
      const text = readRecords(store.home(), store.directory);
      const { lost, lostMs, problems } = judgeRecords(text, [...store.acks.values()], statedMs);

      for (const { id } of lost) store.acks.delete(id);
      for (const problem of problems) say(`FAULT ${store.unit} ${problem}`);
      faults.push(...problems);
      if (hosted.includes(store))
        failovers.push({ lostMs, statedMs, outageMs: store.writer.longestPauseMs(cutMs) });
    }

    const lostMs = Math.max(0, ...failovers.slice(failovers.length - hosted.length).map((one) => one.lostMs));
    say(`${machine.name} had ${hosted.length} services, which lost up to ${lostMs} ms`);
  }

  await site.setInterval("1s");
  await untilAllCopied(site);

  for (let run = 1; run <= runs; run++) {
    await sleep(random() * BEFORE_CUT_MS_MAX);
    say(`power cut ${run}/${runs}`);
    await cut(machines[Math.floor(random() * machines.length)]);
  }

  const seconds = (key: keyof (typeof failovers)[number]): number[] =>
    failovers.map((one) => one[key] / 1000);
  report("power cuts: lost writes of a service", "s", seconds("lostMs"));
  report("power cuts: stated loss", "s", seconds("statedMs"));
  report("power cuts: outage", "s", seconds("outageMs"));
  if (faults.length > 0) throw new Error(`${faults.length} faults with seed ${scenario.seed}`);
}
