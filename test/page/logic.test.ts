import "../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { assess } from "../../src/api/client/assessment.ts";
import {
  derivedUnits,
  selectUnits,
  showUnit,
  usersUnits,
  withoutIds,
} from "../../src/api/client/conditions.ts";
import { outagesIn, showOutage } from "../../src/api/client/outages.ts";
import { noticesAbout, unitsOfService } from "../../src/api/client/service.ts";
import { emptyCluster } from "../../src/api/client/watched-cluster.ts";
import type { MachineView } from "../../src/api/contract/machine.ts";
import type { UnitView } from "../../src/api/contract/unit.ts";
import { viewEvent } from "../../src/api/views/event.ts";
import { formatAddress, parseAddress } from "../../src/page/address.ts";
import { eventView, machineView, unitView } from "./state.ts";

const [w1, w2] = [machineView(1), machineView(2)];

/** A stored event as the API shows it, but reworded. */
const reworded = (event, stays = new Map()) => ({
  ...viewEvent({ machines: new Map(), stays }, event, undefined),
  message: "",
});

function clusterOf(machines: readonly MachineView[], units: readonly UnitView[]) {
  const cluster = emptyCluster();
  cluster.leader = "m1";
  for (const machine of machines) cluster.machines.set(machine.id, machine);
  for (const unit of units) cluster.units.set(unit.name, unit);

  return cluster;
}

const noticesIn = (cluster) => assess(cluster, [], 0).notices;

const seen = (active: string, sub: string, machine = w1) => [{ machine, load: "loaded", active, sub }];

test("a unit is called what a person would call it", () => {
  const told = (more: Partial<UnitView>, on: MachineView | undefined = w1) => {
    const unit = unitView("a.service", on, more);
    const { condition, words } = showUnit(unit, false);
    return `${condition}: ${words}`;
  };

  assert.is(told({}), "well: running");
  assert.is(told({ observed: seen("failed", "failed") }), "trouble: failed");
  assert.is(told({ observed: seen("activating", "auto-restart") }), "changing: crashing");
  assert.is(told({ observed: seen("unknown", "unknown") }), "unknown: unknown");
  assert.is(told({ desired: "loaded", observed: seen("inactive", "dead") }), "resting: stopped");
  assert.is(told({ desired: "launched", machine: null, observed: [] }), "trouble: waiting");
  assert.is(told({ rests: "done", observed: seen("inactive", "dead") }), "resting: exited");
  assert.is(told({ movingTo: w2 }), "changing: running (moving)");

  const everywhere = [...seen("active", "mounted"), ...seen("inactive", "dead", w2)];
  assert.is(
    told({ isGlobal: true, type: "mount", machine: null, observed: everywhere }),
    "well: running (1 of 2 active)",
  );
  assert.is(
    told({ isTemplate: true, desired: "inactive", machine: null, observed: [] }),
    "resting: template",
  );
});

test("what is not well is said once for each cause", () => {
  const waits = {
    machine: null,
    observed: [],
    reasons: [{ machine: null, constraint: "MachineMetadata=", message: "no machine has disk=ssd" }],
  };

  const failed = [{ ...seen("failed", "failed")[0]!, since: "2026-01-01T12:00:00.000Z" }];
  const cluster = clusterOf(
    [w1, machineView(2, { status: "suspect", statusReason: "no answer" })],
    [
      ...[1, 2, 3].map((n) => unitView(`job@${n}.service`, undefined, waits)),
      unitView("db.service", w1, { observed: failed }),
      unitView("fine.service", w1),
    ],
  );
  assert.equal(noticesIn(cluster), [
    { units: [], machine: w2.id, what: "w2 is suspect", why: "no answer" },
    {
      units: ["job@1.service", "job@2.service", "job@3.service"],
      what: "is waiting for a machine",
      why: "MachineMetadata=: no machine has disk=ssd",
    },
    { units: ["db.service"], what: "failed on w1", why: "", sinceMs: Date.parse("2026-01-01T12:00:00Z") },
  ]);
  assert.equal(noticesIn(clusterOf([w1], [unitView("fine.service", w1)])), []);

  cluster.leader = null;
  assert.is(noticesIn(cluster)[0]?.what, "This member reaches no leader");
});

