import "../../../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewBackup } from "../../../../src/api/views/unit.ts";
import { placementNumberOf } from "../../../../src/core/cluster/placement-history.ts";
import { loadState, saveState } from "../../../../src/core/cluster/state.ts";
import { wantedOn } from "../../../../src/core/reconcile/wanted.ts";
import { schedule } from "../../../../src/core/schedule/schedule.ts";
import { createView } from "../../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { chooseStandby, decideFirstRun } from "../../../../src/features/datasets/decisions/replication.ts";
import { testCluster } from "../../../core/cluster/state.ts";

const [unit, by, restore] = ["app.service", "save.service", "restore.service"];
const follows = `Exclusive=yes\n[X-Fleet]\nMachineOf=${unit}\n`;

const units = {
  [unit]: `[Unit]\nRequires=${restore}\n[Service]\nExecStart=/bin/app\n[X-Flotilla]\nExclusive=yes\n`,
  [by]: `[Service]\nType=oneshot\nEnvironment=BACKUP_COPY=\nExecStart=/bin/save\n[X-Flotilla]\nBackup=${unit}\n${follows}`,
  [restore]: `[Service]\nExecStart=/bin/restore\n[X-Flotilla]\nRestore=${unit}\n${follows}`,
};

/** A service that runs on m1 with its newest data. */
function scene() {
  const cluster = testCluster("m1", "m2", "m3");
  const { state } = cluster;
  cluster.submit(units, "launched");

  const held = (machine: string) => ({
    ...{ machine, bootId: `boot-of-${machine}` },
    units: Object.keys(units).map((one) => ({
      unit: one,
      generation: state.placements.get(one)?.generation ?? 0,
    })),
  });

  const view = () => createView(state, parseUnit);

  const choose = (at = 0) => {
    const choice = chooseStandby(view(), unit);
    if (choice) assert.ok(cluster.do(choice, undefined, at).ok);
    return choice?.machine;
  };

  const place = (machine: string) =>
    cluster.do({
      ...{ kind: "place", machine, bootId: `boot-of-${machine}`, reason: "test" },
      units: Object.keys(units).map((one) => ({ unit: one, exclusive: true, resources: [] })),
    });

  const run = (origin: "kept" | "restored") => {
    const placement = state.placements.get(unit);
    assert.ok(placement);

    const { machine } = placement;
    cluster.do({
      kind: "newest-data",
      unit,
      machine,
      stay: placementNumberOf(placement),
      origin,
      isMarked: true,
    });
  };

  const lose = (machine: string) => {
    cluster.do({ kind: "suspect", machine, reason: "test" });
    const seen = { machine, bootId: `boot-of-${machine}` };
    const proof = { kind: "lease-bound", ...seen, since: "renewal", waitedMs: 1 } as const;
    const isHome = state.placements.get(unit)?.machine === machine;
    const lost = isHome ? held(machine) : { ...held(machine), units: [] };
    assert.ok(cluster.do({ kind: "lose", held: lost, proof }).ok);
  };

  place("m1");
  run("kept");

  const toldOn = (machine: string, name: string) => {
    const wanted = wantedOn(view(), machine, name);
    const lines = wanted.kind === "absent" ? "" : wanted.dropIn;
    return [...lines.matchAll(/^Environment="(BACKUP_(?!CLUSTER)\w+=[^"]*)"$/gm)].map(([, pair]) => pair);
  };

  return { ...cluster, view, choose, place, run, lose, toldOn, copy: () => state.newestData.get(unit)?.copy };
}

test("another machine keeps the copies, and is preferred when the service's own is lost", () => {
  const { choose, lose, view, state, ...cluster } = scene();
  assert.is(choose(), "m2");
  assert.is(choose(), undefined, "it is chosen once");
  assert.equal(loadState(saveState(state)).newestData, state.newestData);

  // By its load and its id it would be the last.
  const { stay } = state.newestData.get(unit) ?? { stay: 0 };
  cluster.do({ kind: "copy-place", unit, stay, machine: "m3" });
  lose("m1");

  const choice = schedule(view(), unit);
  assert.is(choice.kind === "place" && choice.decision.machine, "m3");
});

