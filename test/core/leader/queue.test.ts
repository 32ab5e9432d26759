import { test } from "uvu";
import * as assert from "uvu/assert";
import { createQueue, type Verdict } from "../../../src/core/leader/queue.ts";
import { silentLog } from "../../../src/util/log.ts";
import { createVirtualClock } from "../../tools/sim/clock.ts";

/** A queue whose decisions come from `verdicts`, and whose tasks end when the test says so. */
function situation() {
  const clock = createVirtualClock();
  const verdicts: Verdict<string>[] = [];
  const done: string[] = [];
  const ends: ((error?: Error) => void)[] = [];
  let decisions = 0;

  const queue = createQueue<string>(
    { clock, log: silentLog },
    {
      decide: () => {
        decisions++;
        return verdicts.shift() ?? {};
      },
      perform: (_, task) => {
        done.push(task);
        return new Promise((resolve, reject) => ends.push((error) => (error ? reject(error) : resolve())));
      },
    },
  );

  const end = async (error?: Error) => {
    ends.shift()?.(error);
    await new Promise(setImmediate);
  };

  return { clock, verdicts, done, queue, end, decisions: () => decisions };
}

test("one task at a time for each key, and a new decision after each", async () => {
  const { verdicts, done, queue, end } = situation();
  verdicts.push({ task: "first" }, { task: "second" });
  queue.look(["a"]);
  queue.look(["a", "a"]);
  assert.equal(done, ["first"]);

  await end();
  assert.equal(done, ["first", "second"]);

  await end();
  verdicts.push({ task: "of a" }, { task: "of b" });
  queue.look(["a", "b"]);
  assert.equal(done.slice(2), ["of a", "of b"]);
});

test("a timer only has the decision made again, and a change comes before it", async () => {
  const { clock, verdicts, done, queue, decisions } = situation();
  verdicts.push({ againMs: 1_000 }, { againMs: 1_000 }, {});
  queue.look(["a"]);
  await clock.advance(500);
  queue.look(["a"]);
  await clock.advance(1_400);
  assert.is(decisions(), 2);

  await clock.advance(10_000);
  assert.is(decisions(), 3);
  assert.equal(done, []);
});

test("what could not be done rests, ever longer, whatever changes meanwhile, and says why", async () => {
  const { clock, verdicts, done, queue, end } = situation();
  verdicts.push({ task: "1" }, { task: "2" }, { task: "3" });
  queue.look(["a"]);
  await end(new Error("no machine takes it"));
  assert.is(queue.problem("a"), "no machine takes it");

  queue.look(["a"]);
  await clock.advance(499);
  assert.equal(done, ["1"]);

  await clock.advance(500);
  assert.equal(done, ["1", "2"]);

  await end(new Error("no machine takes it"));
  await clock.advance(1_499);
  assert.equal(done, ["1", "2"]);

  await clock.advance(1_500);
  await end();
  assert.equal(done, ["1", "2", "3"]);
  assert.is(queue.problem("a"), undefined);
});

test("a task that has to be wanted for a while is done once, and anew after a break", async () => {
  const { clock, verdicts, done, queue, end } = situation();
  const refused = { task: "tell", stableForMs: 1_000 };
  verdicts.push(...Array.from({ length: 5 }, () => refused), {}, refused, refused);
  queue.look(["a"]);
  await clock.advance(900);
  queue.look(["a"]);
  assert.equal(done, []);

  await clock.advance(1_000);
  assert.equal(done, ["tell"]);

  await end();
  queue.look(["a"]);
  await clock.advance(5_000);
  assert.equal(done, ["tell"]);

  queue.look(["a"]);
  queue.look(["a"]);
  await clock.advance(6_000);
  assert.equal(done, ["tell", "tell"]);
});

test("a decision that throws harms nobody who tells of a change, and nothing is done after the end", async () => {
  const clock = createVirtualClock();
  const done: string[] = [];
  let isSound = false;

  const queue = createQueue<string>(
    { clock, log: silentLog },
    {
      decide: (key) => {
        if (!isSound) throw new Error("cannot be judged");
        return { task: key };
      },
      perform: async (key) => void done.push(key),
    },
  );

  queue.look(["a"]);
  assert.is(queue.problem("a"), "cannot be judged");

  isSound = true;
  queue.end();
  await clock.advance(60_000);
  queue.look(["a"]);
  assert.equal(done, []);
});

test.run();