test("the events of a lost machine are one outage, with its end", () => {
  const at = Date.parse("2026-01-01T12:00:00Z");
  const about = { machine: w2.id, unit: "redis.service" };
  const events = [
    reworded({ at, kind: "suspect", machine: w2.id, reason: `${w2.id}: no answer` }),
    eventView(at + 4_000, "lost", "", { machine: w2.id }),
    eventView(at + 4_000, "released", "", { ...about, proven: "its lease has ended" }),
  ];

  const waiting = clusterOf([w1, w2], [unitView("redis.service")]);
  const [begun] = outagesIn(waiting, events);
  assert.equal(begun, {
    machine: w2.id,
    sinceMs: at,
    why: "no answer",
    lostMs: at + 4_000,
    proof: "its lease has ended",
    units: [{ unit: "redis.service" }],
  });

  events.push(eventView(at + 4_100, "placed", "", { machine: w1.id, unit: "redis.service" }));
  const since = new Date(at + 4_600).toISOString();
  const runs = { observed: [{ ...seen("active", "running")[0]!, since }] };
  const over = outagesIn(clusterOf([w1, w2], [unitView("redis.service", w1, runs)]), events)[0];
  assert.equal(
    [over?.overMs, over?.units],
    [at + 4_600, [{ unit: "redis.service", to: w1.id, runsMs: at + 4_600 }]],
  );

  events.push(eventView(at + 90_000, "machine-up", "", { machine: w2.id }));
  assert.is(outagesIn(waiting, events)[0]?.backMs, at + 90_000);

  // A machine that was only slow loses nothing.
  const slow = [events[0]!, eventView(at + 900, "machine-up", "", { machine: w2.id })];
  assert.equal(outagesIn(waiting, slow)[0]?.units, []);
});

test("units are found by words and state, in the order of people", () => {
  const units = [
    unitView("app@10.service", w1),
    unitView("app@2.service", w2),
    unitView("db.service", w1, { observed: seen("failed", "failed") }),
  ];

  const found = (text: string, more = {}) =>
    selectUnits(units, { text, order: "name", ...more }, (unit) => showUnit(unit, false)).map(
      ({ name }) => name,
    );

  assert.equal(found(""), ["app@2.service", "app@10.service", "db.service"]);
  assert.equal(found("", { order: "state" })[0], "db.service");
  assert.equal(found("APP w1"), ["app@10.service"]);
  assert.equal(found("", { condition: "trouble" }), ["db.service"]);

  units.push(
    unitView("ill.service", w1, { health: { status: "unhealthy", reason: "refused", since: null } }),
    unitView("off.service", w1, { desired: "loaded", observed: seen("inactive", "dead") }),
  );
  assert.equal([found("unhealthy"), found("stopped")], [["ill.service"], ["off.service"]]);
});

test("an address leads back to where it was", () => {
  const address = formatAddress("unit", "mnt-a\\x2db.mount");
  assert.is(parseAddress(address).name, "mnt-a\\x2db.mount");
  assert.equal(parseAddress(formatAddress("units", "", { q: "a b&c", state: "" })).query, { q: "a b&c" });
  assert.is(parseAddress("#/nonsense").place, "overview");
  assert.is(parseAddress("#/unit/%zz").name, "%zz");
});

test("a backup that does not restore is trouble", () => {
  const backup = { by: "save.service", at: null, isLate: false, verifiedAt: null, verifiedSnapshot: null };
  const saved = unitView("db.service", w1, { backup: { ...backup, problem: "redis did not start on it" } });
  assert.equal(noticesIn(clusterOf([w1], [saved])), [
    {
      units: ["db.service"],
      what: "has a backup that failed verification",
      why: "redis did not start on it",
    },
  ]);
});

test("a machine that reboots on purpose is no trouble, nor is its member", () => {
  const cluster = clusterOf([machineView(1, { status: "lost", isRebooting: true, member: "m1.1" })], []);
  const member = { id: "m1.1", address: "192.0.2.1:7400", role: "member", status: "down" };
  cluster.members.set(member.id, member as never);
  assert.equal(noticesIn(cluster), []);

  cluster.machines.clear();
  assert.is(noticesIn(cluster).length, 1);
});

