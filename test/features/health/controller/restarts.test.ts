import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { serviceStateOn } from "../../../../src/features/diagnosis/commands/service-state.ts";
import { createCrashLoopDetector } from "../../../../src/features/health/controller/crashes.ts";
import type { HealthCheck } from "../../../../src/features/health/options.ts";
import { failuresCheck } from "../../../../src/features/health/scripts.ts";
import { healthFailureOf } from "../../../../src/features/health/state.ts";
import { silentLog } from "../../../../src/util/log.ts";
import { leading } from "../../../core/leader/leading.ts";

const unit = "web.service";
const service = "[Service]\nExecStart=/bin/web\nRestart=always\n";

/** A cluster whose `broken` machines let the service die 2 s after each start; systemd starts it again. */
async function dying(lines: string, machines: readonly string[], broken: readonly string[]) {
  const cluster = await leading(...machines);
  const isBroken = new Set(broken);
  const { replica, leader, home, pass } = cluster;
  await cluster.start({ [unit]: `${service}[X-Flotilla]\n${lines}` });

  const events = (kind: string) => replica.state.events.filter((event) => event.kind === kind);

  /** Lets it die so often, wherever it is. */
  const die = async (times: number, lastsMs = 2_000) => {
    for (let i = 0; i < times; i++) {
      const machine = cluster.machines[home(unit) ?? ""];
      await pass(lastsMs);
      if (!isBroken.has(home(unit) ?? "") || machine?.active.get(unit) !== "active") continue;

      machine.become(unit, "auto-restart");
      await pass(100);
      if (machine.active.get(unit) === "auto-restart") machine.become(unit, "active");
    }
  };

  return { ...cluster, die, events, health: () => viewUnit(leader, unit)?.health };
}

test("a service that dies every 2 s is unhealthy until it runs steadily, without any HealthCheck=", async () => {
  const { die, events, health, pass, replica } = await dying("", ["m1", "m2"], ["m1", "m2"]);
  await die(5);
  assert.is(health(), null);

  await die(2);
  assert.is(health()?.status, "unhealthy");
  assert.match(
    health()?.reason ?? "",
    /^failed 5 times within 1\d s on [\d.]+; systemd keeps restarting it$/,
  );

  await die(20);
  assert.is(events("unhealthy").length, 1);
  assert.is(replica.state.failures.size, 0);

  await pass(20_000);
  assert.is(events("healthy").length, 1);
  assert.is(health(), null);
});

test("a service is shown as crashing from its second crash, also while it starts again", async () => {
  const { leader, machines, pass } = await dying("", ["m1"], []);
  const states = [];

  const note = async (state, ms) => {
    machines.m1.become(unit, state);
    await pass(ms);

    const view = viewUnit(leader, unit);
    states.push(serviceStateOn(view, view.observed[0]));
  };

  for (let crashes = 1; crashes <= 2; crashes++) {
    machines.m1.become(unit, "auto-restart", undefined, { crash: { result: "exit-code", status: 3 } });
    await pass(100);
    await note("activating", 12_000);
  }

  await note("active", 2_000);
  await note("active", 20_000);
  assert.equal(states, ["starting", "crashing", "crashing", "running"]);
});

test("what is stopped fails no more", async () => {
  const { die, health, requests, pass } = await dying("", ["m1"], ["m1"]);
  await die(8);
  assert.is(health()?.status, "unhealthy");

  await requests.desire([unit], "loaded", "stop");
  await pass(1_000);
  assert.is(health(), null);

  await requests.desire([unit], "launched", "start");
  await pass(1_000);
  assert.is(health(), null);
});

test("OnFailure=move moves it to where it runs", async () => {
  const { die, home, replica, health } = await dying("OnFailure=move\n", ["m1", "m2"], ["m1"]);
  if (home(unit) !== "m1") throw new Error("it was to begin on m1");

  await die(12);
  assert.is(home(unit), "m2");
  assert.is(health(), null);
  assert.equal(
    replica.state.failures.get(unit)?.map(({ machine }) => machine),
    ["m1"],
  );
});

