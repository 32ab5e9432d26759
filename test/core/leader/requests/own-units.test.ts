import { test } from "uvu";
import * as assert from "uvu/assert";
import { runsOnlyAssignedUnits } from "../../../../src/core/leader/machines/controller.ts";
import { testCluster } from "../../cluster/state.ts";
import { fakeMachine } from "../link.ts";
import { testContext } from "../test-context.ts";

/** x.service is placed on m1; `found` is what m1 lists when a leader registers there. */
function listed(found = {}) {
  const cluster = testCluster("m1", "m2");
  cluster.submit({ "x.service": "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nExclusive=yes\n" }, "launched");

  const unit = { unit: "x.service", exclusive: true, resources: [] };
  cluster.do({ kind: "place", machine: "m1", bootId: "boot-of-m1", units: [unit], reason: "" });

  const { view } = testContext(cluster);
  const { inventory } = fakeMachine("m1").link;
  const own = { isLeaseActive: true, gates: new Map([["x.service", 1]]), running: ["x.service"] };
  return { cluster, view, inventory: { ...inventory, ...own, ...found } };
}

test("a machine that runs what is placed there is renewed at once", () => {
  const { view, inventory } = listed();
  assert.ok(runsOnlyAssignedUnits(view, "m1", inventory));
});

test("a machine is cleaned first when anything exclusive is there that may not be", () => {
  const gates = new Map([["x.service", 1]]);
  for (const [what, found] of Object.entries({
    "a gate of a unit that is not placed there": { gates: new Map([...gates, ["y.service", 2]]) },
    "a process without a gate": { running: ["x.service", "y.service"] },
    "a mount without a gate": { mounts: [{ unit: "mnt-y.mount", path: "/mnt/y" }] },
    "something started outside its cgroup": { outside: ["y.service"] },
    "no lease": { isLeaseActive: false },
    "another boot": { bootId: "another" },
    "another machine": { machineId: "m2" },
  })) {
    const { view, inventory } = listed(found);
    assert.not(runsOnlyAssignedUnits(view, "m1", inventory), what);
  }
});

test("a machine whose unit is to stop, or that was adopted, is cleaned first", () => {
  const stopped = listed();
  stopped.cluster.do({ kind: "set-desired", names: ["x.service"], desired: "inactive", again: [] });
  assert.not(runsOnlyAssignedUnits(stopped.view, "m1", stopped.inventory));

  const adopted = listed();
  adopted.cluster.do({ kind: "adopt-machine", machine: "m1", from: "other" });
  assert.not(runsOnlyAssignedUnits(adopted.view, "m1", adopted.inventory));
});

test.run();
