import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewEvent } from "../../src/api/views/event.ts";
import { apply } from "../../src/core/cluster/apply.ts";
import { coreWording, worded } from "../../src/core/cluster/events.ts";
import {
  failureOfMove,
  reasonForRevert,
  whyMoveCancelled,
} from "../../src/core/cluster/placement-history.ts";
import { restoreState } from "../../src/core/cluster/restore.ts";
import { emptyState, loadState, saveState } from "../../src/core/cluster/state.ts";
import { hooksOf } from "../../src/core/feature.ts";
import { formats } from "../../src/core/format.ts";
import { defaultLease } from "../../src/core/lease/bound.ts";
import { eventLog } from "./event-log.ts";
import { type Release, release050, releasesWith } from "./release.ts";

/** Applies the log, whose second entry enables `format`. Returns the state as a snapshot gives it back. */
function replay(format: number) {
  const state = { ...emptyState(defaultLease), format: format - 1 };
  let index = 0;
  for (const command of eventLog(state)) {
    apply(state, { index: ++index, term: 1 }, { epoch: 1, at: index * 1000, command });
  }

  return loadState(saveState(state));
}

const recorded = (release: Release, format: number) =>
  release.text(`events-format-${format}.jsonl`).trim().split("\n");

for (const format of [7, 10, 11, 12, 13, 14, 15, 16, 17]) {
  for (const release of releasesWith(`events-format-${format}.jsonl`)) {
    test(`under format ${format}, the log stores the same events as ${release.version}`, () => {
      assert.equal(
        replay(format).events.map((event) => JSON.stringify(event)),
        recorded(release, format),
      );
    });
  }
}

test("the log causes every kind of event", () => {
  const wording = Object.assign({}, coreWording, ...hooksOf("state").map((hooks) => hooks.wording));
  assert.equal(
    [...new Set(replay(formats.max).events.map(({ kind }) => kind))].sort(),
    Object.keys(wording).sort(),
  );
});

test("format 11 stores no sentence and no secret in a new event, and keeps the earlier ones", () => {
  const [earlier, ...events] = replay(11).events;
  assert.equal(earlier, { index: 1, at: 1000, kind: "founded", message: "cluster c created" });

  // The commands of these two carry the whole text.
  const isQuoted = ({ kind }) => kind === "fence-ended" || kind === "data-waiting";
  for (const event of events) {
    const stored = JSON.stringify(event);
    assert.not.ok("message" in event, stored);
    assert.is(stored.includes(worded(event).message), isQuoted(event), stored);
    assert.not.match(stored, "SECRET");
  }
});

test(`under format 11, the API shows the fields and sentences of ${release050.version}`, () => {
  const state = replay(11);
  const laterFields = {
    reason: undefined,
    proof: undefined,
    proven: undefined,
    isStop: undefined,
    isFailover: undefined,
  };
  assert.equal(
    state.events.map((event) => JSON.stringify({ ...viewEvent(state, event, undefined), ...laterFields })),
    recorded(release050, 10).map((line) => line.replace("storage format 10", "storage format 11")),
  );
});

test("a restore adds an event with fields", () => {
  const event = restoreState(replay(10), "new", { savedAt: 0, at: 0 }).events.at(-1);
  assert.equal(event, { index: 1, at: 0, kind: "restored", step: "begun", from: "c", waiting: 1 });
  assert.is(worded(event).message, "restored from a snapshot of cluster c; machines waiting for adoption: 1");
});

test("the outcome of a move is read from stored events and from those of the API alike", () => {
  const about = { index: 1, at: 0, unit: "a.service", machine: "b" };
  const back = { ...about, kind: "moving", to: "a", reason: reasonForRevert("a.service", "exit: 1") };
  const stays = { ...about, kind: "stays", reason: "it does not stop" };

  for (const form of [(event) => event, worded]) {
    assert.equal(failureOfMove([form(back)], ["a.service"]), { unit: "a.service", why: "exit: 1" });
    assert.is(whyMoveCancelled([back, stays].map(form), ["a.service"]), "it does not stop");
  }
});

test.run();
