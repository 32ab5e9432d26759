import { test } from "uvu";
import * as assert from "uvu/assert";
import type { UnitView } from "../../src/api/contract/unit.ts";
import type { Session } from "../../src/cli/session.ts";
import { failureError } from "../../src/cli/units/failures.ts";
import { waitForUnits } from "../../src/cli/units/wait.ts";
import { createVirtualClock } from "../tools/sim/clock.ts";

const base: UnitView = {
  ...{
    name: "a.service",
    hash: "",
    description: "",
    type: "service",
    desired: "launched",
    current: "launched",
  },
  ...{ isGlobal: false, isTemplate: false, isExclusive: false, isDestroyed: false },
  ...{ machine: null, movingTo: null, observed: [], reasons: [], health: null, rests: null, pending: null },
};

/** The unit on a machine, in that state. */
const on = (id: string, active: string, sub: string, more: Partial<UnitView> = {}): UnitView => {
  const machine = { id, address: id };
  return { ...base, machine, observed: [{ machine, load: "loaded", active, sub, start: "done" }], ...more };
};

const runs = (id: string, more?: Partial<UnitView>) => on(id, "active", "running", more);
const moves = (id: string) => on(id, "failed", "failed", { pending: "it failed, and moves in 1.0 s" });
const restarts = (id: string) => on(id, "activating", "auto-restart");

/** Waits for a unit that changes at these times, in milliseconds; says what came of it, and when. */
async function play(
  history: readonly (readonly [atMs: number, unit: UnitView])[],
  revised: readonly string[] = [],
  goal: "launched" | "stopped" = "launched",
) {
  const clock = createVirtualClock();
  const indexAt = (nowMs: number) => history.findLastIndex(([atMs]) => atMs <= nowMs);
  const client = {
    units: async ({ after, waitSeconds = 0 }: { after?: number; waitSeconds?: number }) => {
      const lateMs = clock.now() + waitSeconds * 1000;
      while (after === indexAt(clock.now()) && clock.now() < lateMs) {
        await new Promise<void>((resolve) => {
          clock.after(Math.min(history[after + 1]?.[0] ?? lateMs, lateMs) - clock.now(), resolve);
        });
      }

      const index = indexAt(clock.now());
      return {
        revision: index,
        units: [{ ...history[index]?.[1], desired: goal === "stopped" ? "loaded" : "launched" }],
      };
    },
  };

  let where: string | undefined;
  const waiting = waitForUnits({ client, clock } as unknown as Session, {
    ...{ names: ["a.service"], revised, goal, timeoutMs: 60_000, isPatient: false },
    onReached: (_, unit) => {
      where = unit?.machine?.id;
    },
  }).then((shortfalls) => ({ end: shortfalls[0]?.verdict.kind ?? `runs on ${where}`, atMs: clock.now() }));

  await new Promise(setImmediate); // The first answer comes at once.
  await clock.advance(62_000);
  return waiting;
}

test("what runs counts once it has done so for a second", async () => {
  const { end, atMs } = await play([[0, runs("m1")]]);
  assert.is(end, "runs on m1");
  assert.ok(atMs >= 1_000 && atMs <= 1_050, `${atMs} ms`);
});

test("what failed on one machine has to run for a second on the next", async () => {
  const { end, atMs } = await play([
    [0, runs("m1")],
    [800, moves("m1")],
    [1_800, runs("m2")],
  ]);
  assert.is(end, "runs on m2");
  assert.ok(atMs >= 2_800, `${atMs} ms`);
});

test("a move that nobody saw begin is one", async () => {
  const { atMs } = await play([
    [0, runs("m1")],
    [900, runs("m2")],
  ]);
  assert.ok(atMs >= 1_900, `${atMs} ms`);
});

test("what fails on every machine has failed", async () => {
  const { end } = await play([
    [0, runs("m1")],
    [500, moves("m1")],
    [1_500, runs("m2")],
    [2_000, on("m2", "failed", "failed", { rests: "given-up" })],
  ]);
  assert.is(end, "failed");
});

