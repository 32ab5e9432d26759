import { test } from "uvu";
import * as assert from "uvu/assert";
import { worded } from "../../../../src/core/cluster/events.ts";
import { leading } from "../../../core/leader/leading.ts";

const service = "[Service]\nExecStart=/bin/redis\n";
const follows = "Exclusive=yes\n[X-Fleet]\nMachineOf=redis.service\n";

const saver = (environment = "BACKUP_STOPPED=no") =>
  `[Service]\nType=oneshot\nEnvironment=${environment}\nExecStart=/bin/save\n[X-Flotilla]\nBackup=redis.service\n${follows}`;

const units = {
  "redis.service": `[Unit]\nRequires=restore.service\nAfter=restore.service\n${service}[X-Flotilla]\nExclusive=yes\n`,
  "restore.service": `[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/restore\n[X-Flotilla]\nRestore=redis.service\n${follows}`,
};

/** A redis on its machine's own disk; each run of what saves it takes 300 ms and ends as `runs` says. */
async function scene(text = saver(), isMarked = true, machines = ["m1", "m2"]) {
  const cluster = await leading(...machines);
  const runs = { isGood: true, ends: true };

  /** What was done on both machines, in its order. */
  const story: string[] = [];
  for (const [id, machine] of Object.entries(cluster.machines)) {
    const { start, stop, writeFiles } = machine.link;
    if (!isMarked) machine.link.markData = async () => "unmarked";

    machine.link.writeFiles = async (files) => {
      if (files.some(({ text }) => text.includes("BACKUP_STOPPED=yes"))) story.push(`${id} is told`);
      return writeFiles(files);
    };

    machine.link.stop = async (unit) => {
      if (unit === "redis.service" && machine.active.get(unit) === "active") story.push(`${id} stops`);
      return stop(unit);
    };

    machine.link.start = async (unit) => {
      if (unit === "redis.service") story.push(`${id} starts`);
      if (unit !== "save.service") return start(unit);

      story.push(`${id} saves`);
      machine.become(unit, "activating");
      if (!runs.ends) return new Promise(() => {});

      cluster.clock.after(200, () => machine.become(unit, "deactivating"));
      return new Promise((resolve) =>
        cluster.clock.after(300, () => {
          const run = { startedAtMs: cluster.clock.wall() - 300, isGood: runs.isGood };
          machine.become(unit, runs.isGood ? "inactive" : "failed", run);
          resolve(runs.isGood ? "done" : "failed");
        }),
      );
    };
  }

  await cluster.start(units);
  await cluster.requests.submit([{ name: "save.service", text }], { desired: "loaded", replace: false }, "s");
  await cluster.pass(2_000);

  const home = cluster.home("redis.service") ?? "";
  const other = home === "m1" ? "m2" : "m1";
  story.length = 0;

  const move = async (to = other, acceptsDataLoss = false) => {
    const moved = cluster.requests.move("redis.service", to, `${Math.random()}`, acceptsDataLoss);
    await cluster.pass(5_000);
    return moved;
  };

  return { ...cluster, runs, story, from: home, to: other, move };
}

test("a service with data of its own machine is saved once more between its stop and its start elsewhere", async () => {
  const { story, from, to, move, home, machines, pass } = await scene();
  await move();
  assert.equal(story, [`${from} stops`, `${from} is told`, `${from} saves`, `${to} starts`]);

  await pass(2_000);
  for (const unit of [...Object.keys(units), "save.service"]) assert.is(home(unit), to);
  assert.is(machines[to]?.active.get("redis.service"), "active");

  await move(from);
  assert.equal(story.slice(4), [`${to} stops`, `${to} is told`, `${to} saves`, `${from} starts`]);
});

test("the old machine removes no unit file before the final backup has ended, and all of them afterwards", async () => {
  const { story, from, move, machines, pass } = await scene();
  const { link, files } = machines[from]!;
  const { removeFiles } = link;

  link.removeFiles = async (paths) => {
    if (paths.some((path) => path.endsWith(".service"))) {
      story.push(machines[from]?.active.get("save.service") === "activating" ? "too early" : "removes");
    }

    return removeFiles(paths);
  };

  await move();
  await pass(2_000);

  const steps = story.filter((step) => /saves|removes|early/.test(step));
  assert.equal(steps, [`${from} saves`, "removes", "removes", "removes"]);
  assert.not.match([...files.keys()].join(), /redis|restore|save/);
});

