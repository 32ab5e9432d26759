import { test } from "uvu";
import * as assert from "uvu/assert";
import { restoreState } from "../../../src/core/cluster/restore.ts";
import { choosePlacement } from "../../../src/core/schedule/schedule.ts";
import { createView } from "../../../src/core/schedule/view.ts";
import { isLiveChange } from "../../../src/core/unit/live-change.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { layoutForVolume } from "../../../src/features/datasets/decisions/layout.ts";
import { datasetInVolume } from "../../../src/features/datasets/options/data.ts";
import { derivedUnitsFor } from "../../../src/features/datasets/scripts/derived-units.ts";
import { establish } from "../../../src/features/sync-volumes/decisions/establish.ts";
import { canGrowAhead } from "../../../src/features/sync-volumes/decisions/size.ts";
import { describeVolume } from "../../../src/features/sync-volumes/decisions/status.ts";
import { mayUseSurvivor, survivorRiskMs } from "../../../src/features/sync-volumes/decisions/survivor.ts";
import { forcePromotion } from "../../../src/features/sync-volumes/decisions/transitions.ts";
import { decideVolume } from "../../../src/features/sync-volumes/decisions/volume.ts";
import { hooks as requestHooks } from "../../../src/features/sync-volumes/requests.ts";
import { parseReport } from "../../../src/features/sync-volumes/scripts.ts";
import { testCluster } from "../../core/cluster/state.ts";
import { GIB, mirrored } from "./volume.ts";

// The simulator's scenes sync, sync-rules and sync-repairs test the state machine.

const name = "db.service";

const service = (standby) =>
  parseUnit(name, `[Service]\nExecStart=/bin/db\n[X-Flotilla]\nData=/srv/db\nDataStandby=${standby}\n`);

function situation(volume, standby = "sync") {
  const cluster = testCluster("a", "b", "c");
  const paths = { directory: datasetInVolume(name), mounts: ["/srv/db"] };
  const units = [service(standby), ...derivedUnitsFor(service(standby), { paths, standby: undefined })];
  cluster.submit(Object.fromEntries(units.map((unit) => [unit.name, unit.text])), "launched");
  if (volume) cluster.state.syncVolumes.set(name, volume);

  return { cluster, view: createView(cluster.state, parseUnit), machines: new Map(), wallMs: 1_000 };
}

/** `records` has the stored record of each machine that answers, or null if it has no copy. */
function observed({
  records = { a: mirrored, b: mirrored, c: null },
  free = {},
  report = "",
  isPrivate = () => false,
}) {
  const healthy = `epoch 10\ndisk current\npeer_disk current\nmount yes\nbytes ${2 * GIB}`;

  const surveyOf = (machine) => {
    const record = records[machine];
    const copy = [record?.primary, record?.secondary].find((one) => one?.machine === machine);
    const copies = copy ? [{ ...copy, name, record, bytes: 2 * GIB, disk: "unverified" }] : [];

    return record === undefined
      ? undefined
      : {
          missing: [],
          deleted: [],
          isPrivate: isPrivate(machine),
          freeBytes: (free[machine] ?? 100) * GIB,
          copies,
        };
  };

  return { stalledMs: 0, surveyOf, reportOf: () => parseReport(`${report}\n${healthy}`) };
}

const decide = (seen, volume = mirrored, standby = "sync") =>
  decideVolume(situation(volume, standby), name, volume, observed(seen));

const filled = (share) => `used ${share * 2 * GIB}\navailable ${(1 - share) * 2 * GIB}`;

test("a bad size is refused", () => {
  for (const value of ["sync 10", "sync 0", "sync big", "sync 1G 2G", "sync -1G"]) {
    assert.throws(
      () => service(value),
      ({ code }) => code === "flotilla-option-invalid",
      value,
    );
  }

  assert.is(service("sync 1.5T").flotilla.data.volumeBytes, 1536 * GIB);
});

test("a volume grows when it fills, when it is declared larger, and for a restore", () => {
  assert.is(decide({ report: filled(0.6) }), undefined);
  assert.equal(decide({ report: filled(0.75) }), { bytes: 3 * GIB });
  assert.equal(decide({ report: filled(0.1) }, mirrored, "sync 8G"), { bytes: 8 * GIB });
  assert.equal(decide({ report: `${filled(0.5)}\nwanted ${7 * GIB}` }), { bytes: 7.3125 * GIB });
});