test("an outage that has ended stays ended, whatever happens to its units later", () => {
  const [unit, laterMs] = ["db.service", 57 * 60_000];
  const first = [
    eventView(1_000, "suspect", "", { machine: w2.id }),
    eventView(5_000, "released", "", { machine: w2.id, unit }),
    eventView(5_100, "placed", "", { machine: w1.id, unit }),
  ];

  const endWith = (observed, ...events) =>
    outagesIn(clusterOf([w1, w2], [unitView(unit, w1, { observed })]), [...first, ...events]).at(-1).overMs;

  const job = unitView(unit, w1, { desired: "loaded", runsOnce: true, observed: seen("inactive", "dead") });
  assert.equal(outagesIn(clusterOf([w1, w2], [job]), first)[0].units, []);
  assert.is(endWith(seen("activating", "start")), undefined);
  assert.is(endWith([], eventView(laterMs, "suspect", "", { machine: w1.id })), 5_100);
  assert.is(endWith([], eventView(laterMs, "moving", "", { machine: w1.id, unit })), 5_100);

  for (const active of ["active", "failed"]) {
    assert.is(endWith([{ ...seen(active, "")[0], since: new Date(laterMs).toISOString() }]), 5_100);
  }
});

const failover = (unit) => [
  eventView(1_000, "suspect", "", { machine: w2.id }),
  eventView(5_000, "released", "", { machine: w2.id, unit }),
  eventView(5_100, "placed", "", { machine: w1.id, unit }),
];

const outageOf = (units, events, nowMs = 20_000) =>
  outagesIn(clusterOf([w1, { ...w2, status: "lost" }], units), events, nowMs)[0];

test("an outage goes on while a service waits for its failover delay", () => {
  const outage = outageOf([unitView("a.service", w1), unitView("db.service", w2)], failover("a.service"));
  assert.equal([outage.overMs, outage.units[1]], [undefined, { unit: "db.service", awaitsFailover: true }]);
});

test("an outage is resolved when its services are ready, not when they are active", () => {
  const unit = "db.service";

  const endWith = (more, events = [], nowMs = undefined) =>
    outageOf([unitView(unit, w1, more)], [...failover(unit), ...events], nowMs).overMs;

  const health = (status) => ({ health: { status, reason: null, since: null } });
  const event = (at, kind, machine = w1) => eventView(at, kind, "", { machine: machine.id, unit });
  assert.is(endWith(health("starting")), undefined);
  assert.is(endWith({ observed: seen("unknown", "unknown") }), undefined);
  assert.is(endWith({ observed: seen("failed", "failed"), rests: "given-up" }), undefined);
  assert.is(endWith(health("unhealthy"), [event(18_000, "unhealthy")]), undefined);
  assert.is(endWith(health("starting"), [event(18_000, "unhealthy"), event(19_000, "restarted")]), undefined);
  assert.is(endWith(health("healthy"), [event(18_000, "unhealthy"), event(106_000, "healthy")]), 106_000);

  const restarted = event(9_000, "desired");
  assert.is(endWith({ downSince: new Date(1_000).toISOString() }, [restarted]), undefined);
  assert.is(endWith(health("starting"), [restarted, event(61_000, "recovered")]), 61_000);

  const onward = [event(9_000, "moving"), event(9_500, "released"), event(9_600, "placed", machineView(3))];
  assert.is(endWith({ observed: seen("activating", "start", machineView(3)) }, onward), undefined);
  assert.is(endWith({ observed: seen("active", "running", machineView(3)) }, onward), 9_600);

  // Neither a new leader's first check nor a later illness reopens it.
  assert.is(endWith(health("starting"), [], 3_600_000), 5_100);
  assert.is(endWith(health("unhealthy"), [event(3_000_000, "unhealthy")], 3_600_000), 5_100);
});

