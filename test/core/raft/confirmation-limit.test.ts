import { mkdirSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openConfirmationLimit } from "../../../src/core/raft/confirmation-limit.ts";
import { type Disk, openDisk } from "../../../src/core/raft/disk.ts";
import { trackFormerLeaders } from "../../../src/core/raft/former-leaders.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { silentLog } from "../../../src/util/log.ts";
import { createLoopback, leaderOf, until } from "./loopback.ts";

const root = mkdtempSync(join(tmpdir(), "flotilla-limit-"));
test.after(() => rmSync(root, { recursive: true }));

const outcome = (promise: Promise<unknown>): Promise<string> =>
  promise.then(
    () => "confirmed",
    () => "refused",
  );

const fail = () => Promise.reject(new Error("write failed"));

/** A member whose previous process has left a limit of 100 s. */
async function restarted(wallMs: number, fault: Partial<Disk> = {}, isNeeded = true) {
  const disk = openDisk(mkdtempSync(join(root, "member-")));
  await disk.replace("confirmation-limit", Buffer.from(new Date(100_000).toISOString()));

  let passedMs = 0;
  const clock = { now: () => passedMs, wall: () => wallMs + passedMs };
  const open = () => openConfirmationLimit({ ...disk, ...fault }, clock, silentLog, () => isNeeded);
  const stored = async () => (await open()).endedBy;
  const limit = await open();

  const pass = (ms: number) => {
    passedMs += ms;
  };

  const confirmAfter = (ms: number) => {
    pass(ms);
    return limit.beforeConfirming();
  };

  return { ...limit, stored, confirmAfter, pass, file: join(disk.path, "confirmation-limit") };
}

test("the limit is on disk before the confirmation", async () => {
  const member = await restarted(200_000);
  await member.beforeConfirming();
  assert.equal([member.endedBy, await member.stored()], [100_000, 215_000]);
});

test("later limits are written in place", async () => {
  const member = await restarted(200_000);
  await member.beforeConfirming();
  const { ino } = statSync(member.file);

  await member.confirmAfter(20_000);
  assert.equal([await member.stored(), statSync(member.file).ino], [235_000, ino]);
});

test("a routine sync advances the limit once half of its period has passed", async () => {
  const member = await restarted(200_000);
  await member.beforeRoutineSync();
  assert.equal([member.writtenAt, await member.stored()], [85_000, 100_000]);

  await member.beforeConfirming();
  member.pass(2_000);
  await member.beforeRoutineSync();
  assert.is(await member.stored(), 215_000);

  member.pass(2_000);
  await member.beforeRoutineSync();
  assert.is(await member.stored(), 219_000);
  assert.equal(await until("the sync", member.lastSync), { startedMs: 4_000, tookMs: 0 });
});

test("a routine sync proceeds if the limit cannot be written", async () => {
  const member = await restarted(200_000);
  await member.beforeConfirming();
  rmSync(member.file);
  mkdirSync(member.file);

  member.pass(4_000);
  await member.beforeRoutineSync();
  assert.is(await outcome(member.confirmAfter(11_000)), "refused");
});

test("a write in place that fails leaves no date, and the next limit gets a new file", async () => {
  const member = await restarted(200_000);
  await member.beforeConfirming();
  rmSync(member.file);

  await member.confirmAfter(20_000);
  assert.is(await member.stored(), undefined);

  await member.confirmAfter(20_000);
  await member.confirmAfter(20_000);
  assert.ok((await member.stored()) >= 255_000);
});

test("a hung disk delays confirmations only after the limit", async () => {
  const hung = { replace: () => new Promise<void>(() => {}) };
  await (await restarted(99_000, hung)).beforeConfirming();

  const late = await restarted(100_000, hung);
  assert.is(await Promise.race([late.beforeConfirming(), setImmediate("waiting")]), "waiting");
});

test("a full disk, or a cluster without datasets, confirms and leaves no date", async () => {
  for (const member of [await restarted(200_000, { replace: fail }), await restarted(200_000, {}, false)]) {
    await member.beforeConfirming();
    assert.is(await member.stored(), undefined);
  }
});

test("a limit that can be neither advanced nor erased ends the confirmations", async () => {
  const member = await restarted(200_000);
  rmSync(member.file);
  mkdirSync(member.file);
  assert.is(await outcome(member.beforeConfirming()), "refused");
});

test("a clock that is behind after a boot does not lower the limit", async () => {
  const written: number[] = [];
  const replace = async (_: string, content: Buffer) => void written.push(Date.parse(String(content)));
  await (await restarted(1_000, { replace })).beforeConfirming();
  assert.equal(written, [100_000]);
});

test("a clock that is behind, or is set back, does not backdate a confirmation", () => {
  let wallMs = 1_000;
  const leaders = trackFormerLeaders({ ...systemClock, now: () => 0, wall: () => wallMs }, 100_000);
  leaders.recordConfirmation();
  assert.is(leaders.confirmedUntil(1), 100_000);

  wallMs = 200_000;
  leaders.recordConfirmation();
  wallMs = 1_000;
  assert.is(leaders.confirmedUntil(1), 200_000);
});

for (const role of ["leader", "follower"]) {
  test(`a ${role} that has passed its limit helps to confirm no leader`, async () => {
    const loopback = await createLoopback();
    try {
      const seats = [await loopback.seat("m1"), await loopback.seat("m2")];
      await loopback.found(seats);

      let broken: string | undefined;
      const members = await Promise.all(
        seats.map((seat) => {
          const beforeConfirming = async () => (seat.id === broken ? fail() : undefined);
          const options = { beforeConfirming, onFatal: () => {} };
          return loopback.open(seat, { apply: () => {}, snapshot: () => "[]", restore: () => {} }, options);
        }),
      );

      const leader = await leaderOf(members);
      await leader.confirmLeadership();
      broken = members.find((member) => member.status().role === role)?.id;
      assert.is(await outcome(leader.confirmLeadership()), "refused");
    } finally {
      await loopback.close();
    }
  });
}

test.run();