test("it grows ahead of a bulk load, but not for a restore that has its room", () => {
  assert.equal(decide({ report: `${filled(0.4)}\nincoming ${2.01 * GIB}` }), { bytes: 4 * GIB });
  assert.is(decide({ report: `${filled(0.9)}\nwanted ${1.9 * GIB}` }), undefined);
  assert.equal(decide({ report: `${filled(0.9)}\nwanted ${1.7 * GIB}` }), { bytes: 3 * GIB });
});

test("a size or a restore that cannot fit takes no space", () => {
  assert.is(decide({ report: filled(0.1) }, mirrored, "sync 900G"), undefined);
  assert.is(decide({ report: `${filled(0.1)}\nwanted ${900 * GIB}` }), undefined);
  assert.equal(decide({ report: filled(0.75) }, mirrored, "sync 900G"), { bytes: 3 * GIB });
});

test("a secondary without room is replaced, and kept until its successor is complete", () => {
  const free = { b: 0.5 };
  for (const { secondary, retired, bytes } of [
    decide({ report: filled(0.75), free }),
    decide({ report: filled(0.1), free }, mirrored, "sync 3G"),
    decide({ report: `${filled(0.75)}\nproblem no room`, free }, { ...mirrored, bytes: 3 * GIB }),
  ]) {
    assert.equal([secondary.machine, retired[0].machine, bytes], ["c", "b", 3 * GIB]);
  }

  assert.is(decide({ report: filled(0.1), free: { b: 0 } }), undefined, "nothing needs the room");
  assert.is(decide({ report: filled(0.75), free: { ...free, a: 1.4 } }), undefined, "too little is gained");
});

test("a forecast gives up no copy, outgrows no absent one, and leaves room on the disks", () => {
  const report = `${filled(0.3)}\nincoming ${9 * GIB}`;
  const alone = { ...mirrored, phase: "alone" };
  const absent = (text) => ({ report: `${text}\npeer_disk unknown`, records: { a: alone } });
  assert.is(decide({ report, free: { b: 1 } }), undefined);
  assert.is(decide(absent(report), alone), undefined);
  assert.equal(decide(absent(filled(0.75)), alone), { bytes: 3 * GIB });
  assert.equal(decide({ report, free: { a: 7.25 } }), { bytes: 6 * GIB });

  const isAwaited = (seen, volume = mirrored) => canGrowAhead(name, volume, observed(seen));
  assert.ok(isAwaited({ report }) && isAwaited({ free: { a: 7.25 } }, { ...mirrored, bytes: 6 * GIB }));
  assert.not(isAwaited({ report, free: { b: 1 } }) || isAwaited(absent(report), alone));
});

test("a size that the primary could not allocate is withdrawn, unless it has been reached", () => {
  const report = `${filled(0.75)}\nproblem no room`;
  assert.equal(decide({ report, free: { a: 5 } }, { ...mirrored, bytes: 9 * GIB }), { bytes: 2 * GIB });
  assert.equal(decide({ report: `bytes ${9 * GIB + 4096}\nused 1\navailable ${8 * GIB}` }), {
    bytes: 9 * GIB,
  });
});

test("only a change of the size needs no restart", () => {
  const isLive = (standby) => isLiveChange(service("sync"), service(standby));
  assert.ok(isLive("sync 8G") && isLive("sync 1G\n# smaller"));

  for (const standby of ["sync", "yes", "sync 8G\nData=/srv/more", "sync 8G\n[Service]\nNice=1"]) {
    assert.not(isLive(standby), standby);
  }
});

test("it does not grow without a measurement, or fill the disk of either machine", () => {
  assert.is(decide({}), undefined);

  for (const machine of ["a", "b"]) {
    assert.equal(decide({ report: filled(0.85), free: { [machine]: 1.2, c: 3.5 } }), { isFull: true });
  }
});

test("a tunnel of release 0.7.0 gets new addresses only if it does not connect", () => {
  const change = (phase, peerDisk, stalledMs = 40_000) => {
    const volume = { ...mirrored, phase };
    const now = situation(volume);
    return decideVolume(now, name, volume, { ...observed({ report: `peer_disk ${peerDisk}` }), stalledMs });
  };

  assert.equal(change("alone", "unknown"), { tunnelPrefix: "198.18" });
  assert.is(change("alone", "unknown", 0), undefined);
  assert.is(change("mirrored", "current") ?? change("alone", "partial"), undefined);
});

