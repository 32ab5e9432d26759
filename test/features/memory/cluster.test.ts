// A real leader and API on three machines of 960M, whose use of memory the tests set.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { findProblems } from "../../../src/api/contract/health.ts";
import { affectsHealth, describeProblem } from "../../../src/api/contract/problem.ts";
import { worded } from "../../../src/core/cluster/events.ts";
import { rebootNoteFile } from "../../../src/core/lease/paths.ts";
import { decideShortage, wasAnyMachineShort } from "../../../src/features/memory/decisions/readings.ts";
import { explain } from "../../../src/features/readiness/commands/explanation.ts";
import { describeReady } from "../../../src/features/readiness/commands/report.ts";
import { MIB } from "../../../src/util/sizes.ts";
import { served } from "../../api/served.ts";
import { fakeMachine } from "../../core/leader/link.ts";

const TOTAL_MIB = 960;
const service = (more = "") => `[Service]\nExecStart=/bin/x\n${more}\n`;
const three = (text: string) => ({ "a.service": text, "b.service": text, "c.service": text });

/** The sizes are in mebibytes. */
async function smallCluster() {
  const cluster = await served(["m1", "m2", "m3"]);
  const { leader, machines } = cluster;
  const used: Record<string, number> = { m1: 110, m2: 110, m3: 110 };
  const kills = new Map<string, number>();

  for (const [id, { link }] of Object.entries(machines)) {
    const capacity = { memoryBytes: TOTAL_MIB * MIB, cpus: 1 };
    await leader.propose({ kind: "capacity", machine: id, bootId: `boot-of-${id}`, capacity });

    link.readMemory = async (asked) => ({
      totalBytes: TOTAL_MIB * MIB,
      availableBytes:
        [id, ...leader.view.placedOn(id)].reduce((left, one) => left - (used[one] ?? 0), TOTAL_MIB) * MIB,
      killCount: kills.size,
      wasExhausted: false,
      units: new Map(asked.map((unit) => [unit, (used[unit] ?? 0) * MIB])),
      kills: new Map(
        [...kills].flatMap(([unit, at]) =>
          cluster.home(unit) === id ? [[unit, cluster.clock.now() - at]] : [],
        ),
      ),
    });
  }

  const get = async (path: string) => (await cluster.ask("GET", path)).json;
  return {
    ...cluster,
    used,
    kills,
    get,
    ready: async () => describeReady(await get("/v1/ready"), cluster.clock.wall()).join("\n"),
    events: () => leader.view.state.events.map((event) => worded(event).message).join("\n"),
  };
}

function withCluster(
  title: string,
  run: (cluster: Awaited<ReturnType<typeof smallCluster>>) => Promise<void>,
): void {
  test(title, async () => {
    const cluster = await smallCluster();
    await run(cluster).finally(() => cluster.end());
  });
}

withCluster(
  "ready counts the system, and what services use, declare or reserve in Compose",
  async ({ start, used, ready }) => {
    const overload =
      /would overload m\d.*: services would need 820M of memory and the system 270M, but the machine has 960M/;

    await start(three(service()));
    Object.assign(used, { "a.service": 300, "b.service": 300, "c.service": 300 });
    assert.match(await ready(), /^All 3 services would survive/);

    Object.assign(used, { "a.service": 410, "b.service": 410, "c.service": 410 });
    assert.match(await ready(), /^3 of 3 services would not survive/);
    assert.match(await ready(), overload);

    Object.assign(used, { "a.service": 1, "b.service": 1, "c.service": 1 });
    for (const declaration of [
      "[X-Flotilla]\nMemory=410M",
      "ExecStartPre=/bin/sh memory_options --memory-reservation=410m",
    ]) {
      await start(three(service(declaration)));
      assert.match(await ready(), overload);
    }
  },
);

withCluster("ready says when it could not measure", async ({ start, machines, ready }) => {
  await start({ "a.service": service() });
  machines["m1"]!.link.readMemory = () => Promise.reject(new Error("no journal"));
  assert.match(await ready(), /as far as could be checked[\s\S]*memory: no journal/);
});

