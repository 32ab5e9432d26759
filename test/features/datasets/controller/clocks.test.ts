import { test } from "uvu";
import * as assert from "uvu/assert";
import { lead } from "../../../../src/core/leader/leader.ts";
import { dataLossOf } from "../../../../src/features/datasets/decisions/data-loss.ts";
import { whyWaiting } from "../../../../src/features/datasets/decisions/placement.ts";
import { lastOwnBackup } from "../../../../src/features/datasets/state/dataset.ts";
import { database, saver, unit } from "../decisions/database.ts";

const HOUR = 3_600_000;
const YEAR = 365 * 24 * HOUR;
const ERRORS = [HOUR, -HOUR, YEAR, -YEAR];

/** A database on m1 with a standby. Its machine has the leader's clock, unless `save` says otherwise. */
async function replicated() {
  const db = await database({ environment: "BACKUP_COPY=", options: "MaxDataLoss=90s" });
  const { clock, machines, pass, replica, options, state } = db;
  let { leader } = db;

  /** The time that the leader's monotonic clock has missed. */
  let pausedMs = 0;
  const uptimeMs = () => clock.now() + pausedMs;

  /** A fake machine always answers 0, so that its lease lasts. The time of receipt therefore dates its boot. */
  const answerClock = (link, missedMs = pausedMs, askedAtMs?: number) => {
    const get = () => ({ machineCs: 0, receivedAtMs: -missedMs, askedAtMs: askedAtMs ?? clock.now() });
    Object.defineProperty(link, "reading", { get, configurable: true });
  };

  for (const { link } of Object.values(machines)) answerClock(link);

  const setClock = (errorMs: number) => {
    clock.wall = () => clock.now() + errorMs;
  };

  /** The machines in `along` are paused too. The last answers of the others are from before the pause for another 1.5 s. */
  const pause = (ms: number, along: string[] = []) => {
    for (const [id, { link }] of Object.entries(machines)) {
      if (along.includes(id)) continue;

      answerClock(link, pausedMs, clock.now() - 1);
      clock.after(1_500, () => answerClock(link));
    }

    pausedMs += ms;
  };

  const save = async (errorMs = clock.wall() - clock.now(), isGood = true) => {
    const run = { startedAtMs: clock.now() + errorMs, startedUptimeMs: uptimeMs(), isGood };
    machines.m1.become(saver, "activating");
    await pass(300);
    machines.m1.become(saver, isGood ? "inactive" : "failed", run);
    await pass(1_000);
    return run;
  };

  /** The leader fails with m1. After a `reboot`, the next one finds no clock that has kept running. */
  const elect = (errorMs: number, reboot = false) => {
    leader.end();
    db.cutOff("m1");
    for (const id of ["m2", "m3"]) {
      const { link } = db.cutOff(id)();
      link.markData = async () => "restored";
      answerClock(link);
      if (reboot) link.inventory.bootId = "next";
    }

    setClock(errorMs);
    let index = 1_000;
    const consensus = {
      ...options.consensus,
      propose: async (data) => ({ result: replica.apply({ index: ++index, term: 3, data }) }),
      confirmLeadership: async () => ({ term: 3 }),
    };

    const connect = async ({ id }, { onRegistered }) => {
      const { link } = machines[id] ?? (await Promise.reject(new Error("no response")));
      await onRegistered(link.registration);
      return link;
    };

    leader = lead({ ...options, consensus, connect, epoch: 3 });
    return leader;
  };

  /** The loss that the failover states, or why there is none. */
  const outcome = async () => {
    await pass(30_000);
    leader.end();
    return whyWaiting(leader.view, unit) ?? state.stays.get(unit).at(-1).missingMs;
  };

  await save();
  return { ...db, setClock, pause, save, elect, outcome };
}

/** The machine was lost 40 s after its last backup. The lease and the failover add a little. */
const expectLossOf40s = (stated: unknown) => assert.ok(stated > 40_000 && stated < 60_000, String(stated));

for (const errorMs of ERRORS) {
  const by = `by ${errorMs / HOUR} h`;

  test(`the limit holds after the leader's clock was wrong ${by}`, async () => {
    const db = await replicated();
    db.setClock(errorMs);
    await db.save();
    db.setClock(0);
    await db.pass(100_000);
    db.cutOff("m1");
    assert.match(await db.outcome(), /would lose the last 1[01]\d\.\d s of writes/);
  });

  test(`the loss is true if the leader's clock is stepped ${by} during a failover`, async () => {
    for (const afterMs of [0, 1_000, 2_500]) {
      const db = await replicated();
      await db.pass(40_000);
      db.cutOff("m1");
      await db.pass(afterMs);
      db.setClock(errorMs);
      expectLossOf40s(await db.outcome());
    }
  });

  test(`the loss is true if the next leader's clock differs ${by}`, async () => {
    const db = await replicated();
    await db.pass(40_000);
    db.elect(errorMs);
    expectLossOf40s(await db.outcome());
  });

  test(`the loss is true if only the machine's clock is wrong ${by}`, async () => {
    const db = await replicated();
    await db.pass(100_000);
    const run = await db.save(errorMs);
    await db.pass(40_000);

    // A reload makes systemd report the run again.
    db.machines.m1.become(saver, "inactive", run);
    await db.pass(100);
    db.cutOff("m1");
    await db.pass(1_000);
    db.machines.m2.link.markData = db.machines.m3.link.markData = async () => "restored";
    expectLossOf40s(await db.outcome());
    assert.is(db.state.newestData.get(unit).lostWrites[0].savedAt, run.startedAtMs);
  });

  test(`runs count, and failures are reported, after a standby was chosen under a clock wrong ${by}`, async () => {
    const db = await replicated();
    const { stay, copy } = db.state.newestData.get(unit);
    db.setClock(errorMs);
    await db.leader.propose({ kind: "copy-place", unit, stay, machine: copy.machine === "m2" ? "m3" : "m2" });
    db.setClock(0);
    await db.pass(5_000);
    await db.save();
    assert.is(dataLossOf(db.leader.view, unit, db.clock.wall()).missingMs, 1_300);

    await db.save(0, false);
    assert.is(db.told("backup-failed").length, 1);
    db.leader.end();
  });
}

