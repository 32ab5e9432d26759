import { test } from "uvu";
import * as assert from "uvu/assert";
import { createView } from "../../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { dataLossOf, isAcceptableLoss } from "../../../../src/features/datasets/decisions/data-loss.ts";
import { testCluster } from "../../../core/cluster/state.ts";

const service = "[Service]\nExecStart=/bin/x\n";

test("a unit that starts with its backup lacks what was written since", () => {
  const cluster = testCluster("m1");
  cluster.submit({
    "db.service": `[Unit]\nRequires=restore.service\n${service}StateDirectory=db\n`,
    "restore.service": `${service}[X-Flotilla]\nRestore=db.service\n`,
    "save.service": `${service}[X-Flotilla]\nBackup=db.service\nBackupMaxAge=1min\n`,
    "own.service": `${service}StateDirectory=own\n`,
    "none.service": service,
  });

  const lossOf = (unit: string, nowMs = 5_000) =>
    dataLossOf(createView(cluster.state, parseUnit), unit, nowMs);

  assert.is(lossOf("none.service"), undefined);
  const own = lossOf("own.service");
  assert.equal(own, { kind: "state", unit: "own.service", directory: "/var/lib/own" });

  const never = lossOf("db.service");
  assert.equal(never, { kind: "writes", unit: "db.service", missingMs: null, isLate: false });
  assert.not([own, never].some((loss) => loss && isAcceptableLoss(loss)));

  const saver = { unit: "db.service", by: "save.service" };
  cluster.do({ kind: "saved", ...saver, machine: "m1", startedAt: 1_000 });

  const recent = lossOf("db.service");
  assert.equal(recent, { kind: "writes", unit: "db.service", missingMs: 4_000, isLate: false });
  assert.ok(recent && isAcceptableLoss(recent));

  cluster.do({ kind: "backup-late", ...saver, lastAt: 1_000, maxAgeMs: 60_000 });
  const late = lossOf("db.service", 90_000);
  assert.ok(late && !isAcceptableLoss(late));
});

test.run();
