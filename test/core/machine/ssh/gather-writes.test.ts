import { Writable } from "node:stream";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { gatherWrites } from "../../../../src/core/machine/ssh/ssh.ts";

function recording() {
  const calls: string[] = [];
  const stream = new Writable({
    write: (chunk: Buffer, _encoding, done) => {
      calls.push(chunk.toString());
      done();
    },
    writev: (chunks, done) => {
      calls.push(chunks.map(({ chunk }) => chunk.toString()).join("+"));
      done();
    },
  });

  return { calls, stream: gatherWrites(stream) };
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

test("what one turn writes leaves together, also what promises write behind it", async () => {
  const { calls, stream } = recording();
  stream.write("a");
  stream.write("b");
  queueMicrotask(() => stream.write("c"));
  assert.equal(calls, []);

  await turn();
  assert.is(calls.join("+"), "a+b+c");
  assert.ok(calls.length < 3, calls.join(" | "));
});

test("what is alone does not wait", async () => {
  const { calls, stream } = recording();
  stream.write("a");
  await turn();
  stream.write("b");
  await turn();
  assert.equal(calls, ["a", "b"]);
});

test("nothing is lost when the stream ends", async () => {
  const { calls, stream } = recording();
  stream.write("a");
  stream.end("b");
  await new Promise((resolve) => stream.on("finish", resolve));
  assert.is(calls.join("+"), "a+b");
});

test.run();
