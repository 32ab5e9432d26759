import "../features.ts";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readBackup } from "../../src/api/client/backup-file.ts";
import { formats } from "../../src/core/format.ts";
import { configSchema } from "../../src/daemon/config.ts";
import { found, join as joinCluster } from "../../src/daemon/member.ts";
import { isDerived } from "../../src/features/datasets/options/data.ts";
import { revisionsOf } from "../../src/features/rollouts/state/revisions.ts";
import { silentLog } from "../../src/util/log.ts";
import { until } from "../core/raft/loopback.ts";
import { programArguments } from "../runner/compiled.ts";
import { lacking } from "./lacking.ts";
import { clusters, releasesWith, scripted } from "./release.ts";

for (const { commit, version, index, term, path, listed, state } of clusters) {
  test(`${commit}: snapshot show lists the contents of the cluster`, () => {
    const asked = [...programArguments("src/cli/main.ts"), "snapshot", "show", path("snapshot"), "--json"];
    const shown = JSON.parse(execFileSync(process.execPath, asked, { encoding: "utf8" }));
    assert.equal([shown.index, shown.term, shown.version], [index, term, version]);

    const units = listed("unit-files").map(({ unit, hash, dstate, machine }) => ({
      unit,
      hash,
      desired: dstate,
      machine,
    }));
    assert.equal(
      lacking(
        units,
        shown.units.filter(({ unit }) => !isDerived(unit)),
      ),
      [],
    );
    assert.is(shown.units.length, state().units.length);

    const idsOf = (rows: Record<string, unknown>[]) => rows.map(({ machine }) => machine).sort();
    assert.equal(idsOf(shown.machines), idsOf(listed("machines")));
  });
}

for (const { commit, path, state } of [...clusters, ...scripted]) {
  test(`${commit}: a restored cluster has everything, and waits for the machines`, async () => {
    const directory = mkdtempSync(join(tmpdir(), "flotilla-restored-"));

    // A cluster of one without its leader's work: so nobody goes to the machines.
    const config = configSchema.parse({ data_dir: directory });
    await found(config, readBackup(path("snapshot")));

    const { consensus, replica } = await joinCluster(config, silentLog, (error) => {
      throw error;
    });
    await until("it leads", () => consensus.status().role === "leader");

    const {
      format,
      cluster,
      generation,
      machines,
      rebootRound: _,
      rollouts: __,
      heldBack: _heldBack,
      repairs: _repairs,
      downSince: _downSince,
      incidents: _incidents,
      applies: _applies,
      lastAlertId: _lastAlertId,
      volumes: attached = [],
      replicaSets = [],
      syncVolumes = [],
      leftLeases = [],
      ...kept
    } = state();

    const now = JSON.parse(replica.snapshot());
    assert.equal(lacking({ ...kept, restored: undefined }, { ...now, restored: undefined }), []);
    assert.is(now.rebootRound, null, "a rolling reboot of the old cluster does not continue");
    assert.equal([now.rollouts, now.heldBack], [[], []], "nor does a rollout");
    assert.equal(now.repairs, [], "nor does a repair");
    assert.equal(now.downSince, [], "nor does an outage");
    assert.equal(now.incidents, [], "nor does an incident");
    assert.equal(now.applies, [], "nor does an apply");
    assert.is(now.lastAlertId, null, "the new log numbers its events from 1");

    // The lease of a removed machine still counts, but the machine does not belong to the new cluster.
    const leases = leftLeases.map(([id, { machine: _, ...lease }]) => [id, lease]);
    assert.equal(lacking(leases, now.leftLeases), []);

    // The old cluster attached these volumes, so the new one must take them over.
    const foreign = attached.map(([name, { steps: _, ...volume }]) => [name, { ...volume, isOurs: false }]);
    assert.equal(lacking(foreign, now.volumes), []);

    // A replica set keeps its data and machines, and chooses its primary again.
    const sets = replicaSets.map(([name, { data, secret, directory, seats }]) => [
      name,
      { data, secret, directory, seats, primary: null },
    ]);
    assert.equal(lacking(sets, now.replicaSets), []);

    // A volume may have changed its primary since the snapshot.
    const volumes = syncVolumes.map(([name, volume]) => [name, { ...volume, isUnconfirmed: true }]);
    assert.equal(lacking(volumes, now.syncVolumes), []);
    assert.is(now.format, formats.max);
    assert.ok(now.cluster !== cluster && now.generation > generation && format <= now.format);
    assert.is(now.restored.from, cluster);

    for (const { id } of machines) assert.is(now.restored.machines[id].standing, "waiting");

    const lasting = machines.map(
      ({ id, address, hostKey, metadata, isDrained }: Record<string, unknown>) => ({
        id,
        address,
        hostKey,
        metadata,
        isDrained,
      }),
    );
    assert.equal(lacking(lasting, now.machines), []);

    await consensus.close();
    rmSync(directory, { recursive: true });
  });
}

for (const { commit, path, text } of releasesWith("history-contents.json")) {
  test(`${commit}: the revisions of a unit are all there`, () => {
    const [{ unit, revisions }] = JSON.parse(text("history-contents.json"));
    const { state } = readBackup(path("snapshot"));
    assert.equal(
      revisionsOf(state, state.units.get(unit)!).map(({ number, contents }) => [number, contents.hash]),
      revisions.map(({ number, hash }: Record<string, unknown>) => [number, hash]),
    );
  });
}

test.run();