test("the link is encrypted unless both machines declare a private network", () => {
  const plain = { ...mirrored, isEncrypted: false };
  assert.equal(decide({ isPrivate: () => true }), { isEncrypted: false });
  assert.is(decide({ isPrivate: () => true, records: { a: mirrored } }), undefined);
  assert.equal(decide({ isPrivate: (machine) => machine === "a" }, plain), { isEncrypted: true });
});

const failedOver = {
  ...mirrored,
  epoch: 12,
  phase: "alone",
  primary: mirrored.secondary,
  secondary: mirrored.primary,
};

test("a restored or new cluster takes the latest record from the machines, once all have answered", () => {
  const { state } = situation(mirrored).view;
  const restored = restoreState(state, "new", { savedAt: 0, at: 0 }).syncVolumes.get(name);
  assert.is(choosePlacement(situation(restored).view, name).kind, "refused");

  for (const known of [restored, undefined]) {
    const find = (records) => establish(situation(known), name, name, observed({ records }));
    assert.equal(find({ a: mirrored, b: failedOver, c: null }), { ...failedOver, epoch: 1_000 });
    assert.ok(find({ a: mirrored, c: null }).isUnconfirmed);
    assert.ok(find({ a: mirrored, b: null, c: null }).isUnconfirmed, "the other disk was replaced");
  }
});

test("the status shows the progress of a rebuild, or the port to open", () => {
  const status = (report) =>
    describeVolume(situation(failedOver).view, name, failedOver, observed({ report }));

  const { state, copies, progress } = status(`peer_disk partial\nunsynced ${GIB / 2}`);
  assert.equal([state, copies, progress], ["rebuilding", 1, 75]);
  assert.match(status("peer_disk unknown").problem, "UDP port 17800");
});

const dataset = { stay: 5, machine: "a", address: "", isMarked: true, staleStay: null };
const moving = { ...mirrored, contents: "moving" };

test("data that may be in a volume are looked for there, whatever the recorded layout", () => {
  const { view } = situation();
  view.state.syncVolumes.set("former.service", moving);

  const layout = (standby) => layoutForVolume(view, service(standby), { directory: "/srv/db" }, ["/srv/db"]);
  assert.is(layout("yes")?.directory, "/srv/db.dataset", "the plain layout imports nothing");
  assert.is(layout("sync").directory, datasetInVolume("former.service"));

  view.state.syncVolumes.set("former.service", { ...mirrored, contents: "outside" });
  assert.is(layout("yes"), undefined);
  assert.is(layout("sync").directory, datasetInVolume("former.service"), "a service has one record");
});

test("a new service does not take the volume that a renamed one is leaving", () => {
  const { view } = situation({ ...moving, unit: "renamed.service" });
  assert.is(
    layoutForVolume(view, service("sync"), undefined, ["/srv/db"]).directory,
    datasetInVolume(`${name}-2`),
  );
});

test("consent does not let a service start empty on a volume that its data have not reached", () => {
  for (const volume of [mirrored, moving]) {
    const { cluster } = situation(volume);
    cluster.state.newestData.set(name, dataset);
    assert.ok(cluster.do({ kind: "accept-volume-loss", name, epoch: 10, volume }).ok);
    assert.is(cluster.state.newestData.get(name).isMarked, volume === moving);
  }
});

test("a forced promotion outranks the epochs that an unreachable machine may have, although the clock is behind", () => {
  const { view } = situation({ ...mirrored, epoch: 5_000, isUnconfirmed: true });
  const syncVolumes = { observe: () => observed({ records: { b: mirrored } }) };
  const { volume } = requestHooks.acceptVolumeLoss({ view, syncVolumes, clock: { wall: () => 1_000 } }, name);
  assert.equal([volume.phase, volume.primary.machine], ["forced", "b"]);
  assert.ok(volume.epoch > 5_000 + 100_000);
});

test("the event of a consent names the copy that is given up", () => {
  for (const [survivor, other] of [
    [mirrored.primary, "b"],
    [mirrored.secondary, "a"],
  ]) {
    const { cluster } = situation(mirrored);
    cluster.state.newestData.set(name, { ...dataset, machine: "a" });

    const volume = { ...mirrored, ...forcePromotion(survivor) };
    assert.ok(cluster.do({ kind: "accept-volume-loss", name, epoch: 10, volume }).ok);

    const { machine, address } = cluster.state.events.at(-1).latest;
    assert.equal([machine, address], [other, cluster.state.machines.get(other).address]);
  }
});

