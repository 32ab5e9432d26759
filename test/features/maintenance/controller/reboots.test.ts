import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  decideReboot,
  inRebootOrder,
  rebootObstacle,
  type Voter,
} from "../../../../src/features/maintenance/decisions.ts";
import { cancelReboots, rebootMachines } from "../../../../src/features/maintenance/requests.ts";
import { inhibited } from "../../../../src/features/maintenance/scripts.ts";
import { leading } from "../../../core/leader/leading.ts";
import { fakeMachine } from "../../../core/leader/link.ts";
import { database, saver, unit } from "../../datasets/decisions/database.ts";

const service = "[Service]\nExecStart=/bin/x\n";
const pinned = `${service}[X-Fleet]\nMachineID=m1\n`;

async function rebooting(units: Readonly<Record<string, string>> = {}) {
  const cluster = await leading("m1", "m2", "m3");
  const { machines, replica, requests, pass } = cluster;
  await cluster.start(units);

  let key = 0;
  const down = (id: string) => machines[id]?.done.filter((step) => step.startsWith("reboot ")).length ?? 0;
  return {
    ...cluster,
    down,
    round: () => replica.state.rebootRound,
    turn: () => replica.state.rebootTurn?.machine,
    order: (ids: readonly string[], mayInterrupt = false) =>
      rebootMachines(requests, ids, mayInterrupt, `r${++key}`),
    /** The machine does what it was told: it goes down, and comes back in another boot. */
    reboot: async (id: string, boot = "next") => {
      cluster.cutOff(id);
      await pass(20_000);
      machines[id] = fakeMachine(id, `${boot}-of-${id}`);
      await pass(60_000);
    },
  };
}

test("one machine goes down after the other, each empty, and the next one only when all is well", async () => {
  const { order, pass, home, down, reboot, turn, round, machines } = await rebooting({
    "x.service": service,
  });

  const first = home("x.service") ?? "";
  const others = ["m1", "m2", "m3"].filter((id) => id !== first);
  const order1 = [first, ...others];
  await order(order1);
  await pass(10_000);
  assert.is(turn(), first);
  assert.is(down(first), 1);
  assert.is.not(home("x.service"), first);
  assert.is(machines[home("x.service") ?? ""]?.active.get("x.service"), "active");
  assert.equal(others.map(down), [0, 0]);

  await reboot(first);
  assert.is(turn(), others[0]);

  await reboot(others[0] ?? "");
  assert.is(turn(), others[1]);

  await reboot(others[1] ?? "");
  assert.is(turn(), undefined);
  assert.equal(round()?.done, order1);
  assert.equal(round()?.left, []);
  assert.is(round()?.stopped, null);
});

test("a reboot waits until its address is withdrawn, and then for UpstreamTTL=", async () => {
  const { order, pass, down, machines, start } = await rebooting();
  let published = "";
  let isReachable = true;

  machines["m1"]!.link.setUpstreams = async (_, text) => {
    if (!isReachable) throw new Error("the name server does not answer");
    published = text;
  };

  await start({
    "web.service": `${service}[X-Fleet]\nGlobal=yes\n[X-Flotilla]\nPort=https:443\n`,
    "dns.service": `${pinned}[X-Flotilla]\nUpstream=WEB=web.service\nUpstreamTTL=60\n`,
  });

  await pass(70_000);
  assert.is(published.split(" ").length, 3);

  isReachable = false;
  await order(["m2"]);
  await pass(70_000);
  isReachable = true;
  await pass(55_000);
  assert.equal([published.split(" ").length, down("m2")], [2, 0]);

  await pass(40_000);
  assert.is(down("m2"), 1);
});

