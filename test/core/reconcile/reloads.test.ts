import { test } from "uvu";
import * as assert from "uvu/assert";
import { createReloads } from "../../../src/core/reconcile/reloads.ts";
import { sleep } from "../../../src/util/clock.ts";
import { createVirtualClock } from "../../tools/sim/clock.ts";

/** Pushes units whose writes take these times. Returns what systemd was asked, and the most units that continued in one turn. */
async function push(writesMs: readonly number[], intervalMs = 0) {
  const clock = createVirtualClock();
  const asked: string[] = [];
  let reloadedAtMs = -1;

  const reloads = createReloads(clock, async () => {
    asked.push("reload");
    reloadedAtMs = clock.now();
  });

  const turns = new Map<number, number>();
  const all = writesMs.map(async (ms, index) => {
    if (intervalMs > 0) await sleep(clock, index * intervalMs);

    let isAsked = false;
    await reloads.around(
      () => sleep(clock, ms),
      async () => {
        asked.push("show");
        return (isAsked = true);
      },
    );

    assert.ok(isAsked || reloadedAtMs >= index * intervalMs + ms, "systemd has loaded the unit");
    turns.set(clock.events(), (turns.get(clock.events()) ?? 0) + 1);
  });

  await Promise.all([...all, clock.advance(100_000)]);
  return { asked, mostInOneTurn: Math.max(...turns.values()) };
}

const staggered = (count: number) => Array.from({ length: count }, (_, n) => 5 * n);

test("a few new units need no reload", async () => {
  assert.equal((await push(staggered(3))).asked, ["show", "show", "show"]);
});

test("300 units share one reload, and continue in batches", async () => {
  assert.equal(await push(staggered(300)), { asked: ["reload"], mostInOneTurn: 25 });
});

test("units that arrive one after another share a reload too, unless there are pauses", async () => {
  const writesMs = Array(300).fill(1);
  assert.equal((await push(writesMs, 5)).asked, [...Array(25).fill("show"), "reload"]);
  assert.equal((await push(writesMs, 200)).asked, Array(300).fill("show"));
});

test("a write that hangs does not block the reload of the others", async () => {
  assert.equal((await push([...staggered(100), 60_000])).asked, ["reload", "show"]);
});

test.run();
