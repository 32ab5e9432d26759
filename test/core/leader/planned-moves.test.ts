import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewHistory } from "../../../src/api/routes/placement.ts";
import { viewEvent } from "../../../src/api/views/event.ts";
import { worded } from "../../../src/core/cluster/events.ts";
import { failureOfMove } from "../../../src/core/cluster/placement-history.ts";
import { movingTo } from "../../../src/core/schedule/wanted.ts";
import { sleep } from "../../../src/util/clock.ts";
import { leading } from "./leading.ts";
import { holdStop } from "./link.ts";

const redis = "[Unit]\nRequiresMountsFor=/srv/d\n[Service]\nExecStart=/bin/redis\n";
const disk = "[Mount]\nWhat=/dev/d\nWhere=/srv/d\nType=ext4\n";
const units = { "redis.service": redis, "srv-d.mount": disk };

async function scene() {
  const cluster = await leading("m1", "m2", "m3");
  await cluster.start(units);

  const move = (to?: string, unit = "redis.service", key = `${Math.random()}`) => {
    const moved = cluster.requests.move(unit, to, key).then(
      ({ to, units }) => `${units.join(" ")} to ${to}`,
      (error) => `${error.code}: ${error.message}`,
    );
    return cluster.pass(30).then(() => moved);
  };

  const steps = (id: string) =>
    (cluster.machines[id]?.done ?? []).filter((step) =>
      /^(write|start|stop|gate|ungate)( r| s|$)/.test(step),
    );

  return { ...cluster, move, steps };
}

test("the whole group moves; its files are there before anything is stopped", async () => {
  const { home, move, steps, pass, machines } = await scene();
  assert.is(home("redis.service"), "m1");

  const { writeFiles } = machines["m2"]!.link;
  let stoppedBefore = 0;
  machines["m2"]!.link.writeFiles = async (files) => {
    stoppedBefore += steps("m1").filter((step) => step.startsWith("stop")).length;
    return writeFiles(files);
  };

  assert.is(await move(), "redis.service srv-d.mount to m2");
  await pass(200);
  assert.is(stoppedBefore, 0);
  assert.is(home("redis.service"), "m2");
  assert.is(home("srv-d.mount"), "m2");
  assert.is(machines["m1"]?.active.get("redis.service"), "inactive");
  assert.is(machines["m2"]?.active.get("redis.service"), "active");

  const afterwards = steps("m2").slice(steps("m2").lastIndexOf("write") + 1);
  assert.equal(new Set(afterwards.map((step) => step.split(" ")[0])), new Set(["gate", "start"]));
});

test("what attaches a volume is not written anew when the machine that it comes from has detached it", async () => {
  const { home, start, move, steps, pass, machines } = await scene();
  const mount = "[Mount]\nWhat=/run/flotilla-volumes/v\nType=ext4\n[X-Flotilla]\nDriver=loop\nVolume=v\n";
  await start({ "srv-v.mount": mount });

  const [from, to] = home("srv-v.mount") === "m1" ? (["m1", "m2"] as const) : (["m2", "m1"] as const);
  const written = () => steps(to).filter((step) => step === "write").length;
  const { stop } = machines[from]!.link;
  const writtenBefore: number[] = [];

  machines[from]!.link.stop = (unit) => {
    writtenBefore.push(written());
    return stop(unit);
  };

  assert.match(await move(to, "srv-v.mount"), to);
  await pass(200);
  assert.is(home("flotilla-attach@v.service"), to);
  assert.is(written(), writtenBefore[0]);
});

test("a target that does not take the files: nothing is stopped, and nothing is left there", async () => {
  const { home, move, steps, pass, machines } = await scene();
  machines["m2"]!.link.writeFiles = async () => Promise.reject(new Error("no space left on device"));
  assert.match(await move("m2"), /^move-refused: .*nothing was stopped: .*no space left on device/);

  await pass(60_000);
  assert.is(home("redis.service"), "m1");
  assert.equal(
    steps("m1").filter((step) => step.startsWith("stop")),
    [],
  );
  assert.equal(
    [...machines["m2"]!.files.keys()].filter((path) => path.includes("redis")),
    [],
  );
});

test("a unit that does not become active goes back, once, and is said to be on its way until then", async () => {
  const { home, move, pass, machines, leader, replica } = await scene();
  machines["m2"]!.results.set("start redis.service", "failed");

  const { start } = machines["m2"]!.link;
  machines["m2"]!.link.start = async (unit) => {
    const result = await start(unit);
    if (result === "failed") machines["m2"]!.become(unit, "failed");
    return result;
  };

  await move("m2");
  await pass(100);
  assert.is(home("redis.service"), "m2");
  assert.is(movingTo(leader.view, "redis.service"), "m2");

  await pass(1000);
  assert.is(home("redis.service"), "m1");
  assert.is(machines["m1"]?.active.get("redis.service"), "active");
  assert.is(movingTo(leader.view, "redis.service"), undefined);

  const told = replica.state.events
    .map(worded)
    .filter(({ kind, unit }) => kind === "moving" && unit === "redis.service");
  assert.match(
    told.at(-1)?.message ?? "",
    /from machine m2 to m1: redis.service did not become active there: the unit failed/,
  );

  const reworded = replica.state.events.map((event) => ({
    ...viewEvent(replica.state, event, undefined),
    message: "reworded",
  }));

  for (const events of [told, reworded]) {
    assert.is(failureOfMove(events, ["redis.service"])?.unit, "redis.service");
  }

  assert.equal(
    viewHistory(replica.state, "redis.service").map((entry) => entry.wasMovedManually),
    [true, undefined, undefined],
  );

  machines["m1"]!.become("redis.service", "failed");
  await pass(10_000);
  assert.is(home("redis.service"), "m1", "what fails later does not move");
});

