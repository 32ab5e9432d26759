import { test } from "uvu";
import * as assert from "uvu/assert";
import { findProblems } from "../../../../src/api/contract/health.ts";
import { viewMachine } from "../../../../src/api/views/machine.ts";
import { decideHold } from "../../../../src/core/leader/decisions/machine-loss.ts";
import { endlessMs } from "../../../../src/core/lease/bound.ts";
import { wantedOn } from "../../../../src/core/reconcile/wanted.ts";
import { failoverDelayMs } from "../../../../src/core/schedule/exclusive.ts";
import { noteDeparture } from "../../../../src/features/datasets/state/dataset.ts";
import { createDirectory, lookUp, lookUpAlone } from "../../../../src/features/dns/decisions.ts";
import { leading } from "../leading.ts";

const service = (...options: string[]) =>
  `[Service]\nExecStart=/bin/x\n[X-Flotilla]\n${options.join("\n")}\n`;

const withData = (...options: string[]) => service("Data=/var/lib/db", "DataStandby=btrfs", ...options);

/** The leader closes its connections when the lease changes, and a fake machine has only one. */
async function setLease({ requests, cutOff, pass }, lease, key) {
  await requests.setLease(lease, key);
  for (const id of ["m1", "m2"]) cutOff(id)();
  await pass(3_000);
}

test("new data get a delay that fits their loss limit, unless the cluster has a default", async () => {
  const cluster = await leading("m1", "m2");
  const { start, leader } = cluster;

  const delayOf = async (name: string, text: string) => {
    await start({ [name]: text.replace("/db", `/${name}`) });
    return failoverDelayMs(leader.view, name) / 1000;
  };

  assert.is(await delayOf("a.service", withData()), 30);
  assert.is(failoverDelayMs(leader.view, "flotilla-backup@a.service"), 30_000);
  assert.is(await delayOf("a.service", withData("DataInterval=5s", "MaxDataLoss=30s")), 10);
  assert.is(await delayOf("a.service", withData("MaxDataLoss=0")), 30);
  assert.is(await delayOf("a.service", withData("FailoverDelay=0")), 0);
  assert.is(await delayOf("a.service", service("Exclusive=yes")), 0);

  await setLease(cluster, { failoverDelayMs: 7_000 }, "default");
  assert.is(await delayOf("b.service", withData()), 7);
});

test("an endless default also covers data that were declared before, but not a unit's own delay", async () => {
  const { start, leader, requests, pass, replica } = await leading("m1", "m2");
  await start({ "db.service": withData(), "own.service": service("Exclusive=yes", "FailoverDelay=5s") });

  const { machine } = replica.state.placements.get("db.service");
  await requests.setLease({ failoverDelayMs: endlessMs }, "endless");
  await pass(120_000);
  assert.is(failoverDelayMs(leader.view, "db.service"), endlessMs);
  assert.is(replica.state.placements.get("db.service").machine, machine);
  assert.is(failoverDelayMs(leader.view, "own.service"), 5_000);
});

test("only the machine of a member that the quorum needs gets an endless hold", async () => {
  const { leader, replica } = await leading("m1");
  const link = leader.controllers.get("m1").link;
  const voters = [{ address: `${replica.state.machines.get("m1").address}:7400` }];
  assert.is(decideHold(leader.situation(), "m1", link, voters).task.kind, "hold");
  assert.equal(decideHold(leader.situation(), "m1", link, [{ address: "elsewhere:7400" }]), {});
});

