import { defaultLease } from "../../../src/core/lease/bound.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { startOf } from "../../e2e/fixtures/scene.ts";
import { type Cluster, unitFile } from "../rig/cluster.ts";
import { keepBusy } from "../rig/keep-busy.ts";
import type { Machine } from "../rig/rig.ts";
import { readFor } from "./api.ts";
import type { Bench } from "./bench.ts";
import { timed } from "./figure.ts";
import { applyGroup, destroyGroup, moveGroup } from "./group.ts";
import { keepSilent, neverRead, sendCountlessValues, talkNonsense } from "./hostile.ts";
import { destroyInstances, destroyTemplate, instanceNames, submitTemplate } from "./instances.ts";
import { watchRenewals } from "./lease-watch.ts";
import { allReady, apiSocketOf, destroy, writeUnit } from "./site.ts";

const REDIS = "app-redis.service";
const UNITS = 1_000;
const SECONDS = 10;
const LOOPS = "bench-loops.service";

/** Loads on the leader and the machines, in the order in which they run. */
type Burdens = Readonly<Record<string, (cluster: Cluster, bystander: Machine) => Promise<unknown>>>;

const group: Burdens = {
  "a group of 300 is applied": (cluster) => applyGroup(cluster, 1),
  "a group of 300 is moved": moveGroup,
  "a group of 300 is changed": (cluster) => applyGroup(cluster, 2),
  "a group of 300 is destroyed": destroyGroup,
};

const start: Burdens = {
  "1000 units start": (cluster) => cluster.expect("start", ...instanceNames(UNITS)),
};

const requests: Burdens = {
  "five requests with ten million values": sendCountlessValues,
  "6 MB of units are submitted": async (cluster) => {
    const names = Array.from({ length: 300 }, (_, index) => `large-${index}.service`);

    const textOf = (name: string) =>
      `[Service]\nExecStart=/bin/true\n${`# ${name.padEnd(77, ".")}\n`.repeat(250)}`;

    await cluster.expect("submit", ...names.map((name) => writeUnit(cluster, name, textOf(name))));
    await destroy(cluster, names);
  },
};

const all: Burdens = {
  "no load": () => sleep(systemClock, SECONDS * 1_000),
  ...group,
  ...start,
  "reads of the largest listing": async (cluster) =>
    readFor(SECONDS, apiSocketOf(await cluster.leader()), "/v1/units?text=1"),
  "two busy loops on each machine": async ({ rig }) => {
    for (const machine of rig.machines) await keepBusy(machine, LOOPS, SECONDS);
    await sleep(systemClock, SECONDS * 1_000);
  },
  ...requests,
  "300 idle connections": keepSilent,
  "60 clients that never read their answer": neverRead,
  "a machine that answers with 16 MiB": (_cluster, bystander) => talkNonsense(bystander),
};

/** Leases and Raft go first, whatever else runs: how late a renewal came, and what that has cost. */
const pressureOf = (burdens: Burdens): Bench => ({
  runs: 3,
  needsMachines: true,
  measure: async ({ runs, report, cluster: open }) => {
    const cluster = await open();
    await cluster.expect("start", unitFile("mnt-data.mount"), unitFile(REDIS));

    const termOf = async () => (await cluster.client().call("GET /v1/version")).term;
    const runOf = async () => startOf(await cluster.home(REDIS), REDIS);

    const found = Object.entries(burdens).map(([name, press]) => ({
      ...{ name, press },
      ...{ delays: [] as number[], elections: [] as number[], interruptions: [] as number[] },
      durations: [] as number[],
    }));

    for (let run = 0; run < runs; run++) {
      await submitTemplate(cluster);
      for (const { press, delays, durations, elections, interruptions } of found) {
        await allReady(cluster);
        const [term, before] = [await termOf(), await runOf()];

        // Neither leads nor runs redis: it is the one that may misbehave.
        const needed = [await cluster.leader(), await cluster.home(REDIS)];
        const [bystander] = cluster.rig.machines.filter((machine) => !needed.includes(machine));
        const watch = watchRenewals(cluster.rig.machines.filter((machine) => machine !== bystander));
        durations.push(await timed(() => press(cluster, bystander as Machine)));
        delays.push(watch.end() - defaultLease.ttlMs / defaultLease.renewalsPerTtl);
        elections.push((await termOf()) - term);
        interruptions.push((await runOf()) === before ? 0 : 1);
      }

      if (Object.keys(start).some((name) => name in burdens)) await destroyInstances(cluster, UNITS);
      await destroyTemplate(cluster);
    }

    for (const { name, delays, durations, elections, interruptions } of found) {
      report(`${name}: longest delay of a renewal`, "ms", delays, 100);
      report(`${name}: duration`, "ms", durations);
      report(`${name}: elections`, "", elections, 0);
      report(`${name}: exclusive units interrupted`, "", interruptions, 0);
    }
  },
});

export const pressure = pressureOf(all);

/** Parts of `pressure` that can be run alone. */
export const pressures: Readonly<Record<string, Bench>> = {
  "pressure-start": pressureOf(start),
  "pressure-group": pressureOf(group),
  "pressure-requests": pressureOf(requests),
};
