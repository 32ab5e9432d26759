import { test } from "uvu";
import * as assert from "uvu/assert";
import { worded } from "../../../../src/core/cluster/events.ts";
import { placementNumberOf } from "../../../../src/core/cluster/placement-history.ts";
import { loadState, saveState } from "../../../../src/core/cluster/state.ts";
import type { DataOrigin } from "../../../../src/features/datasets/state/dataset.ts";
import { testCluster } from "../../../core/cluster/state.ts";

const [unit, by] = ["app.service", "app-backup.service"];

function scene(format = 4) {
  const cluster = testCluster("m1", "m2");
  const { state } = cluster;
  state.format = format;
  cluster.submit({ [unit]: "", [by]: "" }, "launched");

  const placement = () => state.placements.get(unit);
  const stay = () => placementNumberOf(placement() ?? { generation: 0 });

  const held = (machine: string) => ({
    ...{ machine, bootId: `boot-of-${machine}` },
    units: [{ unit, generation: placement()?.generation ?? 0 }],
  });

  const place = (machine: string, at: number) => {
    const units = [{ unit, exclusive: true, resources: [] }];
    cluster.do(
      { kind: "place", machine, bootId: `boot-of-${machine}`, units, reason: "test" },
      undefined,
      at,
    );
  };

  return {
    ...{ ...cluster, place, placement, stay },
    again: () =>
      cluster.do({ kind: "renew-generation", held: held(placement()?.machine ?? ""), reason: "test" }),
    leave: (machine: string, at: number) =>
      cluster.do(
        {
          kind: "release",
          held: held(machine),
          proof: { kind: "stopped", machine, bootId: `boot-of-${machine}` },
        },
        undefined,
        at,
      ),
    run: (machine: string, origin: DataOrigin, isMarked = true) =>
      cluster.do({ kind: "newest-data", unit, machine, stay: stay(), origin, isMarked }),
    told: () =>
      state.events
        .map(worded)
        .filter(({ kind }) => kind.startsWith("data"))
        .map(({ message }) => message),
  };
}

test("a placement is the same through every start in one place, and newer in the next", () => {
  const { place, again, stay, leave } = scene();
  place("m1", 0);

  const first = stay();
  again();
  again();
  assert.is(stay(), first);

  leave("m1", 0);
  place("m2", 0);
  assert.ok(stay() > first);
});

test("an entry of a format without stays records none", () => {
  const { place, again, placement } = scene(3);
  place("m1", 0);
  again();
  assert.not.ok("stay" in (placement() ?? {}));
});

test("what a restored snapshot lacks is told: from its start until the unit was seen last", () => {
  const { place, run, leave, told, state, ...cluster } = scene();
  place("m1", 1_000);
  run("m1", "kept");
  cluster.do({ kind: "saved", unit, by, machine: "m1", startedAt: 5_000 });
  leave("m1", 8_200);
  place("m2", 9_000);
  run("m2", "restored");

  assert.equal(told(), [
    "app.service started on machine m2 from its latest snapshot, which lacks the last 3.2 s of writes",
  ]);
  assert.is(state.stays.get(unit)?.at(-1)?.missingMs, 3_200);
  assert.is(state.newestData.get(unit)?.machine, "m2");
});

test("old data do not become the newest, and that is told once", () => {
  const { place, run, leave, told, state } = scene();
  place("m1", 0);
  run("m1", "kept");

  const newest = state.newestData.get(unit);
  leave("m1", 0);
  place("m2", 0);
  run("m2", "stale");
  run("m2", "stale");

  assert.equal(told(), [
    "app.service started on machine m2 with old data: its latest data is on machine m1 (192.0.2.49)",
  ]);
  assert.is(state.newestData.get(unit)?.stay, newest?.stay);
});

test("a decision about an earlier placement is refused; a destroyed unit is forgotten; a snapshot keeps the rest", () => {
  const { place, run, leave, stay, state, ...cluster } = scene();
  place("m1", 0);

  const old = stay();
  run("m1", "kept");
  assert.equal(loadState(saveState(state)).newestData, state.newestData);

  leave("m1", 0);
  place("m1", 0);

  const late = cluster.do({
    ...{ kind: "newest-data", unit, machine: "m1", stay: old, origin: "kept", isMarked: true },
  });
  assert.is(late.ok, false);

  cluster.do({ kind: "destroy", names: [unit], wereGlobal: [] });
  assert.is(state.newestData.size, 0);
});

test.run();
