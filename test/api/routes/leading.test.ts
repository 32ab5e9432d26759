import { test } from "uvu";
import * as assert from "uvu/assert";
import { confirmed, type Leading } from "../../../src/api/routes/leading.ts";

test("reads that one turn of the event loop brings ask Raft together, later ones again", async () => {
  const rounds: number[] = [];
  let waiting = 0;

  // As the driver of Raft has it: whoever asks before its turn begins takes part in the same round.
  const confirmLeadership = async () => {
    if (waiting++ > 0) return;

    queueMicrotask(() => {
      rounds.push(waiting);
      waiting = 0;
    });
  };

  const leading = { consensus: { confirmLeadership } } as unknown as Leading;

  // Each in a callback of its own, as from a socket of its own.
  const read = () => new Promise((resolve) => setImmediate(() => resolve(confirmed(leading))));
  await Promise.all([read(), read(), read()]);
  await Promise.all([read(), read()]);
  assert.equal(rounds, [3, 2]);
});

test.run();
