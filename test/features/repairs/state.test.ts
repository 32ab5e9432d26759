import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { testCluster } from "../../core/cluster/state.ts";

test("the late end of an earlier repair does not release the service", () => {
  const unit = "app.service";
  const cluster = testCluster("m1");
  cluster.state.repairs.set(unit, { id: "present", phase: "saving", units: [unit] });

  const isReservedAfter = (id) => {
    assert.ok(cluster.do({ kind: "repair-end", unit, id, problems: [] }).ok);
    return cluster.state.repairs.has(unit);
  };

  assert.equal(["earlier", "present"].map(isReservedAfter), [true, false]);
});

test.run();