test("a failure to reach the former standby is not reported of the new one", () => {
  const { choose, lose, view, ...cluster } = scene();
  const former = choose() ?? "";
  assert.ok(cluster.do({ kind: "backup-failed", unit, by, startedAt: 1 }).ok);
  assert.ok(viewBackup(view(), unit).backup?.failingSince);

  lose(former);
  const next = choose();
  const { copiedTo, failingSince, at } = viewBackup(view(), unit).backup ?? {};
  assert.equal([copiedTo?.id, failingSince, at], [next, undefined, null]);
});

test("a new leader ends a run that began before it chose another standby, but not a later one", () => {
  const { choose, lose, view } = scene();
  lose(choose() ?? "");
  choose(5_000);

  const decide = (obeysSinceMs: number) => {
    const of = (name: string) => ({ active: name === by ? "activating" : "active" });
    const machines = new Map([["m1", { obeysSinceMs, units: { of, startedWith: () => undefined } }]]);
    return decideFirstRun({ view: view(), machines, nowMs: 9_000, wallMs: 9_000 }, unit).task;
  };

  assert.equal([decide(4_000), decide(6_000)], [by, undefined]);
});

test("its machine reads the copies from its own disk, and the others by ssh", () => {
  const { choose, toldOn, copy, state } = scene();
  const machine = choose() ?? "";
  const host = state.machines.get(machine);

  const far = [
    `BACKUP_COPY=${copy()?.number}`,
    `BACKUP_HOST=-p 22 root@${host?.address}`,
    `BACKUP_HOST_KEY=${host?.hostKey}`,
  ];
  assert.equal(toldOn("m1", by), far);
  assert.equal(toldOn("m1", restore), far);
});

test("where the copy was taken over, the next machine gets a new one, and nothing is written beside the data", () => {
  const { choose, lose, place, run, copy, toldOn } = scene();
  const heir = choose() ?? "";
  const number = copy()?.number ?? 0;
  lose("m1");
  place(heir);
  assert.equal(toldOn(heir, restore), [`BACKUP_COPY=${number}`]);
  assert.equal(toldOn(heir, by), []);
  assert.is(choose(), undefined, "not before it runs with its data");

  run("restored");
  assert.is(copy(), undefined);

  const next = choose();
  assert.ok(next !== undefined && next !== heir && next !== "m1");
  assert.ok((copy()?.number ?? 0) > number);
});

test("another choice makes earlier copies worthless: only a run after it counts", () => {
  const { choose, lose, state, ...cluster } = scene();
  const saved = (startedAt: number) => cluster.do({ kind: "saved", unit, by, machine: "m1", startedAt });
  const first = choose(1_000) ?? "";
  saved(2_000);
  assert.is(state.backups.get(unit)?.at, 2_000);

  lose(first);
  assert.is.not(choose(5_000), first);
  assert.is(state.backups.get(unit)?.at, null);

  saved(4_000);
  assert.is(state.backups.get(unit)?.at, null);

  saved(6_000);
  assert.is(state.backups.get(unit)?.at, 6_000);
});

test("nothing is chosen while the service moves, nor for one that is saved to a store", () => {
  const { choose, state, ...cluster } = scene();
  state.moves.set(unit, "m2");
  assert.is(choose(), undefined);

  state.moves.clear();
  cluster.submit({ [by]: units[by]?.replace("BACKUP_COPY=", "BACKUP_STOPPED=no") ?? "" });
  assert.is(choose(), undefined);
});

/** The service of `scene`, and a unit with the same port. */
function withRival() {
  const cluster = scene();
  const rival = "[Service]\nExecStart=/bin/rival\n[X-Flotilla]\nPort=db:5432\n";
  cluster.submit({ "rival.service": rival, "port.service": `${rival}${follows}` }, "launched");

  const placeRival = (machine: string) =>
    cluster.do({
      ...{ kind: "place", machine, bootId: `boot-of-${machine}`, reason: "test" },
      units: [{ unit: "rival.service", exclusive: false, resources: [] }],
    });

  return { ...cluster, placeRival };
}

test("a unit avoids the standby of a service with which it cannot share a machine", () => {
  const { choose, view } = withRival();
  assert.is(choose(), "m2");
  assert.is(schedule(view(), "rival.service").decision.machine, "m3");
});

test("a rival's machine becomes the standby only if the data would otherwise have no replica", () => {
  const { choose, placeRival, lose } = withRival();
  placeRival("m2");
  assert.is(choose(), "m3");

  lose("m3");
  assert.is(choose(), "m2");
});

test.run();