for (const [kind, along, correctedAfterMs] of [
  ["suspended", [], 0],
  ["paused with its machine, and corrected at once", ["m2"], 0],
  ["paused with its machine, and corrected later", ["m2"], 15_000],
  ["paused with the standbys", ["m2", "m3"], 0],
] as const) {
  test(`the loss includes the time for which the leader was ${kind}`, async () => {
    const db = await replicated();
    db.pause(200_000, [...along]);
    await db.pass(correctedAfterMs);
    db.setClock(200_000);
    await db.pass(5_000);
    db.cutOff("m1");
    assert.match(await db.outcome(), /would lose the last 2[0-3]\d\.\d s of writes/);
  });
}

test("the record of the clock waits for runs that are 10.1 s apart, but never for 11 s", async () => {
  const db = await replicated();
  const runs = [];
  const readsAt = new Set<number>();
  db.replica.onChange(() => readsAt.add(db.state.leaderClock.readAt));

  await db.pass(2_000);
  for (let count = 0; count < 30; count++) {
    runs.push((await db.save()).startedAtMs + 300);
    await db.pass(8_800);
  }

  assert.equal([...readsAt].slice(-20), runs.slice(-20));

  await db.pass(60_000);
  const times = [...readsAt];
  assert.ok(times.length > 30 && times.slice(1).every((at, index) => at - times[index] < 11_000));
  db.leader.end();
});

test("the record of the clock is a routine entry, and a request is not", async () => {
  const db = await replicated();
  const kinds = new Map<string, boolean>();
  const { apply, isRoutine } = db.replica;
  db.replica.apply = (entry) => {
    kinds.set(JSON.parse(entry.data).command.kind, isRoutine(entry.data));
    return apply(entry);
  };

  await db.pass(11_000);
  await db.leader.propose({ kind: "set-pool-interval", intervalMs: 10_000 });
  assert.equal(Object.fromEntries(kinds), { "clock-read": true, "set-pool-interval": false });
  db.leader.end();
});

test("one machine cannot confirm a step, because it may have been paused with the leader", async () => {
  const db = await replicated();
  db.pause(200_000, ["m2"]);
  db.setClock(200_000);
  db.cutOff("m1");
  db.cutOff("m3");
  await db.pass(5_000);
  assert.ok(dataLossOf(db.leader.view, unit, db.clock.wall()).missingMs > 200_000);
  db.leader.end();
});

test("a run that began before a pause is dated before it", async () => {
  const db = await replicated();
  const run = { startedAtMs: db.clock.wall(), startedUptimeMs: db.clock.now(), isGood: true };
  db.machines.m1.become(saver, "activating");
  await db.pass(300);
  db.pause(200_000);
  db.setClock(200_000);
  db.machines.m1.become(saver, "inactive", run);
  await db.pass(5_000);
  assert.ok(dataLossOf(db.leader.view, unit, db.clock.wall()).missingMs > 200_000);
  db.leader.end();
});

for (const [kind, outageMs, leadMs, expected] of [
  ["the clocks return late", -60_000, 0, /would lose an unknown amount of writes/],
  ["the clocks have stood still", 0, 0, /would lose the last 1[0-2]\d\.\d s of writes/],
  ["the former leader's clock was ahead", HOUR, 60_000, /would lose the last 1[0-2]\d\.\d s of writes/],
] as const) {
  test(`the limit holds after a power cut of all machines if ${kind}`, async () => {
    const db = await replicated();
    await db.pass(100_000);
    const renewedUntil = db.clock.wall() - leadMs;
    await db.elect(outageMs, true).propose({ kind: "cluster-returned", renewedUntil });
    assert.match(await db.outcome(), expected);
  });
}

test("a power cut of all machines with correct clocks needs no consent", async () => {
  for (const outageMs of [0, 20_000, HOUR]) {
    const db = await replicated();
    await db.pass(40_000);
    const renewedUntil = db.clock.wall();
    await db.elect(outageMs, true).propose({ kind: "cluster-returned", renewedUntil });
    await db.pass(160_000);
    expectLossOf40s(await db.outcome());
  }
});

test("without a clock that has kept running, a backup from the future has an unknown age for good", async () => {
  const db = await replicated();
  await db.pass(200_000);
  await db.save();
  db.elect(-20_000, true);
  assert.match(await db.outcome(), "an unknown amount of writes");
});

test("a record of release 0.12.0 from the future is unknown until the next copy", async () => {
  const db = await replicated();
  const dataset = db.state.newestData.get(unit);
  db.state.backups.set(unit, { by: saver, at: YEAR, machine: "m1", isLate: false });
  db.state.newestData.set(unit, { ...dataset, restoredAt: YEAR, copy: { ...dataset.copy, since: YEAR } });
  db.state.leaderClock = null;

  await db.pass(2_000);
  const { missingMs, isUndated } = dataLossOf(db.leader.view, unit, db.clock.wall());
  assert.equal([missingMs, isUndated], [null, true]);
  assert.equal(lastOwnBackup(db.state, unit), {});

  await db.save();
  await db.pass(40_000);
  db.cutOff("m1");
  expectLossOf40s(await db.outcome());
});

test.run();
