import { test } from "uvu";
import * as assert from "uvu/assert";
import { subjectsOf } from "../../src/daemon/monitor/subjects.ts";

const on = (machine, leftAt) => ({ machine, left: leftAt ? { at: leftAt } : null });

const stays = new Map(
  Object.entries({
    pinned: [on("m1", 20)],
    drained: [on("m1", 20), on("m2")],
    mirrored: [on("m2")],
    dependent: [on("m2")],
    former: [on("m1", 5), on("m2")],
    unrelated: [on("m2")],
  }),
);

const syncVolumes = new Map([["data", { unit: "mirrored", primary: on("m2"), secondary: on("m1") }]]);
const details = { dependent: { startsAfter: "pinned" } };
const units = [...stays.keys()].map((name) => ({ name, type: "service", observed: [], ...details[name] }));

for (const isRebooting of [true, false]) {
  test(`a reboot explains only the outages of units that use the machine (under way: ${isRebooting})`, () => {
    const events = [{ kind: "reboot-turn", machine: "m1", at: 10 }];
    if (!isRebooting) events.push({ kind: "reboot-over", machine: "m1", at: 30 });

    const { isExpected } = subjectsOf(
      { units, machines: [{ id: "m1", isRebooting }, { id: "m2" }] },
      { state: { events, stays, syncVolumes, newestData: new Map() }, catalog: { group: (name) => [name] } },
      40,
    );

    for (const kind of ["primary-missing", "writes-blocked", "unit-waiting"]) {
      assert.equal(
        [...stays.keys()].filter((unit) => isExpected({ kind, unit })),
        ["pinned", "drained", "mirrored", "dependent"],
      );
    }
  });
}

test("the failure of a service that the user has stopped needs no notification", () => {
  const isNotified = (own, ...others) => {
    const units = [{ name: "a", type: "service", desired: "loaded", ...own }, ...others];
    const catalog = { group: () => units.map(({ name }) => name) };
    const view = { state: { events: [], newestData: new Map() }, catalog };
    return Boolean(subjectsOf({ units, machines: [] }, view, 0).classify({ kind: "unit-failed", unit: "a" }));
  };

  const socket = { name: "a.socket", type: "socket", desired: "launched" };
  assert.not(isNotified({}));
  assert.not(isNotified({ compose: { project: "p" } }, { name: "p", type: "service", desired: "launched" }));
  assert.ok(isNotified({ desired: "launched" }));
  assert.ok(isNotified({ runsOnce: true }));
  assert.ok(isNotified({}, socket));
});

test.run();