withCluster("a failover prefers a machine with room, but an estimate never prevents it", async (cluster) => {
  const { start, used, pass, cutOff, home, leader } = cluster;
  Object.assign(used, { "a.service": 400, m2: 600 });
  await start({ "a.service": service() });
  await pass(5_000);
  assert.is(home("a.service"), "m1");

  // A new leader has only the recorded use of the services on a dead machine.
  cutOff("m1");
  leader.view.memory.units.clear();
  await pass(8_000);
  assert.is(home("a.service"), "m3");

  cutOff("m3");
  await pass(8_000);
  assert.is(home("a.service"), "m2");
});

withCluster(
  "Memory= may fill a machine with a warning, until a reserve is set; placed units stay",
  async (cluster) => {
    const { requests, start, pass, home, leader } = cluster;
    const large = service("[X-Flotilla]\nMemory=700M");
    const [submitted] = await requests.submit(
      [{ name: "a.service", text: large }],
      { desired: "launched", replace: true },
      "a",
    );
    assert.match(
      submitted!.warnings.map(({ line, message }) => `${line}: ${message}`).join(),
      /^4: .*only 260M.*memory_reserve/,
    );

    await pass(1_000);

    await leader.propose({ kind: "set-memory-reserve", bytes: 320 * MIB });
    await start({ "b.service": large, "c.service": service("[X-Flotilla]\nMemory=640M") });
    assert.equal(["a.service", "b.service", "c.service"].map(home), ["m1", undefined, "m2"]);
    assert.match(leader.placer.refusals("b.service")[0]!.message, /320M is kept for the system/);

    await leader.propose({ kind: "set-memory-reserve", bytes: 0 });
    await pass(1_000);
    assert.is(home("b.service"), "m3");
  },
);

withCluster(
  "a shortage and a kill are named once, and replace the advice to raise the TTL",
  async (cluster) => {
    const { start, used, kills, pass, get, events, clock, leader } = cluster;
    await start({ "a.service": service() });
    used["a.service"] = 810;
    kills.set("a.service", clock.now());
    await pass(25_000);
    assert.is(events().match(/machine m1 is short of memory: only 40M was available/g)?.length, 1);
    assert.is(events().match(/a\.service was killed for lack of memory on machine m1/g)?.length, 1);

    const why = explain(await get("/v1/units/a.service/why"), [], clock.wall()).join("\n");
    assert.match(why, /killed for lack of memory on m1.*\nm1.* is short of memory: only 40M/);

    const lateRenewal = { afterMs: 2_000, ttlMs: 2_400, suggestedTtlMs: 6_000 };
    const machines = (await get("/v1/machines")).machines.map((machine: object) => ({
      ...machine,
      lateRenewal,
    }));

    const view = {
      leader: "here",
      members: [],
      volumes: [],
      machines,
      units: (await get("/v1/units")).units,
    };

    const problems = findProblems(view, clock.wall());
    assert.equal(
      problems.map(({ kind }) => kind),
      ["machine-memory-low", "unit-out-of-memory"],
    );
    assert.match(
      describeProblem(problems[1]!),
      /^a\.service had a process killed for lack of memory on 192\.0\.2\.49$/,
    );
    assert.not(problems.some(affectsHealth));
    assert.is(findProblems(view, clock.wall() + 600_000).length, 1);

    const { state } = leader.view;
    used["a.service"] = 1;

    const reading = await cluster.machines["m1"]!.link.readMemory([], 0);
    assert.equal(decideShortage(state, "m1", reading, 599_000), []);

    const [recovery] = decideShortage(state, "m1", reading, 600_000);
    await leader.propose(recovery!);

    assert.equal(
      [-120_000, -1_000, 1_000].map((ms) => wasAnyMachineShort(state, clock.wall() + ms)),
      [false, true, false],
    );
  },
);

withCluster(
  "the events tell that a fence has rebooted a machine, but not after a power cut",
  async (cluster) => {
    const { cutOff, machines, pass, events } = cluster;
    const notes = { m1: "boot-of-m1 mount  \n", m2: "boot-of-m2 none  \n", m3: "an-earlier-boot mount\n" };
    for (const [id, note] of Object.entries(notes)) {
      cutOff(id);
      await pass(1_000);
      machines[id] = fakeMachine(id, "next-boot");
      machines[id].files.set(rebootNoteFile, note);
    }

    await pass(5_000);
    assert.is(events().match(/is up after a reboot/g)?.length, 3);
    assert.equal(events().match(/Flotilla rebooted.*/g), [
      "Flotilla rebooted machine m1, because its lease had ended and a file system could not be unmounted in time",
    ]);
  },
);

test.run();