test("what systemd restarts again and again fails, though it is active most of the time", async () => {
  const flapping = Array.from({ length: 20 }, (_, i) => (i % 2 ? restarts("m1") : runs("m1")));
  const { end, atMs } = await play(flapping.map((unit, i) => [i * 900, unit]));
  assert.is(end, "failed");
  assert.ok(atMs < 4_000, `${atMs} ms`);
});

test("a moment of activity at the timeout is no success", async () => {
  const late = [
    [0, on("m1", "activating", "start")],
    [59_900, runs("m1")],
  ] as const;
  assert.is((await play([...late, [60_200, on("m1", "failed", "failed")]])).end, "failed");
  assert.is((await play(late)).end, "runs on m1");
});

test("one restart is forgiven", async () => {
  const { end } = await play([
    [0, runs("m1")],
    [300, restarts("m1")],
    [400, runs("m1")],
  ]);
  assert.is(end, "runs on m1");
});

test("a second that the cluster has watched it already is not waited for again", async () => {
  const { atMs } = await play([
    [0, runs("m2", { movingTo: { id: "m2", address: "m2" } })],
    [1_000, runs("m2")],
  ]);
  assert.ok(atMs <= 1_050, `${atMs} ms`);
});

test("a timer on a machine does not wait for a service that no machine can take", async () => {
  const reasons = [{ machine: "m1", constraint: "missing", message: "job.service has no machine" }];
  const { end, atMs } = await play([[0, on("m1", "inactive", "dead", { current: "loaded", reasons })]]);
  assert.is(end, "lacking");
  assert.ok(atMs < 1_000);
});

test("a rollback is reported only to the command that changed the unit", async () => {
  const history = [[0, runs("m1", { undone: { hash: "", reason: "it crashed" } })]] as const;
  assert.is((await play(history, ["a.service"])).end, "undone");
  assert.is((await play(history)).end, "runs on m1");
});

test("the units that come after a failed one are not waited for", async () => {
  const after = (name: string, other: string) =>
    on("m1", "inactive", "dead", {
      name,
      current: "loaded",
      startsAfter: other,
      pending: `after ${other}, which is failed on m1`,
    });

  const units = [
    after("c.service", "b.service"),
    after("b.service", "a.service"),
    on("m1", "failed", "failed"),
  ];

  const clock = createVirtualClock();
  const client = {
    units: ({ waitSeconds }: { waitSeconds: number }) =>
      new Promise((resolve) => clock.after(waitSeconds * 1000, () => resolve({ revision: 1, units }))),
  };

  const wait = {
    names: units.map(({ name }) => name),
    goal: "launched",
    timeoutMs: 60_000,
    isPatient: false,
  } as const;

  const waiting = waitForUnits({ client, clock } as unknown as Session, wait).then((failures) => ({
    message: failureError(failures, 60_000).message,
    atMs: clock.now(),
  }));

  await clock.advance(70_000);
  const { message, atMs } = await waiting;
  assert.match(message, /a.service failed.*b.service cannot start: after a.service.*c.service cannot start/s);
  assert.ok(atMs < 10_000);
});

test("a start that a release would not survive draws a note", async () => {
  const noteAfter = async (healthyAtMs: number, more = {}, goal = undefined): Promise<string> => {
    const { write } = process.stderr;
    let printed = "";
    process.stderr.write = (text) => Boolean((printed += text));

    await play(
      [
        [0, runs("m1", { health: { status: "starting" } })],
        [13_000, runs("m1", { health: { status: "unhealthy", isStarting: true, ...more } })],
        [healthyAtMs, runs("m1", { health: { status: "healthy" } })],
        [55_000, on("m1", "inactive", "dead", { current: "loaded" })],
      ],
      [],
      goal,
    ).finally(() => (process.stderr.write = write));

    return printed;
  };

  assert.match(await noteAfter(50_000), /^Note: a.service needed 50 s .*HealthStartPeriod=.*\n$/);
  assert.is(await noteAfter(20_000), "");
  assert.is(await noteAfter(50_000, { code: "slow-start" }), "");
  assert.is(await noteAfter(50_000, {}, "stopped"), "");
});

test.run();