test("an outage has the cluster's own beginning, and the machine on which the service ran in the end", () => {
  const [unit, w3] = ["db.service", machineView(3)];
  const [suspect, ...rest] = failover(unit);

  const event = (at, kind, machine, more = {}) =>
    eventView(at, kind, "", { machine: machine.id, unit, ...more });

  const after = (...events) =>
    outagesIn(
      clusterOf([w1, w2, w3], [unitView(unit, w3)]),
      [{ ...suspect, since: 100 }, ...rest, ...events],
      99_000,
    ).at(-1);

  const onward = [event(86_000, "released", w1), event(87_000, "placed", w3)];
  for (const kind of ["moving", "suspect"]) {
    const outage = after(event(85_000, kind, w1), ...onward, event(90_000, "recovered", w3, { since: 100 }));
    assert.equal([outage.sinceMs, outage.units], [100, [{ unit, to: w3.id, runsMs: 90_000 }]]);
  }

  // It was ready on w1, but had to follow another service of its project.
  const stays = new Map([[unit, [{ leaving: { at: 85_000, isFailover: true } }]]]);
  const follows = reworded({ at: 85_000, kind: "moving", unit, machine: w1.id }, stays);
  assert.is(after(event(6_000, "recovered", w1, { since: 100 }), follows, ...onward).units[0].to, w3.id);

  const stop = reworded({ at: 85_000, kind: "desired", unit, from: "launched", to: "loaded" });
  assert.equal([after(stop).overMs, after(stop).units], [85_000, [{ unit, to: w1.id, stoppedMs: 85_000 }]]);
});

test("the outage of a machine without units ends when it is lost", () => {
  const [suspect] = failover("");
  assert.is(outageOf([], [suspect, eventView(5_000, "lost", "", { machine: w2.id })]).overMs, 5_000);
});

test("a unit that only its machine's reboot releases belongs to that outage", () => {
  const unit = "db.service";
  const [suspect, , placed] = failover(unit);
  const released = (kind) => reworded({ at: 5_000, kind: "released", unit, machine: w2.id, proof: { kind } });
  const back = eventView(4_000, "machine-up", "", { machine: w2.id });

  const unitsAfter = (proof) =>
    outageOf([unitView(unit, w1)], [suspect, back, released(proof), placed]).units;

  assert.is(unitsAfter("new-boot").length, 1);
  assert.is(unitsAfter("stopped").length, 0);
});

test("derived units are folded into their service", () => {
  const [name, part] = ["db.service", "flotilla-restore@db.service"];
  const failed = { observed: seen("failed", "failed") };
  const units = [unitView(name, w1), unitView(part, w1, { partOf: name, ...failed })];
  assert.equal(usersUnits(units), [units[0]]);
  assert.equal(derivedUnits(units, units[0]), [units[1]]);

  const told = (all) => noticesIn(clusterOf([w1], all)).map(({ units, what }) => `${units} ${what}`);
  assert.equal(told(units), [`${name} has a derived unit, ${part}, that failed on w1`]);
  assert.equal(told([unitView(name, w1, failed), units[1]]), [`${name} failed on w1`]);

  const primary = unitView("flotilla-primary@pg.service", w1, { partOf: "pg@.service" });
  const { units: shown } = outageOf([...units, primary], [part, primary.name].flatMap(failover));
  assert.equal(shown, [{ unit: "pg@.service", to: w1.id, runsMs: 5_100 }]);
});

test("a lost machine is one cause, with its member and its units", () => {
  const lost = machineView(2, { status: "lost", statusReason: "no answer", member: "m2.1" });
  const observed = seen("unknown", "unknown", lost);
  const cluster = clusterOf([w1, lost], [unitView("db.service", lost, { observed })]);
  cluster.members.set("m2.1", { id: "m2.1", role: "member", status: "down" });

  assert.equal(noticesIn(cluster), [
    { units: [], machine: lost.id, affected: ["db.service"], what: "w2 is lost", why: "no answer" },
  ]);
});

const shownOutages = (cluster, events) =>
  assess(cluster, events, 100_000).outages.map((outage) => {
    const { condition, words } = showOutage(cluster, outage, 100_000);
    return `${condition}: ${words}`;
  });

const recovered = (at, downMs, more = {}) =>
  reworded({ at, kind: "recovered", unit: "db.service", machine: w1.id, downMs, ...more });

