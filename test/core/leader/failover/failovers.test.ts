import { test } from "uvu";
import * as assert from "uvu/assert";
import { triedMachines } from "../../../../src/core/leader/decisions/failed-starts.ts";
import { sleep } from "../../../../src/util/clock.ts";
import { leading } from "../leading.ts";

const unit = "db.service";
const service = "[Service]\nExecStart=/bin/db\n[X-Flotilla]\nExclusive=yes\n";

/** The units lose m1, and `failing` cannot start on the `unfit` machines. */
async function failover(unfit: string[], units = { [unit]: service }, failing = unit) {
  const cluster = await leading("m1", "m2", "m3");
  await cluster.start(units);
  for (const id of unfit) cluster.machines[id].results.set(`start ${failing}`, "dependency");
  cluster.cutOff("m1");
  await cluster.pass(20_000);

  return { ...cluster, path: () => cluster.replica.state.stays.get(unit).map(({ machine }) => machine) };
}

test("a failover that cannot start continues after a proven stop", async () => {
  const { path, machines, replica } = await failover(["m2"]);
  assert.equal(path(), ["m1", "m2", "m3"]);
  assert.is(machines.m3.active.get(unit), "active");
  assert.is(replica.state.stays.get(unit)[1].left.proof, "stopped");
});

test("the machines that a failover has tried are known from causes, or from the sentences of an older format", async () => {
  const stays = (await failover(["m2"])).replica.state.stays.get(unit);
  const changed = (change) => stays.map((one) => ({ ...one, left: one.left && { ...one.left, ...change } }));
  assert.equal(triedMachines(changed({ why: "reworded" })), ["m2"]);
  assert.equal(triedMachines(changed({ cause: undefined })), ["m2"]);
  assert.is(triedMachines(changed({ cause: "planned" })), undefined);
});

test("a failover leaves a machine that cannot reload systemd, also with a unit that is not exclusive", async () => {
  const { start, machines, cutOff, pass, home, replica } = await leading("m1", "m2", "m3");
  const helper = `[Service]\nExecStart=/bin/helper\n[X-Fleet]\nMachineOf=${unit}\n`;
  await start({ [unit]: service, "helper.service": helper });

  const { link } = machines.m2;
  const { reload, show } = link;
  machines.m2.results.set(`start ${unit}`, "dependency");
  link.reload = () => Promise.reject(new Error("Refusing to reload, not enough space available"));
  link.show = async (name) => ({ ...(await show(name)), needDaemonReload: name === "helper.service" });
  cutOff("m1");
  await pass(20_000);
  assert.equal([home(unit), home("helper.service")], ["m3", "m3"]);
  assert.equal(replica.state.loose.get("m2"), ["helper.service"]);

  link.reload = reload;
  await pass(60_000);
  assert.is(replica.state.loose.get("m2"), undefined);
});

/** The units lose m1, and `start` replaces systemd's start of db.service on m2. Returns when that start begins. */
async function startingOnM2(start, units = { [unit]: service }) {
  const cluster = await leading("m1", "m2", "m3");
  await cluster.start(units);

  const { m2 } = cluster.machines;
  const original = m2.link.start;
  let hasBegun = false;

  m2.link.start = (name) => {
    if (name !== unit) return original(name);
    hasBegun = true;
    return start(m2, cluster.clock);
  };

  cluster.cutOff("m1");
  while (!hasBegun) await cluster.pass(100);
  return cluster;
}

const never = new Promise(() => {});

const onMount = {
  [unit]: `[Unit]\nRequires=data.mount\n${service}`,
  "data.mount": "[Mount]\nWhat=nas:/data\nWhere=/data\nType=nfs\n[X-Fleet]\nGlobal=true\n",
};

for (const [cause, start, units] of [
  ["a condition that is not met", async () => "done"],
  [
    "a process that crashes again and again, as when its port is in use",
    async (m2, clock) => {
      const crash = () => {
        m2.become(unit, "active");
        clock.after(50, () => m2.become(unit, "auto-restart"));
        clock.after(1_000, () => m2.active.get(unit) !== "inactive" && crash());
      };

      crash();
      return "done";
    },
  ],
  [
    "a start that times out and is repeated at once",
    async (m2, clock) => {
      m2.become(unit, "activating");
      await sleep(clock, 8_000);
      m2.become(unit, "auto-restart");
      clock.after(100, () => m2.active.get(unit) !== "inactive" && m2.become(unit, "activating"));

      return "failed";
    },
  ],
  [
    "a mount that hangs",
    (m2) => {
      m2.become("data.mount", "activating");
      return never;
    },
    onMount,
  ],
]) {
  test(`a failover continues within 10 s after ${cause}`, async () => {
    const { pass, home } = await startingOnM2(start, units);
    await pass(10_000);
    assert.is(home(unit), "m3");
  });
}

test("a slow start, such as a crash recovery, is left to TimeoutStartSec=", async () => {
  const { pass, home } = await startingOnM2((m2) => {
    m2.become(unit, "activating");
    return never;
  }, onMount);
  await pass(200_000);
  assert.is(home(unit), "m2");
});

test("a unit that is skipped beside a running service does not move it", async () => {
  const units = { [unit]: `[Unit]\nRequires=app.service\n${service}`, "app.service": service };
  const { pass, home } = await startingOnM2(async () => "done", units);
  await pass(30_000);
  assert.is(home("app.service"), "m2");
});

test("a process that exits successfully has not failed", async () => {
  const { pass, home } = await startingOnM2(async (m2, clock) => {
    m2.become(unit, "active");
    clock.after(50, () => m2.become(unit, "inactive"));
    return "done";
  });

  await pass(30_000);
  assert.is(home(unit), "m2");
});

test("a unit that starts nowhere moves slowly, and not for ever", async () => {
  const { path, pass, replica } = await failover(["m2", "m3"]);
  await pass(30_000);
  assert.equal(path(), ["m1", "m2", "m3"]);

  await pass(900_000);
  assert.is(replica.state.events.filter(({ kind }) => kind === "moving").length, 9);
});

test("a failure after a completed failover moves nothing", async () => {
  const { path, pass, machines } = await failover([]);
  machines.m2.become(unit, "failed");
  await pass(30_000);
  assert.equal(path(), ["m1", "m2"]);
});

test("OnFailure=stay stays, and so does a service whose sidecar fails", async () => {
  assert.equal((await failover(["m2"], { [unit]: `${service}OnFailure=stay\n` })).path(), ["m1", "m2"]);
  const units = { [unit]: service, "side.service": `${service}[X-Fleet]\nMachineOf=${unit}\n` };
  assert.equal((await failover(["m2"], units, "side.service")).path(), ["m1", "m2"]);
});

test.run();
