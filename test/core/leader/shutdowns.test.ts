import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "./leading.ts";

const service = "[Service]\nExecStart=/bin/x\n";

const units = {
  "db.service": `${service}[X-Flotilla]\nExclusive=yes\n`,
  "web.service": `${service}[X-Fleet]\nMachineOf=db.service\n[X-Flotilla]\nAfter=db.service\n`,
};

/** Shuts m1 down. The database takes `startMs` to start on another machine, and the leader then starts the web server. */
async function shutDown(members: readonly string[], startMs: number, result = "done", meanwhile = (_) => {}) {
  const cluster = await leading(...members);
  const { machines, clock, consensus, replica, leader } = cluster;
  const voters = members.map((id) => {
    const address = `${replica.state.machines.get(id).address}:7400`;
    return { ...consensus.members()[0], id, address };
  });

  consensus.members = () => voters;
  await cluster.start(units);
  assert.is(cluster.home("db.service"), "m1");

  const steps: string[] = [];
  for (const { link, become } of members.slice(1).map((id) => machines[id])) {
    const { start } = link;
    link.start = async (unit) => {
      if (unit === "web.service") steps.push("web starts");
      if (unit !== "db.service") return start(unit);

      become(unit, "activating");
      await new Promise((resolve) => clock.after(startMs, resolve));
      become(unit, result === "done" ? "active" : "failed");
      return result;
    };
  }

  machines.m1.link.allowShutdown = () => steps.push("m1 goes down");
  await leader.propose({ kind: "drain", machine: "m1", bootId: "boot-of-m1" });

  return async (ms: number) => {
    meanwhile(cluster);
    await cluster.pass(ms);
    return [...new Set(steps)];
  };
}

test("a shutdown that ends the quorum waits until the dependants have started too", async () => {
  const after = await shutDown(["m1", "m2"], 60_000);
  assert.equal(await after(55_000), []);
  assert.equal(await after(15_000), ["web starts", "m1 goes down"]);
});

test("it also waits while a new leader has yet to read the units of the other machine", async () => {
  const after = await shutDown(["m1", "m2"], 60_000, "done", ({ leader, clock }) =>
    clock.after(1_000, () =>
      Object.defineProperties(leader.controllers.get("m2"), {
        phase: { value: "connecting" },
        units: { value: undefined },
      }),
    ),
  );
  assert.equal(await after(20_000), []);
});

test("it does not wait for ever", async () => {
  const after = await shutDown(["m1", "m2"], 3_600_000);
  assert.equal(await after(290_000), []);
  assert.equal(await after(20_000), ["m1 goes down"]);
});

test("nor for units that wait for one that has failed", async () => {
  const after = await shutDown(["m1", "m2"], 1_000, "failed");
  assert.equal(await after(45_000), ["m1 goes down"]);
});

for (const members of [["m1"], ["m1", "m2", "m3"]]) {
  test(`with ${members.length} members, it proceeds at once`, async () => {
    const after = await shutDown(members, 60_000);
    assert.equal(await after(1_000), ["m1 goes down"]);
  });
}

test.run();