test("a unit that no machine takes stops it, unless it may be interrupted", async () => {
  const { order, pass, down, round, home, reboot, turn, machines } = await rebooting({ "p.service": pinned });
  await order(["m1", "m2"]);
  await pass(30_000);
  assert.match(round()?.stopped ?? "", /cannot move p\.service off machine m1: .*\n.*requires machine m1/);
  assert.is(turn(), undefined);
  assert.equal([down("m1"), down("m2")], [0, 0]);
  assert.is(home("p.service"), "m1");

  await order(["m1"], true);
  await pass(10_000);
  assert.is(down("m1"), 1);

  await reboot("m1");
  assert.is(machines["m1"]?.active.get("p.service"), "active");
  assert.equal(round()?.done, ["m1"]);
});

test("a pinned job holds up a reboot only until it has finished, and does not run again", async () => {
  const cluster = await rebooting();
  const { start, order, pass, down, round, reboot, machines, replica } = cluster;
  const { link, become } = machines.m1;
  let finish = () => {};

  link.start = async (unit) => {
    become(unit, "activating");
    await new Promise((resolve) => {
      finish = resolve;
    });
    become(unit, "inactive", { startedAtMs: cluster.clock.wall(), isGood: true });
    return "done";
  };

  await start({ "job.service": pinned.replace("\n", "\nType=oneshot\n") });
  await cluster.requests.setDrained("m1", true, "drain");
  await pass(5_000);
  assert.is(cluster.leader.drains.progress("m1").left, 1);

  finish();
  await pass(5_000);
  assert.is(replica.state.rests.get("job.service").kind, "done");
  assert.equal(cluster.leader.drains.progress("m1"), { left: 0, moving: null, stuck: [] });

  await cluster.requests.setDrained("m1", false, "undrain");
  await order(["m1"]);
  await pass(10_000);
  assert.is(down("m1"), 1);

  await reboot("m1");
  assert.equal(round().done, ["m1"]);
  assert.not.ok(machines.m1.done.includes("start job.service"));
});

test("a stopped service holds up a reboot if a failover would miss its last writes", async () => {
  const { requests, key, outcome } = await database();
  await outcome(requests.desire([saver], "inactive", key()));
  await outcome(requests.desire([unit], "loaded", key()));

  assert.is(await outcome(rebootMachines(requests, ["m1"], false, key())), "data-loss");
});

test("a machine that does not come back stops it", async () => {
  const { order, pass, round, down, turn, cutOff } = await rebooting();
  await order(["m1", "m2"]);
  await pass(5_000);
  cutOff("m1");
  await pass(600_000);
  assert.is(turn(), "m1");
  assert.is(down("m2"), 0);

  await pass(400_000);
  assert.match(round()?.stopped ?? "", "machine m1 did not come back after its reboot");
  assert.is(turn(), undefined);

  await pass(60_000);
  assert.is(down("m2"), 0);
});

test("a machine that refuses stops it, and only those that need it are planned", async () => {
  const { order, pass, round, machines, leader, turn } = await rebooting();
  machines["m2"]!.needs.reboot = "a new kernel";

  const planned = await leader.reboots.plan(["m1", "m2", "m3"], true);
  assert.equal(
    planned.map(({ machine, need }) => [machine.id, need]),
    [["m2", "a new kernel"]],
  );

  machines["m2"]!.needs.refusal = "Access denied";
  await order(["m2", "m1"]);
  await pass(5_000);
  assert.is(round()?.stopped, "machine m2 refused to reboot: Access denied");
  assert.is(turn(), undefined);
});

test("what is not well already is said at once", async () => {
  const { order, machines, home, pass, round } = await rebooting({ "x.service": service });
  machines[home("x.service") ?? ""]?.become("x.service", "failed");
  await pass(100);

  const error = await order(["m1"]).catch((error) => error);
  assert.is(error.code, "not-well");
  assert.match(error.message, "x.service failed");
  assert.is(round(), null);
});