test("a last backup that fails, or does not end, brings the service back with the reason", async () => {
  for (const [change, ms, why] of [
    [{ isGood: false }, 2_000, /save\.service failed to take the final snapshot of redis\.service/],
    [
      { ends: false },
      62_000,
      /save\.service did not finish the final snapshot of redis\.service within 60 s/,
    ],
  ] as const) {
    const { runs, from, move, home, machines, pass, replica, story } = await scene();
    Object.assign(runs, change);
    await move();
    await pass(ms);
    assert.is(home("redis.service"), from);
    assert.is(machines[from]?.active.get("redis.service"), "active");
    assert.not.ok(story.some((step) => step === `${from === "m1" ? "m2" : "m1"} starts`));
    assert.match(
      replica.state.events.map(worded).findLast(({ kind }) => kind === "stays")?.message ?? "",
      why,
    );
  }
});

test("a failover does not require an early backup of a service that crashes before its data are marked", async () => {
  const { leader, runs, machines, from, to, pass } = await scene(saver(), false);
  await pass(20_000); // No backup counts as recent.
  runs.isGood = false;
  machines[from]?.become("redis.service", "auto-restart");

  const prepare = async (allowed) => {
    const move = leader.plannedMoves.plan("redis.service", to);
    const outcome = leader.plannedMoves.prepare(move, allowed).then(({ consent }) => consent, String);
    await pass(10_000);
    leader.plannedMoves.abandon(move);

    return outcome;
  };

  assert.match(await prepare("none"), "could not take a snapshot");
  assert.equal(await prepare("failover"), {}, "the final backup is still required");
});

test("what cannot save a stopped service is not asked to, and what is on a mount needs none", async () => {
  const { story, from, to, move } = await scene(saver("OTHER=x"));
  await move(to, true);
  assert.equal(story, [`${from} stops`, `${to} starts`]);
});

test("a machine that shuts down is left after the last backup", async () => {
  const { story, from, to, leader, replica, pass } = await scene();
  const bootId = replica.state.machines.get(from)?.bootId ?? "";
  await leader.propose({ kind: "drain", machine: from, bootId });
  await pass(5_000);
  assert.equal(story, [`${from} stops`, `${from} is told`, `${from} saves`, `${to} starts`]);
});

test("a single machine shuts down without a final snapshot or a daemon-reload", async () => {
  const { story, machines, leader, replica, pass } = await scene(
    saver("BACKUP_COPY= BACKUP_STOPPED=no"),
    true,
    ["m1"],
  );

  leader.controllers.get("m1").allowShutdown = () => story.push("proceeds");
  machines.m1.link.reload = async () => void story.push("reloads");
  await leader.propose({ kind: "drain", machine: "m1", bootId: replica.state.machines.get("m1").bootId });
  await pass(3_000);
  assert.equal([...new Set(story)], ["m1 stops", "proceeds"]);
});

async function failingShutdown() {
  const cluster = await scene();
  const { runs, from, leader, replica, pass } = cluster;
  runs.isGood = false;
  await leader.propose({ kind: "drain", machine: from, bootId: replica.state.machines.get(from).bootId });
  await pass(3_000);

  return cluster;
}

test("a final backup that fails during a shutdown is repeated, because the service cannot stay", async () => {
  const { runs, story, from, to, pass } = await failingShutdown();
  runs.isGood = true;
  await pass(10_000);
  assert.equal(story.slice(1), [`${from} is told`, `${from} saves`, `${from} saves`, `${to} starts`]);
});

test("a final backup that keeps failing does not prolong a shutdown", async () => {
  const { story, from, to, leader, pass } = await failingShutdown();
  leader.controllers.get(from).allowShutdown = () => story.push("proceeds");
  await pass(60_000);
  assert.not(story.includes("proceeds"));

  await pass(10_000);
  assert.ok(story.includes("proceeds"));
  assert.not(story.includes(`${to} starts`));
});

test.run();