test("a longer lease shortens the delay of new data by as much, and no later lease changes that", async () => {
  const cluster = await leading("m1", "m2");
  const { start, leader, replica } = cluster;

  const delayOf = async (name: string, ...options: string[]) => {
    await start({ [name]: withData(...options).replace("/db", `/${name}`) });

    // A placement keeps its delay, which would hide a change.
    const unplaced = { ...leader.view, state: { ...replica.state, placements: new Map() } };
    return failoverDelayMs(unplaced, name) / 1000;
  };

  assert.is(await delayOf("old.service"), 30);
  await setLease(cluster, { ttlMs: 9_000, graceMs: 1_500 }, "longer");
  assert.is(await delayOf("old.service", "DataInterval=5s"), 30);
  assert.is(await delayOf("new.service"), 22);
  assert.is(await delayOf("new.service", "DataInterval=5s", "MaxDataLoss=30s"), 2);

  await setLease(cluster, { ttlMs: 45_000 }, "longest");
  assert.is(await delayOf("new.service"), 22);
  assert.is(await delayOf("newest.service"), 0);
});

test("data that are stored without a delay get none, even when their unit changes", async () => {
  const { start, leader, replica } = await leading("m1", "m2");
  await start({ "db.service": withData() });
  const { hasDataDelay, delayReductionS, ...stored } = replica.state.units.get("db.service")!;
  replica.state.units.set("db.service", stored);
  await start({ "db.service": withData("DataInterval=5s") });
  assert.is(failoverDelayMs(leader.view, "db.service"), 0);
});

test("a delay that exceeds the loss limit together with the lease is accepted with a warning", async () => {
  const { requests } = await leading("m1");
  const text = withData("FailoverDelay=28s", "MaxDataLoss=30s");
  const [unit] = await requests.submit(
    [{ name: "db.service", text }],
    { desired: undefined, replace: false },
    "k",
  );
  assert.match(unit?.warnings[0]?.message, "a failover will wait");
});

test("a container in the default slice goes into the slice of its unit", async () => {
  const { start, leader } = await leading("m1");
  const run = "[Service]\nExecStart=/usr/bin/docker run --name x --cgroup-parent=flotilla.slice x\n";
  await start({ "x.service": `${run}[X-Flotilla]\nExclusive=yes\nFailoverDelay=5s\n` });

  const wanted = wantedOn(leader.view, "m1", "x.service");
  assert.match(wanted.text, "--cgroup-parent=flotilla.5s.slice x");
  assert.match(wanted.dropIn, "Slice=flotilla.5s.slice");
});

test("a unit without a lease also waits for its delay, and its machine stays suspect", async () => {
  const { start, cutOff, pass, home, replica } = await leading("m1", "m2");
  await start({ "web.service": service("FailoverDelay=20s") });

  const first = home("web.service")!;
  cutOff(first);
  await pass(22_000);
  assert.equal([home("web.service"), replica.state.machines.get(first)?.status], [first, "suspect"]);

  await pass(4_000);
  assert.is.not(home("web.service"), first);
  assert.is(replica.state.machines.get(first)?.status, "lost");
});

test("the name of a delayed unit resolves while its machine is suspect, and without a leader", async () => {
  const { start, cutOff, pass, leader, replica } = await leading("m1");
  const directory = createDirectory(replica);
  await start({ "db.service": service("Exclusive=yes", "FailoverDelay=20s"), "web.service": service() });
  cutOff("m1");
  await pass(1_000);

  assert.equal(
    ["db", "web"].map((host) => lookUp(leader, directory, new Map(), host).kind),
    ["found", "unknown"],
  );

  const alone = (host: string, silentMs: number) =>
    lookUpAlone(replica.state, directory, host, silentMs).kind;

  assert.equal([alone("db", 19_000), alone("db", 21_000), alone("web", 0)], ["found", "unknown", "unknown"]);
  replica.state.lease = { ...replica.state.lease, ttlMs: 9_000 };
  assert.equal([alone("db", 26_000), alone("db", 29_000)], ["found", "unknown"]);
});

test("a unit with an endless delay keeps its name although its machine is lost", async () => {
  const { start, cutOff, pass, leader, replica } = await leading("m1");
  const directory = createDirectory(replica);
  await start({ "db.service": service("Exclusive=yes", "FailoverDelay=infinity") });
  cutOff("m1");
  await pass(20_000);
  assert.is(replica.state.machines.get("m1").status, "lost");
  assert.is(lookUp(leader, directory, new Map(), "db").places.length, 1);
});

