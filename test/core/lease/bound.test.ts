import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  deadlineFor,
  defaultLease,
  leaseEndsBy,
  leaseParameters,
  pauseMaxMs,
  safeTakeoverAt,
  takeoverAfter,
} from "../../../src/core/lease/bound.ts";
import { createRandom } from "../../tools/sim/clock.ts";
import { drawCourse, type TimeDaemon, timeDaemons } from "../../tools/sim/time-daemon.ts";

/**
 * A machine, the leader that renews it and a member that follows, each with a clock that a time daemon corrects at any
 * moment. Times without a clock's name are true ones, in ms.
 */
const world = fc
  .record({
    machineDaemon: fc.constantFrom(...timeDaemons),
    memberDaemon: fc.constantFrom(...timeDaemons),
    isAtBounds: fc.boolean(),
    seed: fc.nat(),
    read: fc.nat(1e5),
    answered: fc.nat(5_000),
    /** From the arrival of the reading to the confirmation's begin. */
    age: fc.double({ min: 0, max: 60_000, noNaN: true }),
    /** From the confirmation's begin to the election of the heir. */
    elected: fc.double({ min: 0, max: 5_000, noNaN: true }),
    termMs: fc.oneof(fc.integer({ min: 1_000, max: 60_000 }), fc.constant(pauseMaxMs)),
  })
  .map((w) => {
    const luck = { random: createRandom(w.seed), isAtBounds: w.isAtBounds };

    const clock = (daemon: TimeDaemon, worst: 1 | -1) => {
      const [{ shows, whenShows }, offset] = [drawCourse(daemon, worst, luck), luck.random() * 1e9];
      return {
        at: (time: number) => offset + shows(time),
        when: (shown: number) => whenShows(shown - offset),
      };
    };

    const machine = clock(w.machineDaemon, -1);
    const [leader, heir] = [clock(w.memberDaemon, 1), clock(w.memberDaemon, 1)];
    const machineCs = Math.floor(machine.at(w.read) / 10);
    const receivedAtMs = leader.at(w.read + w.answered);
    const confirmed = w.read + w.answered + w.age;
    const errors = { machinePpm: w.machineDaemon.notedPpm, memberPpm: w.memberDaemon.notedPpm };

    return { ...w, machine, leader, heir, confirmed, errors, reading: { machineCs, receivedAtMs } };
  });

/** When nothing is left on the machine in true time, at the latest: its clock paces the fence as well. */
const goneAt = (w: { machine: { when(shown: number): number } }, deadlineCs: number) =>
  w.machine.when(deadlineCs * 10 + defaultLease.jitterMs + defaultLease.stopBoundMs);

test("the leader takes over after everything is gone, whatever the clocks, delays and readings", async () => {
  await fc.assert(
    fc.property(world, (w) => {
      const deadline = deadlineFor(w.reading, w.termMs);
      const endsBy = leaseEndsBy(w.reading, w.termMs, w.errors);
      const safe = w.leader.when(safeTakeoverAt(endsBy, defaultLease, w.errors));
      assert.ok(safe >= goneAt(w, deadline) - 1e-3);
    }),
    { numRuns: 1_000 },
  );
});

test("so does a member that was elected, or heard of the suspicion, after the confirmation", async () => {
  await fc.assert(
    fc.property(world, (w) => {
      const deadline = deadlineFor(w.reading, w.termMs);
      const fromMs = w.heir.at(w.confirmed + w.elected);
      const safe = w.heir.when(takeoverAfter(fromMs, defaultLease, w.errors, w.termMs));
      assert.ok(safe >= goneAt(w, deadline) - 1e-3);
    }),
    { numRuns: 1_000 },
  );
});

test("the bound is not much longer than needed", () => {
  const boundS = (machinePpm: number, memberPpm = machinePpm) => {
    const errors = { machinePpm, memberPpm };
    const endsBy = leaseEndsBy({ machineCs: 100_000, receivedAtMs: 5_000 }, defaultLease.ttlMs, errors);
    const atMs = safeTakeoverAt(endsBy, defaultLease, errors) - 5_000;
    assert.ok(Math.abs(takeoverAfter(0, defaultLease, errors) - atMs) < 1e-3);
    return (atMs / 1_000).toFixed(1);
  };

  const [ntpd, timesyncd, chrony] = [1_500, 51_000, 84_333];
  assert.equal(
    [boundS(ntpd), boundS(timesyncd), boundS(chrony), boundS(100_000)],
    ["4.4", "4.8", "5.2", "5.3"],
  );
  assert.equal([boundS(timesyncd, ntpd), boundS(ntpd, timesyncd)], ["4.6", "4.6"]);
});

test("S is what its parts add up to", () => {
  assert.is(defaultLease.stopBoundMs, 1_700);
  assert.is(leaseParameters({ graceMs: 2_000 }).stopBoundMs, 3_200);
  assert.is(leaseParameters({ graceMs: 100, rebootAfterMs: 5_000 }).stopBoundMs, 5_600);
});

test("a deadline is never later than allowed", () => {
  const reading = { machineCs: 1, receivedAtMs: 10_000 };
  assert.is(deadlineFor(reading, 3_000), 301);
  assert.is(deadlineFor(reading, 3_009), 301);

  for (const termMs of [0, -1, pauseMaxMs + 1, Number.NaN]) {
    assert.throws(() => deadlineFor(reading, termMs), /at most 900000/);
  }
});

test("all that is wrong with parameters is said at once", () => {
  try {
    leaseParameters({ ttlMs: 10, graceMs: 0.5, unmountAfterMs: 900 });
    assert.unreachable();
  } catch (error) {
    assert.match(String(error), "ttlMs is 10, but must be an integer from 1000 to 60000; graceMs is 0.5");
    assert.match(String(error), "rebootAfterMs must exceed unmountAfterMs (900) by at least 200 ms");
  }
});

test.run();
