import "../../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { wantedOn } from "../../../src/core/reconcile/wanted.ts";
import { createView } from "../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { startSteps } from "../../../src/features/datasets/scripts/data-marks.ts";
import { testCluster } from "../cluster/state.ts";

test("a unit that is installed ahead of its failover requires a gate, even if it is no longer exclusive", () => {
  const cluster = testCluster("m1", "m2");
  const text = (exclusive: string) => `[Service]\nExecStart=/bin/x\n[X-Flotilla]\nExclusive=${exclusive}\n`;
  cluster.submit({ "x.service": text("yes") }, "launched");

  const units = [{ unit: "x.service", exclusive: true, resources: [] }];
  cluster.do({ kind: "place", machine: "m1", bootId: "boot-of-m1", units, reason: "test" });
  cluster.submit({ "x.service": text("no") });

  const view = createView(cluster.state, parseUnit);
  view.failoverTargets.set("x.service", "m2");

  const wanted = wantedOn(view, "m2", "x.service");
  assert.is(wanted.kind, "loaded");
  assert.match(
    wanted.kind === "absent" ? "" : wanted.dropIn,
    "AssertPathExists=/run/flotilla/placed/x.service",
  );
});

test("only a service with a restore unit notes its start, in the same words on every machine", () => {
  const cluster = testCluster("m1", "m2");
  const exclusive = "[X-Flotilla]\nExclusive=yes\n";
  const app = `[Unit]\nRequires=restore.service\n[Service]\nExecStart=/bin/x\n${exclusive}`;
  const restore = `[Service]\nExecStart=/bin/x\n${exclusive}Restore=app.service\n`;
  const other = `[Service]\nExecStart=/bin/x\n${exclusive}`;

  cluster.submit({ "app.service": app, "restore.service": restore, "other.service": other }, "launched");
  const view = createView(cluster.state, parseUnit);
  const noting = ["app.service", "restore.service", "other.service"].filter((name) => {
    const dropIns = ["m1", "m2"].map((machine) => {
      view.failoverTargets.set(name, machine);
      const wanted = wantedOn(view, machine, name);
      return wanted.kind === "absent" ? assert.unreachable() : wanted.dropIn;
    });
    assert.is(dropIns[0], dropIns[1]);
    return dropIns[0]?.includes(startSteps.join("\n"));
  });
  assert.equal(noting, ["app.service"]);
});

test.run();
