// The latest release is upgraded on an overloaded host. Whichever member leads gets too little processor time for its requests,
// until another is elected. So all members and machines keep returning, but the cluster never stays steady.

import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { areAllReady, flotillactl } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { currentVersion } from "../../tools/rig/release.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openFormerRelease } from "../fixtures/former-release.ts";
import { startOf } from "../fixtures/scene.ts";
import { stepsOn } from "../fixtures/steps.ts";

const { rig, old, current, clusterFile, cluster } = await openFormerRelease(import.meta.url);
const step = stepsOn(rig);

await old("bootstrap", clusterFile, "--yes");

const daemons = () => Promise.all(rig.machines.map((machine) => startOf(machine, "flotillad")));
const untilWhole = () => waitUntil(60_000, "every machine is ready", () => areAllReady(cluster));

async function versions(): Promise<(string | null)[]> {
  await untilWhole();
  return (await cluster.client().call("GET /v1/members")).members.map(({ version }) => version);
}

async function starveUntilReplaced(leader: Machine): Promise<void> {
  const others = rig.machines.filter((machine) => machine !== leader);
  const logs = () =>
    Promise.all(others.map((machine) => machine.exec("journalctl", "-o", "cat", "-u", "flotillad")));
  const elections = async () => (await logs()).join().split("became leader").length;
  const before = await elections();

  leader.limitCpu(0.01);
  try {
    // An idle leader needs even less.
    const requests = Array.from({ length: 30 }, () => cluster.client(leader).machines());
    void Promise.allSettled(requests);

    await waitUntil(60_000, "another member leads", async () => (await elections()) > before);
  } finally {
    leader.limitCpu(undefined);
  }
}

step("bootstrap restarts no second member, and says why", async () => {
  const before = await daemons();
  const restarted = async () => (await daemons()).filter((daemon) => !before.includes(daemon));
  let isDone = false;

  const overload = async () => {
    let leader = await cluster.leader();
    await waitUntil(120_000, "the first member restarts", async () => (await restarted()).length > 0);

    while (!isDone) {
      await starveUntilReplaced(leader);
      await untilWhole();
      await sleep(2_000);
      leader = await cluster.leader();
    }
  };

  const [{ exitCode, stderr }] = await Promise.all([
    start(flotillactl, ["bootstrap", clusterFile], {}, 600_000).finally(() => {
      isDone = true;
    }),
    overload(),
  ]);

  assert.is(exitCode, 1, stderr);
  assert.match(stderr, /not restarted, because the cluster is not steady.*run bootstrap again/s);
  assert.is((await restarted()).length, 1);
  assert.is((await versions()).filter((version) => version === currentVersion).length, 1);
});

step("without the load, a second run finishes", async () => {
  await current("bootstrap", clusterFile);
  assert.equal(await versions(), Array(3).fill(currentVersion));
});

test.run();