test("one that dies within its first second there goes back; later it is systemd's matter", async () => {
  for (const [afterMs, end] of [
    [300, "m1"],
    [2000, "m2"],
  ] as const) {
    const { home, move, pass, machines } = await scene();
    await move("m2");
    await pass(afterMs);
    assert.is(home("redis.service"), "m2");

    machines["m2"]!.become("redis.service", "failed");
    await pass(3000);
    assert.is(home("redis.service"), end);
  }
});

const busy = async (cluster: Awaited<ReturnType<typeof scene>>, id: string) => {
  const { results, users } = cluster.machines[id]!;
  results.set("stop srv-d.mount", "failed");
  users.push("bash (pid 7, user root)", ...[1, 2, 3, 4, 5].map((n) => `sh (pid ${n}, user ops)`));
  return () => void results.delete("stop srv-d.mount");
};

test("a mount that stays busy: the group runs again where it was, and who uses the mount is named", async () => {
  const cluster = await scene();
  const { home, move, steps, pass, machines, leader, replica } = cluster;
  await busy(cluster, "m1");
  await move("m2");
  await pass(5_000);
  assert.is(home("redis.service"), undefined);
  assert.is(home("srv-d.mount"), "m1", "a refused stop is no proof");

  const named = /\/srv\/d is in use by bash \(pid 7, user root\), .* and 1 more/;
  assert.match(leader.controllers.get("m1")?.unitProblem("srv-d.mount") ?? "", named);

  await pass(7_000);
  for (const unit of ["redis.service", "srv-d.mount"]) {
    assert.is(home(unit), "m1");
    assert.is(machines["m1"]?.active.get(unit), "active");
    assert.is.not(machines["m2"]?.active.get(unit), "active");
    assert.is(movingTo(leader.view, unit), undefined);

    const told = replica.state.events
      .map(worded)
      .findLast((event) => event.kind === "stays" && event.unit === unit);
    assert.match(told?.message ?? "", named);
  }

  const stops = steps("m1").filter((step) => step === "stop srv-d.mount").length;
  await pass(60_000);
  assert.is(steps("m1").filter((step) => step === "stop srv-d.mount").length, stops);
  assert.is(leader.controllers.get("m1")?.unitProblem("srv-d.mount"), undefined);
});

test("a mount that is free again in time moves, and so does one that takes long to be unmounted", async () => {
  const cluster = await scene();
  const free = await busy(cluster, "m1");
  await cluster.move("m2");
  await cluster.pass(6_000);
  free();
  await cluster.pass(10_000);
  assert.is(cluster.home("redis.service"), "m2");

  const release = holdStop(cluster.machines["m2"]!, "srv-d.mount");
  await cluster.move("m1");
  await cluster.pass(60_000);
  release();
  await cluster.pass(5_000);
  assert.is(cluster.home("redis.service"), "m1");
});

test("what is unloaded before or while it moves is not on its way for ever, and leaves nothing there", async () => {
  for (const passedMs of [0, 300]) {
    const { requests, pass, leader, replica, machines, clock } = await scene();
    const { stop } = machines["m1"]!.link;
    machines["m1"]!.link.stop = async (unit) => {
      await sleep(clock, 1_000);
      return stop(unit);
    };

    await requests.desire(["srv-d.mount"], "inactive", "needed");
    const moved = requests.move("redis.service", "m2", "move");
    await pass(passedMs);
    await requests.desire(["redis.service"], "inactive", "unload");
    await pass(10_000);
    await moved;
    assert.is(replica.state.placements.size, 0);

    for (const unit of ["redis.service", "srv-d.mount"]) {
      assert.is(movingTo(leader.view, unit), undefined, unit);
      assert.not.ok(machines["m2"]?.files.has(`/run/systemd/system/${unit}`), unit);
    }
  }
});

test("refusals stop nothing: one move at a time, a machine that is away, a unit that is nowhere", async () => {
  const { move, pass, machines, requests } = await scene();
  assert.match(await move("m9"), "machine-not-found");
  assert.match(await move(undefined, "other.service"), "unit-not-found");
  assert.is(await move("m1"), " to m1");

  await move("m2");
  assert.match(await move("m3"), "move-under-way");

  await pass(3000);
  machines["m3"]!.link.close();
  await pass(10);
  assert.match(await move("m3"), /^move-refused: .*status/s);

  await requests.desire(["redis.service", "srv-d.mount"], "inactive", "unload");
  await pass(1000);
  assert.match(await move("m1"), "unit-not-placed");
});

test("asked again under the same key it is the same move, before and after it was agreed on", async () => {
  const { requests, pass, home, replica } = await scene();
  const moves = [1, 2].map(() => requests.move("redis.service", undefined, "k"));
  await pass(3000);
  moves.push(requests.move("redis.service", undefined, "k"));
  assert.equal(new Set((await Promise.all(moves)).map(({ to }) => to)), new Set(["m2"]));

  await pass(3000);
  assert.is(home("redis.service"), "m2");
  assert.is(replica.state.events.filter(({ kind }) => kind === "moving").length, 2);
});

test.run();
