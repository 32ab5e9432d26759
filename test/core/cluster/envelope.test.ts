import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { apply, coreCommands, readEnvelope } from "../../../src/core/cluster/apply.ts";
import type { Command } from "../../../src/core/cluster/command.ts";
import { emptyState, loadState, saveState } from "../../../src/core/cluster/state.ts";
import { floorFormat, formats } from "../../../src/core/format.ts";
import { defaultLease } from "../../../src/core/lease/bound.ts";
import { FlotillaError } from "../../../src/util/error.ts";

function refusalOf(work: () => unknown): FlotillaError {
  try {
    work();
  } catch (error) {
    if (error instanceof FlotillaError) return error;
  }

  throw new Error("it was not refused");
}

test("an entry may have no number, and a snapshot needs a released format", () => {
  const entry = { epoch: 1, at: 0, command: { kind: "remove-machine", machine: "m1" } };
  assert.equal(readEnvelope(JSON.stringify(entry)), entry);

  const { message } = refusalOf(() => loadState(saveState({ ...emptyState(defaultLease), format: 2 })));
  assert.match(message, /the snapshot has storage format 2, but this flotillad supports formats 3 to/);
});

test("what a newer version wrote is refused, and what nobody knows", () => {
  const entry = (format: number, kind: string) =>
    JSON.stringify({ format, epoch: 1, at: 0, command: { kind } });

  const newer = formats.max + 1;
  assert.is(refusalOf(() => readEnvelope(entry(newer, "sing"))).code, "format-unknown");

  const unknown = readEnvelope(entry(formats.max, "sing"));
  const applied = () => apply(emptyState(defaultLease), { index: 1, term: 1 }, unknown);
  assert.is(refusalOf(applied).code, "entry-unknown");

  const state = saveState({ ...emptyState(defaultLease), format: newer });
  assert.is(refusalOf(() => loadState(state)).code, "format-unknown");
});

test("a command of a format that is not in force is refused by all alike; the format only grows", () => {
  const state = { ...emptyState(defaultLease), cluster: "c", format: floorFormat };

  const order = (command: Command) =>
    apply(state, { index: 1, term: 1 }, { epoch: 1, at: 0, command }).answer;

  const handOver: Command = { kind: "hand-over", to: "m1", gains: [] };
  Object.assign(coreCommands["hand-over"], { format: formats.max });

  try {
    assert.is(order(handOver).code, "format-too-low");
    for (const to of [formats.max, floorFormat]) assert.ok(order({ kind: "raise-format", to }).ok);
    assert.is(state.format, formats.max);
    assert.ok(order(handOver).ok);
  } finally {
    delete coreCommands["hand-over"].format;
  }
});

test.run();
