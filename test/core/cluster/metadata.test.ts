import { test } from "uvu";
import * as assert from "uvu/assert";
import { loadState, saveState } from "../../../src/core/cluster/state.ts";
import { machine, testCluster } from "./state.ts";

const of = (cluster: ReturnType<typeof testCluster>) => cluster.state.machines.get("m1")!;

test("dynamic metadata lies over what a machine was enrolled with, and outlives the next enrolment", () => {
  const cluster = testCluster(machine("m1", { metadata: { disk: "ssd", host: "m1" } }));

  const set = (key: string, value: string | null) =>
    cluster.do({ kind: "set-metadata", changes: [{ machine: "m1", key, value }] });

  assert.ok(set("disk", "hdd").ok);
  assert.ok(set("zone", "b").ok);
  assert.equal(of(cluster).metadata, { disk: "hdd", host: "m1", zone: "b" });

  cluster.do({ kind: "enrol", machine: machine("m1", { metadata: { disk: "nvme" } }) });
  assert.equal(of(cluster).metadata, { disk: "hdd", zone: "b" });

  set("disk", null);
  assert.equal(of(cluster).metadata, { disk: "nvme", zone: "b" });
  assert.equal(loadState(saveState(cluster.state)).machines.get("m1"), of(cluster));
});

test.run();