test("a survivor's risk covers the longest lease that either machine may have had", () => {
  const riskWith = (id, change) => {
    const { state } = situation(mirrored).cluster;
    state.machines.set(id, { ...state.machines.get(id), ...change });
    return survivorRiskMs(createView(state, parseUnit), mirrored, observed({ report: "disk unverified" }));
  };

  const { lease } = situation(mirrored).view.state;
  for (const id of ["a", "b"]) {
    assert.is(riskWith(id, {}), 10_000 + lease.ttlMs + lease.graceMs);
    const leaseInForce = { ...lease, ttlMs: 40_000, graceMs: 2_000, failoverDelayMs: 5_000 };
    assert.is(riskWith(id, { leaseInForce }), 57_000);
    assert.is(riskWith(id, { granted: { termMs: 60_000 } }), 70_000 + lease.graceMs);
    assert.is(riskWith(id, { hold: { until: 3_600_000 } }), undefined);
  }
});

test("an unverified survivor starts by itself only if an explicit MaxDataLoss= covers its risk", () => {
  const startsWith = (option) => {
    const { state } = situation(mirrored, `sync\n${option}`).cluster;
    state.machines.set("b", { ...state.machines.get("b"), status: "lost" });

    const seen = { ...observed({ report: "disk unverified" }), stalledMs: 3_600_000 };
    return mayUseSurvivor(createView(state, parseUnit), mirrored, seen);
  };

  assert.equal(["", "MaxDataLoss=5s", "MaxDataLoss=5min"].map(startsWith), [false, false, true]);
});

test("the secondary reports the disk error of a primary that is cut off from the leader", () => {
  const decideBy = (report) => {
    const seen = observed({ report });
    const reportOf = (machine) => (machine === "b" ? seen.reportOf() : undefined);
    return decideVolume(situation(mirrored), name, mirrored, { ...seen, reportOf });
  };

  assert.equal(decideBy("peer_role primary\npeer_disk failed"), { hasDiskError: true });
  assert.is(decideBy("peer_role primary"), undefined);
  assert.is(decideBy("peer_disk failed"), undefined, "a peer that is still attaching its disk");
});

test("an import is refused on a machine where the volume would not receive it", () => {
  const { cluster } = situation(moving);
  assert.is(cluster.do({ kind: "import-dataset", unit: name, machine: "c" }).code, "dataset-in-use");
  assert.ok(cluster.do({ kind: "import-dataset", unit: name, machine: "a" }).ok);
});

test("a restored volume that was down can be released from its wait", () => {
  const volume = { ...mirrored, access: "down", isUnconfirmed: true };
  assert.is(describeVolume(situation(volume).view, name, volume, observed({})).state, "waiting");
});

test("copies that never connected do not accumulate in the record", () => {
  const volume = { ...mirrored, phase: "alone", retired: [{ machine: "c", id: "3" }] };
  assert.equal(decide({ report: "peer_disk unknown" }, volume), { retired: [] });
});

test("a copy follows a service that can run on neither of its machines", () => {
  assert.is(decide({}, mirrored, "sync\n[X-Fleet]\nMachineID=c")?.secondary.machine, "c");
  assert.is(decide({}, mirrored, "sync\n[X-Fleet]\nMachineID=a"), undefined);
});

test("the volumes of a group use the same two machines", () => {
  const { cluster, ...now } = situation(mirrored);
  const other = parseUnit(
    "app.service",
    service(`sync\n[X-Fleet]\nMachineOf=${name}`).text.replace("/srv/db", "/srv/app"),
  );

  const paths = { directory: datasetInVolume(other.name), mounts: ["/srv/app"] };
  const units = [other, ...derivedUnitsFor(other, { paths, standby: undefined })];
  cluster.submit(Object.fromEntries(units.map((unit) => [unit.name, unit.text])), "launched");

  cluster.state.syncVolumes.set(other.name, {
    ...mirrored,
    unit: other.name,
    secondary: { machine: "c", id: "3" },
  });

  const view = createView(cluster.state, parseUnit);
  const targets = [...view.state.syncVolumes].map(
    ([each, volume]) => decideVolume({ ...now, view }, each, volume, observed({}))?.secondary.machine,
  );
  assert.equal(targets, ["c", undefined]);
});

test.run();
