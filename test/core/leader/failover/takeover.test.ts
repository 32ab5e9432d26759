import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { decideTakeover } from "../../../../src/core/leader/decisions/machine-loss.ts";
import type { MachineController } from "../../../../src/core/leader/machines/controller.ts";
import { createQueue } from "../../../../src/core/leader/queue.ts";
import { takeOverLostMachines } from "../../../../src/core/leader/takeovers.ts";
import { testCluster } from "../../cluster/state.ts";
import { testContext } from "../test-context.ts";

const service = "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nExclusive=yes\n";

/** Machine m1 holds x.service; `seen` is what this leader sees of it. */
function situation(confirm = async () => {}, suspectedSinceMs = (): number | undefined => undefined) {
  const cluster = testCluster("m1", "m2");
  cluster.submit({ "x.service": service }, "launched");

  const plain = testContext(cluster, { confirm });
  const context = { ...plain, situation: () => ({ ...plain.situation(), suspectedSinceMs }) };
  const unit = { unit: "x.service", exclusive: true, resources: [] };

  const place = () =>
    context.propose({ kind: "place", machine: "m1", bootId: "boot-of-m1", units: [unit], reason: "test" });

  const sent = { untilMs: undefined as number | undefined };
  const seen = {
    phase: "ready",
    keptSinceMs: 0,
    toleratedUntilMs: 0,
    obeysSinceMs: undefined as number | undefined,
    lease: { sentUntilMs: () => sent.untilMs },
  };

  context.controllers.set("m1", seen as unknown as MachineController);
  const queue = createQueue(context, takeOverLostMachines(context));

  const lose = () => {
    seen.phase = "away";
    queue.look(["m1"]);
  };

  const up = (bootId = "boot-of-m1") => context.propose({ kind: "machine-up", machine: "m1", bootId });
  const suspect = () => context.propose({ kind: "suspect", machine: "m1", reason: "silence" });
  const isFree = () => !cluster.state.placements.has("x.service");
  return { cluster, context, place, seen, sent, queue, lose, up, suspect, isFree };
}

test("units are freed by the bound and not before", async () => {
  const { context, place, sent, lose, isFree } = situation();
  await place();
  sent.untilMs = 4000;
  lose();
  await context.clock.advance(5900);
  assert.is(isFree(), false);

  await context.clock.advance(6200);
  assert.is(isFree(), true);
});

test("a machine that was up and renewed while leadership was being confirmed is not lost", async () => {
  let go = () => {};
  const confirmed = new Promise<void>((resolve) => {
    go = resolve;
  });

  const { context, place, sent, lose, up, suspect, isFree } = situation(() => confirmed);
  await place();
  sent.untilMs = 4000;
  lose();
  await context.clock.advance(7000); // The bound is over, and the confirmation takes long.
  await up();
  sent.untilMs = 10_000;
  await suspect();
  go();
  await context.clock.advance(7100);
  assert.is(isFree(), false);

  await context.clock.advance(13_000);
  assert.is(isFree(), true);
});

test("a machine that came back rebooted and went again before its units were released gives them up", async () => {
  const { context, place, lose, up, isFree } = situation();
  await place();
  await up("another boot");
  lose();
  await context.clock.advance(10_000);
  assert.is(isFree(), true);
});

test("the bound of a machine that was enrolled anew is that of whoever keeps it now", async () => {
  const { context, place, sent, lose, suspect, up, isFree } = situation();
  await suspect();
  lose(); // Armed; nothing is placed there, and it is removed at once.
  await context.propose({ kind: "remove-machine", machine: "m1" });
  await context.propose({ kind: "forget-machine", machine: "m1" });

  const { state } = context.view;
  const { m2 } = Object.fromEntries(state.machines);
  await context.propose({ kind: "enrol", machine: { ...m2!, id: "m1", address: "192.0.2.1" } });
  await up();
  await place();
  sent.untilMs = 8000;
  lose();
  await context.clock.advance(9500);
  assert.is(isFree(), false);

  await context.clock.advance(11_000);
  assert.is(isFree(), true);
});

test("a planned pause is counted from the election, unless something longer was sent", async () => {
  const { context, place, lose, up, isFree } = situation();
  await place();
  await context.propose({ kind: "pause", termMs: 60_000 });
  await up();
  lose();
  await context.clock.advance(61_000);
  assert.is(isFree(), false);

  await context.clock.advance(62_500);
  assert.is(isFree(), true);
});