test("a machine that has rebooted meanwhile is not rebooted again; what is cancelled ends after the present one", async () => {
  const { order, pass, reboot, round, down, turn, requests } = await rebooting();
  await order(["m1", "m2", "m3"]);
  await pass(5_000);
  assert.is(turn(), "m1");

  await reboot("m2", "other");
  await reboot("m1");
  assert.is(turn(), "m3");
  assert.is(down("m2"), 0);
  assert.equal(round()?.done, ["m1", "m2"]);

  await reboot("m3");
  await order(["m1", "m2"]);
  await pass(5_000);
  await cancelReboots(requests, "c");
  await reboot("m1", "third");
  assert.is(turn(), undefined);
  assert.is(down("m2"), 0);
  assert.equal(round()?.done, ["m1"]);
  assert.is(round()?.stopped, "cancelled by an operator");
});

test("the leader hands over before its machine goes down, and no majority is ever risked", async () => {
  const { order, leader, replica } = await rebooting();
  const hostOf = (id: string) => replica.state.machines.get(id)?.address;

  const voters = (...ids: readonly string[]): Voter[] =>
    ids.map((id) => ({ id, host: hostOf(id), isLeader: id === "m1", status: "up" }));

  const factsOf = (voters: readonly Voter[]) => ({
    voters,
    checks: { healthChecks: { of: () => undefined } },
    drainOf: () => undefined,
    pendingWithdrawal: () => undefined,
    wasSent: () => false,
    volumes: leader.syncVolumes.reboots,
  });

  const decide = (voters: readonly Voter[]) => decideReboot(leader.situation(), factsOf(voters));

  const obstacle = (id: string, voters: readonly Voter[]) =>
    rebootObstacle(leader.situation(), factsOf(voters), replica.state.machines.get(id)!);

  await order(["m1"]);
  assert.equal(decide(voters("m1", "m2", "m3")), { task: { do: "hand-over" } });

  const command = { kind: "reboot-turn", machine: "m1", bootId: "boot-of-m1", isLock: false };
  assert.equal(decide(voters("m2", "m3")), { task: { do: "propose", command } });
  assert.match(obstacle("m1", voters("m1", "m2")) ?? "", "would lose quorum");
  assert.match(obstacle("m1", voters("m1")) ?? "", "would lose quorum");
  assert.is(obstacle("m3", voters("m1")), undefined);

  const [first, ...others] = voters("m1", "m2", "m3");
  assert.is(obstacle("m1", [{ ...first!, status: "behind" }, ...others]), "member m1 is behind");
});

test("machines with exclusive units come last, and the leader's among equals", () => {
  const machines = [
    { id: "m1", hasLeader: false, exclusive: 2 },
    { id: "m2", hasLeader: true, exclusive: 0 },
    { id: "m3", hasLeader: false, exclusive: 0 },
  ];
  assert.equal(
    inRebootOrder(machines).map(({ id }) => id),
    ["m3", "m2", "m1"],
  );
});

test("a reboot waits for the running job of a timer", async () => {
  const { requests, start, order, pass, home, down, machines, leader, replica } = await rebooting();
  await requests.submit(
    [{ name: "job.service", text: `${service}Type=oneshot\n` }],
    { replace: false },
    "job",
  );

  await start({ "job.timer": "[Timer]\nOnCalendar=daily\n" });
  const host = home("job.service");
  machines[host].become("job.service", "activating");
  await order([host]);
  await pass(200_000);
  assert.equal([down(host), machines[host].active.get("job.service")], [0, "activating"]);
  assert.match(leader.reboots.waitsFor(replica.state.machines.get(host)), "job.service is still running");

  machines[host].become("job.service", "inactive");
  await pass(10_000);
  assert.is(down(host), 1);
});

test("a reboot waits for an inhibitor lock", async () => {
  const { order, pass, machines, leader, replica } = await rebooting();
  machines.m1.needs.refusal = inhibited;
  await order(["m1"]);
  await pass(60_000);
  assert.is(leader.reboots.waitsFor(replica.state.machines.get("m1")), inhibited);

  delete machines.m1.needs.refusal;
  await pass(31_000);
  assert.is(leader.reboots.stepOf(replica.state.rebootTurn), "rebooting");
});

test.run();
