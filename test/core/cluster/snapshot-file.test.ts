import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  decodeBackup,
  encodeBackup,
  verifyBackup,
  withChecksum,
} from "../../../src/core/cluster/snapshot-file.ts";
import { FlotillaError } from "../../../src/util/error.ts";
import { testCluster } from "./state.ts";

const cluster = testCluster("a", "b");
cluster.submit({ "x.service": "[Service]\nExecStart=/bin/sleep 1\n" }, "launched");
const backup = { state: cluster.state, index: 12, term: 3, savedAt: 1_700_000_000_000, version: "0.1.0" };
const text = encodeBackup(backup);

const codeOf = (damaged: string): string => {
  try {
    decodeBackup(damaged, "f");
    return "read";
  } catch (error) {
    return error instanceof FlotillaError ? error.code : `${error}`;
  }
};

test("what was saved is read again", () => assert.equal(decodeBackup(text, "f"), backup));

test("a file that is cut short or changed anywhere is refused, never misread", async () => {
  const codes = ["snapshot-damaged", "snapshot-invalid", "snapshot-format"];
  await fc.assert(
    fc.property(fc.nat(text.length - 1), fc.constantFrom("", "0", "x", "\n"), (at, put) => {
      const damaged = text.slice(0, at) + put + text.slice(at + 1);
      fc.pre(damaged !== text);
      assert.ok(codes.includes(codeOf(damaged)), codeOf(damaged));
      assert.ok(codes.includes(codeOf(text.slice(0, at))));
    }),
  );
});

test("another format names the version that reads it", () => {
  assert.is(codeOf(text.replace('"format":1', '"format":2')), "snapshot-format");
  assert.is(codeOf("hello"), "snapshot-invalid");
});

test("a snapshot of a future format is saved whole, but not read", () => {
  const future = { ...backup, state: { ...backup.state, format: 99, unknown: [1] } };
  const saved = verifyBackup(encodeBackup(future), "f");
  assert.equal([saved.text, saved.format, saved.units.length], [encodeBackup(future), 99, 1]);
  assert.throws(() => decodeBackup(saved.text, "f"), /this version supports formats up to/);
});

test("a stored snapshot that has its format and events in `actual` opens whole", () => {
  const [head, state] = text.split("\n");
  const { format, events, ...rest } = JSON.parse(state);
  const wrapped = JSON.stringify({ ...rest, format: 3, events: false, actual: { format, events } });
  assert.equal(decodeBackup(withChecksum(head, wrapped), "f"), backup);
});

test("a long first line is not parsed", () => {
  const [head, state] = text.split("\n");
  const padded = (length: number) => codeOf(withChecksum(head.padEnd(length), state));
  assert.equal([padded(4_096), padded(4_097)], ["read", "snapshot-invalid"]);
});

test.run();