test("what another cluster may have granted is counted from the suspicion, however long ago the election was", async () => {
  let suspectedMs: number | undefined;
  const { context, place, lose, isFree } = situation(undefined, () => suspectedMs);
  await context.propose({ kind: "adopt-machine", machine: "m1", from: "other" });
  await place();
  await context.clock.advance(3_600_000);
  suspectedMs = context.clock.now();
  lose();
  await context.clock.advance(suspectedMs + 899_000);
  assert.is(isFree(), false);

  await context.clock.advance(suspectedMs + 906_000);
  assert.is(isFree(), true);
});

test("a machine that is away is suspected at once, but not for an interruption or while it is made ready", () => {
  const { context, seen } = situation();
  const decide = () => decideTakeover(context.situation(), "m1");
  const suspect = (reason: string) => ({ task: { do: "suspect", reason } });
  assert.equal(decide(), {});

  Object.assign(seen, { phase: "away", problem: "connection lost" });
  assert.equal(decide(), suspect("connection lost"));

  seen.toleratedUntilMs = 2_000;
  assert.equal(decide(), { againMs: 2_000 });

  seen.obeysSinceMs = 0;
  assert.equal(decide(), {});
});

test("a new leader gives a machine five sixths of the TTL to obey, and 8 s to become ready", async () => {
  const { context, seen } = situation();
  const decide = () => decideTakeover(context.situation(), "m1");
  seen.phase = "connecting";
  assert.equal(decide(), { againMs: 2_000 });

  await context.clock.advance(2_000);
  assert.equal(decide(), { task: { do: "suspect", reason: "the leader has not been able to connect" } });

  seen.obeysSinceMs = 1_500;
  assert.equal(decide(), { againMs: 7_500 });
});

test("whatever was sent, and whenever it was suspected: nothing is free within lease, jitter and stop", async () => {
  const { context, place, seen, sent, suspect } = situation(undefined, () => suspectedMs);
  let suspectedMs = 0;
  await place();
  await suspect();
  seen.phase = "away";

  const { jitterMs, stopBoundMs, ttlMs } = context.view.state.lease;
  const ms = fc.nat(20_000);

  const isEarly = (nowMs: number, electedMs: number, sentMs: number | undefined) => {
    sent.untilMs = sentMs;
    const { task } = decideTakeover({ ...context.situation(), nowMs, electedMs }, "m1");
    const endsMs = Math.max(sentMs ?? 0, Math.min(suspectedMs, electedMs) + ttlMs);
    return task !== undefined && nowMs < endsMs + jitterMs + stopBoundMs;
  };

  const property = fc.property(
    ms,
    ms,
    ms,
    fc.option(ms, { nil: undefined }),
    (nowMs, electedMs, atMs, sentMs) => {
      suspectedMs = atMs;
      assert.not(isEarly(nowMs, electedMs, sentMs));
    },
  );

  await fc.assert(property, { seed: 7, numRuns: 2_000 });
});

test("a new leader first tries to reach a machine that was suspect for long", async () => {
  const { context, place, seen, suspect } = situation(undefined, () => -60_000);
  const decide = () => decideTakeover(context.situation(), "m1");
  await place();
  await suspect();
  seen.phase = "connecting";
  assert.equal(decide(), { againMs: 2_000 });

  seen.obeysSinceMs = 0;
  assert.equal(decide(), { againMs: 8_000 });

  seen.phase = "away";
  assert.is(decide().task?.do, "take-over");
});

test("a stalled leader lets a machine answer, but repeated stalls postpone its failover only for a minute", async () => {
  const { context, place, seen, sent, suspect } = situation();

  const decide = (fromMs: number, untilMs: number, nowMs = untilMs) =>
    decideTakeover({ ...context.situation(), nowMs, stall: { fromMs, untilMs } }, "m1");

  await place();

  Object.assign(seen, { phase: "connecting", obeysSinceMs: 0 });
  assert.equal(decide(100, 18_000), { againMs: 2_000 });
  assert.is(decide(100, 18_000, 20_000).task?.do, "suspect");

  await suspect();
  seen.phase = "away";
  sent.untilMs = 4_000;
  assert.equal(decide(100, 600_000), { againMs: 2_000 });
  assert.is(decide(100, 600_000, 602_000).task?.do, "take-over");
  assert.is(decide(100, 1_100, 6_200).task?.do, "take-over", "an early stall delays nothing");
  assert.is(decide(70_000, 71_000).task?.do, "take-over");
});

test.run();