test("the time until a machine's units fail over omits those that never do", async () => {
  const { start, cutOff, pass, leader, replica } = await leading("m1");
  await start({
    "db.service": service("Exclusive=yes", "FailoverDelay=infinity"),
    "web.service": service("Exclusive=yes", "FailoverDelay=30s"),
  });

  cutOff("m1");
  await pass(10_000);

  const { takeoverInMs } = viewMachine(leader, replica.state.machines.get("m1"), null);
  assert.ok(takeoverInMs > 20_000 && takeoverInMs < 30_000, `${takeoverInMs} ms`);
});

test("without quorum, stateless services and machines keep their last addresses", async () => {
  const { start, replica, requests } = await leading("m1", "m2");
  const directory = createDirectory(replica);

  await start({
    "web.service": service(),
    "kept.service": service("Exclusive=yes", "FailoverDelay=infinity"),
    "stopped.service": service(),
    "db.service": service("Exclusive=yes"),
    "proxy.service": service("[X-Fleet]", "Global=true"),
    "edge.service": service("[X-Fleet]", "Global=true", "MachineMetadata=role=edge"),
  });

  await requests.desire(["stopped.service"], "loaded", "stop");
  const count = (host: string) => lookUpAlone(replica.state, directory, host, Infinity).places?.length ?? 0;
  assert.equal(["web", "proxy", "m2.machines", "stopped", "db", "edge"].map(count), [1, 2, 1, 0, 0, 0]);
  assert.is(count("kept"), 1);

  replica.state.machines.set("m2", { ...replica.state.machines.get("m2")!, status: "lost" });
  assert.is(count("proxy"), 1);

  replica.state.machines.set("m2", { ...replica.state.machines.get("m2")!, status: "up", isWitness: true });
  assert.is(count("proxy"), 1, "a witness runs no global unit");
});

test("the writes of the lease and the delay count as lost, up to the proof", async () => {
  const { start, replica } = await leading("m1");
  await start({ "db.service": withData() });

  const { state } = replica;
  const placement = state.placements.get("db.service")!;
  const { machine, bootId } = placement;
  state.machines.set("m1", { ...state.machines.get("m1")!, suspected: { at: 1_000, bootId } });

  const departureAt = (at: number) => {
    state.newestData.set("db.service", { machine });
    noteDeparture({ state, at, changes: { units: new Set() } }, placement, { kind: "lease-bound" });
    return state.newestData.get("db.service")?.departure?.at;
  };

  assert.equal([departureAt(40_000), departureAt(3_000)], [33_900, 3_000]);
  const change = (fields) => state.machines.set("m1", { ...state.machines.get("m1")!, ...fields });
  change({ leaseInForce: { ...state.lease, ttlMs: 20_000 } });
  assert.is(departureAt(200_000), 51_500);

  change({ granted: { termMs: 60_000 } });
  assert.is(departureAt(200_000), 91_500);

  change({ hold: { until: 100_000 } });
  assert.is(departureAt(200_000), 130_500);

  state.format = 12;
  assert.is(departureAt(200_000), 130_000, "an old entry is replayed as it was applied");
});

test("a maintenance names the machines that have not confirmed it, holds failovers back, and ends by itself", async () => {
  const { start, cutOff, pass, home, requests, leader, replica } = await leading("m1", "m2");
  await start({ "web.service": service() });

  const first = home("web.service")!;

  const problems = () => {
    const machines = [...replica.state.machines.values()].map((one) => viewMachine(leader, one, null));
    return findProblems({ leader: "here", members: [], machines, units: [], volumes: [] })
      .filter(({ kind }) => kind.startsWith("maintenance"))
      .map(({ kind, machine }) => machine?.id ?? kind);
  };

  cutOff(first);
  await requests.setMaintenance(60_000, "on");
  await pass(59_000);
  assert.equal(problems(), ["maintenance", first]);
  assert.is(home("web.service"), first);

  await pass(2_000);
  assert.equal(problems(), []);
  assert.is.not(home("web.service"), first);
});

test.run();