test("where it fails everywhere it moves as often as OnFailureLimit= says, and is left to systemd", async () => {
  const all = ["m1", "m2"];
  const { die, home, events, leader, replica } = await dying("OnFailure=move\nOnFailureLimit=2\n", all, all);
  await die(60);
  assert.is(events("moving").length, 2);

  const last = home(unit);
  await die(60);
  assert.is(home(unit), last);
  assert.match(leader.remedies.outlook(unit).problem ?? "", /failed 3 times/);
  assert.is(replica.state.rests.size, 0);
});

test("OnFailure=stay lets it stay, whatever its health check would have done", async () => {
  const lines = "OnFailure=stay\nHealthCheck=tcp:80\nOnUnhealthy=move\n";
  const { die, home, events, health } = await dying(lines, ["m1", "m2"], ["m1", "m2"]);
  const first = home(unit);
  await die(30);
  assert.is(home(unit), first);
  assert.is(health()?.status, "unhealthy", "its check succeeds after each start");
  assert.is(events("healthy").length, 0);
});

test("OnUnhealthy=restart gives it new starts, up to the limit", async () => {
  const lines = "HealthCheck=tcp:80\nOnUnhealthy=restart\n";
  const { die, machines, replica } = await dying(lines, ["m1"], ["m1"]);
  await die(100);
  assert.is(machines["m1"]?.done.filter((step) => /^(re)?start web/.test(step)).length, 4);
  assert.is(replica.state.failures.get(unit)?.length, 4);
});

test("a worker that ends well after each job is none", async () => {
  const cluster = await dying("OnFailure=move\n", ["m1", "m2"], ["m1", "m2"]);
  const { checkHealth } = cluster.machines["m1"]!.link;
  const asked: HealthCheck[] = [];

  for (const { link } of Object.values(cluster.machines)) {
    link.checkHealth = async (check, limitMs) => {
      asked.push(check);
      return check.kind === "exec" ? { kind: "bad", reason: "exit status 1" } : checkHealth(check, limitMs);
    };
  }

  await cluster.die(30);
  assert.is(cluster.events("unhealthy").length, 0);
  assert.ok(asked.length > 0 && asked.length <= 6, `asked ${asked.length} times`);
  assert.equal(asked[0], failuresCheck(unit, 5, 11));
});

test("a global unit that keeps failing on one machine is told with that, until it is destroyed", async () => {
  const { start, pass, machines, leader, replica, requests } = await leading("m1", "m2");
  await start({ [unit]: `${service}[X-Fleet]\nGlobal=true\n` });

  const health = () => viewUnit(leader, unit)?.health;
  for (let i = 0; i < 8; i++) {
    for (const state of ["auto-restart", "active"]) {
      machines["m2"]!.become(unit, state);
      await pass(1_000);
    }
  }

  assert.is(health()?.status, "unhealthy");
  assert.is(replica.state.events.findLast(({ kind }) => kind === "unhealthy")?.machine, "m2");

  await pass(20_000);
  assert.is(health(), null);

  for (let i = 0; i < 8; i++) {
    for (const state of ["auto-restart", "active"]) {
      machines["m1"]!.become(unit, state);
      await pass(1_000);
    }
  }

  assert.is(replica.state.ailments.get(unit)?.machine, "m1");
  await requests.destroy([unit], "destroy");
  await pass(1_000);
  assert.is(replica.state.ailments.size, 0);
});

for (const isRecorded of [false, true]) {
  const steadyMs = isRecorded ? 30_000 : 300_000;

  test(`the next leader ends a crash loop after a run of ${steadyMs} ms`, async () => {
    const { die, leader, clock, pass, health, events, replica } = await dying("", ["m1"], ["m1"]);
    await die(8, 6_000);
    leader.restarts.end();
    if (!isRecorded) delete healthFailureOf(replica.state, unit).steadyMs;

    const next = createCrashLoopDetector({ ...leader, clock, log: silentLog });
    next.look([unit]);
    await pass(steadyMs - 2_000);
    assert.is(health()?.status, "unhealthy");

    await pass(4_000);
    assert.is(health(), null);
    assert.is(events("healthy").length, 1);
  });
}

test.run();