test("an outage is resolved only when its machine and its services are back", () => {
  const units = [unitView("db.service", w1)];
  const [up, down] = [clusterOf([w1, w2], units), clusterOf([w1, { ...w2, status: "lost" }], units)];
  const [suspect, ...rest] = failover("db.service");
  const begun = [{ ...suspect, since: 1_000 }, ...rest];
  const event = (at, kind) => eventView(at, kind, "", { machine: w2.id });

  const events = [...begun, recovered(6_000, 5_000)];
  assert.equal(shownOutages(down, events), ["changing: machine still down, services back after 5.0 s"]);

  events.push(event(31_000, "machine-up"));
  assert.equal(shownOutages(up, events), ["well: resolved after 30.0 s, services back after 5.0 s"]);

  assert.equal(shownOutages(down, [...events, event(40_000, "suspect"), event(45_000, "lost")]), [
    "changing: machine still down",
    "resting: resolved after 30.0 s, services back after 5.0 s, but the machine is down again",
  ]);

  const stop = reworded({ at: 9_000, kind: "desired", unit: "db.service", from: "launched", to: "loaded" });
  assert.equal(shownOutages(up, [...begun, event(8_000, "machine-up"), stop]), [
    "resting: ended after 8.0 s, 1 unit not recovered",
  ]);

  const undated = [...begun, event(5_500, "machine-up"), recovered(6_000, 5_000, { isLowerBound: true })];
  assert.equal(shownOutages(up, undated), ["well: resolved after at least 5.0 s"]);
});

test("a service that was down without a failover has an outage too", () => {
  const cluster = clusterOf([w1], [unitView("db.service", w1)]);
  const about = { unit: "db.service", machine: w1.id };
  const restarted = reworded({ at: 20_000, kind: "restarted", ...about, reason: "", fencedAt: 1_000 });
  const end = recovered(21_000, 20_000);

  const blip = [
    eventView(2_000, "suspect", "", { machine: w1.id, since: 1_500 }),
    eventView(9_000, "machine-up", "", { machine: w1.id }),
  ];

  const reboot = [
    reworded({ at: 20_000, kind: "released", ...about, proof: { kind: "new-boot" } }),
    eventView(20_100, "placed", "", about),
  ];

  for (const events of [[restarted], [...blip, restarted], reboot]) {
    assert.equal(shownOutages(cluster, [...events, end]), ["well: resolved after 20.0 s"]);
  }
});

test("a service that waits for a machine that was shut down keeps its outage open", () => {
  const event = (at, kind, more = {}) => eventView(at, kind, "", { machine: w2.id, ...more });
  const events = [
    event(1_000, "draining"),
    event(2_000, "released", { unit: "db.service" }),
    event(3_000, "suspect"),
    event(9_000, "lost"),
  ];
  const cluster = clusterOf([w1, { ...w2, status: "lost" }], [unitView("db.service")]);
  assert.equal(shownOutages(cluster, events), ["trouble: ongoing for 99 s"]);
});

test("a cluster is not healthy before its machines have answered and its units run", () => {
  const verdictOn = (machine, observed) =>
    assess(clusterOf([machine], [unitView("a.service", machine, { observed })]), [], 0).verdict.words;

  assert.is(
    verdictOn({ ...w1, status: "connecting" }, seen("unknown", "unknown")),
    "Connecting to 1 machine",
  );
  assert.is(verdictOn(w1, seen("activating", "start")), "Waiting for 1 unit");
  assert.is(verdictOn(w1, seen("active", "running")), "Cluster is healthy");
});

test("a service has the notices of its replica set, its mounts and the machines of its copies", () => {
  const lost = machineView(3, { status: "lost" });
  const instance = (n, role) =>
    unitView(`pg@${n}.service`, w1, { replication: { template: "pg@.service", role } });
  const holders = [{ machine: lost.id, isCurrent: false }];

  const units = [
    ...[instance(1, "primary"), instance(2, "standby"), instance(3, "rebuilding")],
    unitView("app.service", w1),
    unitView("d.mount", w1, { dependents: ["app.service"], observed: seen("failed", "failed") }),
    unitView("sync.service", w1, { syncVolume: { state: "mirrored", problem: null, holders } }),
    unitView("other.service", w1),
  ];

  const notices = noticesIn(clusterOf([w1, lost], units));
  const about = (name) =>
    noticesAbout(
      notices,
      unitsOfService(
        units,
        units.find((unit) => unit.name === name),
      ),
    ).map(({ what }) => what);

  assert.equal(["pg@2.service", "app.service", "sync.service", "other.service"].map(about), [
    ["has 2 of 3 instances in sync"],
    ["failed on w1"],
    ["w3 is lost"],
    [],
  ]);
});

test("machines are called by name, except in a path", () => {
  const { machines } = clusterOf([w1, w2], []);
  assert.is(
    withoutIds(`w1 (${w1.id}, 192.0.2.1) lost ${w2.id}: see /srv/${w2.id}`, machines),
    `w1 lost w2: see /srv/${w2.id}`,
  );
});

test.run();
