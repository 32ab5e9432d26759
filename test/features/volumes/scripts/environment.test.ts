import "../../../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createView } from "../../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { attachUnitName } from "../../../../src/features/volumes/options.ts";
import { attachUnitFor, volumeEnvironment } from "../../../../src/features/volumes/scripts/attach-unit.ts";
import { drbdDriver } from "../../../../src/features/volumes/scripts/drivers.ts";
import { hooks } from "../../../../src/features/volumes/scripts.ts";
import { testCluster } from "../../../core/cluster/state.ts";

const mount = "mnt-db.mount";
const unit = attachUnitName("db");

function clusterWithVolume() {
  const cluster = testCluster("m1", "m2");
  const text = "[Mount]\nWhat=/run/flotilla-volumes/db\n[X-Flotilla]\nDriver=drbd\nVolume=db\n";
  cluster.submit({ [mount]: text, [unit]: "[Service]\nExecStart=/bin/x\n" }, "launched");

  const units = [{ unit, exclusive: true, resources: [] }];
  cluster.do({ kind: "place", machine: "m1", bootId: "boot-of-m1", units, reason: "test" });

  const environment = (machine: string) =>
    volumeEnvironment(createView(cluster.state, parseUnit), unit, machine);

  return { ...cluster, environment };
}

test("who gave the volume up is named by his id and by his address", () => {
  const { environment, state } = clusterWithVolume();
  const address = state.machines.get("m1")?.address;
  assert.ok(address);
  assert.equal(environment("m2"), [`FLOTILLA_RELEASED=m1 ${address}`]);
  assert.equal(environment("m1"), ["FLOTILLA_RELEASED="]);
});

test("a machine is told that its copy was not whole when it was last known", () => {
  const cluster = clusterWithVolume();
  const address = cluster.state.machines.get("m2")?.address ?? "";

  const tell = (state: "whole" | "away") => {
    const copies = [
      { name: "m1", state: "whole", left: null },
      { name: address, state, left: null },
    ] as const;
    cluster.do({ kind: "copies", unit: mount, volume: "db", copies, problem: null });
  };

  tell("away");
  assert.equal(cluster.environment("m2").slice(1), ["FLOTILLA_COPY=away"]);
  assert.equal(cluster.environment("m1").slice(1), [`FLOTILLA_STALE=${address}`]);

  tell("whole");
  assert.equal(cluster.environment("m2").slice(1), []);
});

test("other units are told nothing of the kind", () => {
  const { state } = clusterWithVolume();
  assert.equal(volumeEnvironment(createView(state, parseUnit), mount, "m1"), []);
});

test("machines get the current driver in place of the one that an earlier release stored", () => {
  const { state } = clusterWithVolume();
  const { text, attachments } = attachUnitFor(parseUnit(mount, state.units.get(mount).text));
  const current = { ...state.units.get(unit), text, files: attachments, filesVersion: 7 };
  const files = attachments.map((file) => (file.text === drbdDriver ? { ...file, text: "earlier" } : file));
  const installed = (record) => hooks.extendUnit(createView(state, parseUnit), record, "m1").record ?? record;
  const upgraded = installed({ ...current, files });
  assert.equal({ ...upgraded, filesVersion: 7 }, current);
  assert.is.not(upgraded.filesVersion, 7, "the files are pushed again");
  assert.equal(installed(current), current);

  const ownUnit = { ...current, files, name: "own.service" };
  assert.equal(installed(ownUnit), ownUnit);
});

test.run();
