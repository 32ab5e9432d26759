import "../../../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewBackup } from "../../../../src/api/views/unit.ts";
import { worded } from "../../../../src/core/cluster/events.ts";
import { loadState, saveState } from "../../../../src/core/cluster/state.ts";
import { createView } from "../../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { testCluster } from "../../../core/cluster/state.ts";

const [unit, by] = ["app.service", "app-backup.service"];
const saved = (startedAt: number) => ({ kind: "saved", unit, by, machine: "m1", startedAt }) as const;

const late = (lastAt: number | null) =>
  ({ kind: "backup-late", unit, by, lastAt, maxAgeMs: 3_600_000 }) as const;

function cluster() {
  const made = testCluster("m1");
  made.submit({ [unit]: "", [by]: "" });

  const events = () => made.state.events.map(worded).filter(({ kind }) => kind.startsWith("backup"));
  return { state: made.state, apply: made.do, events };
}

test("the newest good run counts, and does not fill the history", () => {
  const { state, apply, events } = cluster();
  apply(saved(1_000));
  apply(saved(6_000));
  apply(saved(2_000));
  assert.equal(state.backups.get(unit), { by, at: 6_000, previousAt: 1_000, machine: "m1", isLate: false });
  assert.equal(events(), []);
});

test("too old is told once, and so is a good one after it", () => {
  const { state, apply, events } = cluster();
  apply(saved(1_000));
  assert.ok(apply(late(1_000)).ok);
  assert.not.ok(apply(late(1_000)).ok);
  assert.ok(state.backups.get(unit)?.isLate);

  apply(saved(9_000));
  apply(saved(10_000));

  assert.equal(
    events().map(({ kind, message }) => `${kind}: ${message}`),
    [
      "backup-late: backup of app.service is overdue: no successful backup in the last 60 min",
      "backup-good: backup of app.service by app-backup.service succeeded again",
    ],
  );
});

test("a judgement that a new backup has overtaken does not count", () => {
  const { apply, events } = cluster();
  apply(saved(1_000));
  assert.not.ok(apply(late(null)).ok);
  assert.equal(events(), []);
});

test("a failed verification is told once, and so is a good one after it; the last good snapshot is remembered", () => {
  const made = testCluster("m1", "m2");
  made.submit({ [unit]: "", [by]: "" });

  const units = [{ unit: by, exclusive: false, resources: [] }];
  made.do({ kind: "place", machine: "m1", bootId: "boot-of-m1", reason: "", units });

  const verified = (snapshot: string | null, problem: string | null, machine = "m1") =>
    made.do({ kind: "verified", unit, by, machine, snapshot, problem }).ok;

  const about = () => made.state.backups.get(unit)?.verification;
  assert.ok(verified("1234abcd", null));
  assert.ok(verified(null, "it is damaged"));
  assert.ok(verified(null, "it is damaged"));
  assert.equal([about()?.problem, about()?.good?.snapshot], ["it is damaged", "1234abcd"]);

  made.do(saved(9_000));
  assert.is(about()?.problem, "it is damaged");
  assert.not.ok(verified("5678abcd", null, "m2"), "it has left that machine");
  assert.ok(verified("5678abcd", null));

  const kinds = made.state.events.map(({ kind }) => kind).filter((kind) => kind.startsWith("backup"));
  assert.equal(kinds, ["backup-unproven", "backup-proven"]);
  assert.equal(loadState(saveState(made.state)).backups, made.state.backups);
});

test("it survives a snapshot, and goes with either unit", () => {
  const { state, apply } = cluster();
  apply(saved(1_000));
  assert.equal(loadState(saveState(state)).backups.get(unit)?.at, 1_000);

  const { backups: _, ...older } = JSON.parse(saveState(state));
  assert.is(loadState(JSON.stringify(older)).backups.size, 0);

  apply({ kind: "destroy", names: [by], wereGlobal: [] });
  assert.is(state.backups.size, 0);
  assert.not.ok(apply(saved(2_000)).ok);
});

test("what saves a template is told of its instances", () => {
  const made = testCluster("m1");
  const [one, two, template] = ["redis@1.service", "redis@2.service", "redis@.service"];
  made.submit({ [one]: "", [two]: "", [template]: "", [unit]: "", [by]: "" });
  made.do({ kind: "saved", unit: template, by, machine: "m1", startedAt: 1_000 });

  const at = new Date(1_000).toISOString();
  const view = createView(made.state, parseUnit);
  for (const name of [one, two, template]) assert.is(viewBackup(view, name).backup?.at, at, name);
  assert.equal(viewBackup(view, unit), {});
});

test.run();
