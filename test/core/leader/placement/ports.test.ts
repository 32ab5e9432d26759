import { test } from "uvu";
import * as assert from "uvu/assert";
import { findProblems } from "../../../../src/api/contract/health.ts";
import { describeProblem } from "../../../../src/api/contract/problem.ts";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { draftOf } from "../../../../src/core/schedule/draft.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { simulateLoss } from "../../../../src/features/readiness/decisions/loss.ts";
import { requestRollout } from "../../../../src/features/rollouts/requests.ts";
import { finish } from "../../../finish.ts";
import { machine } from "../../cluster/state.ts";
import { leading } from "../leading.ts";
import { holdStop } from "../link.ts";

const service = (port, fleet = "", version = 1) =>
  `[Service]\nExecStart=/bin/web ${version}\n[X-Fleet]\n${fleet}\n[X-Flotilla]\nPort=http:${port}\n`;

const global = (port, fleet = "") => service(port, `Global=yes\n${fleet}`);

async function scene(...machines) {
  const cluster = await leading(...machines);
  const { leader, replica } = cluster;
  return {
    ...cluster,
    refusals: (unit) => leader.placer.refusals(unit).filter(({ constraint }) => constraint === "Port="),
    runsOn: (unit) =>
      Object.keys(cluster.machines).filter((id) => cluster.machines[id].active.get(unit) === "active"),
    /** Stores units without the checks of a submission, as release 0.5.0 did. */
    store: async (texts) => {
      const units = Object.entries(texts).map(([name, text]) => ({
        name,
        text,
        hash: parseUnit(name, text).hash,
      }));

      const order = { kind: "submit", units, replace: true, again: [], wereGlobal: [], desired: "launched" };
      assert.ok((await leader.propose(order)).ok);
      await cluster.pass(1_000);
    },
    problems: () => {
      const units = [...replica.state.units.keys()].map((name) => viewUnit(leader, name));
      return findProblems({ leader: "here", members: [], machines: [], volumes: [], units })
        .filter(({ kind }) => kind === "port-collision")
        .map(describeProblem);
    },
  };
}

const refusalOf = (order) =>
  order.then(
    () => "accepted",
    ({ code, message, hint }) => `${code}: ${message} (${hint})`,
  );

test("units with the same port get different machines, and one too many waits until the port is free", async () => {
  const { start, home, refusals, requests, pass } = await scene("m1", "m2");
  await start({ "a.service": service(80), "b.service": service(80), "c.service": service(80) });
  assert.equal([home("a.service"), home("b.service"), home("c.service")], ["m1", "m2", undefined]);
  assert.equal(
    refusals("c.service").map(({ message }) => message),
    ["c.service needs port 80, which a.service uses", "c.service needs port 80, which b.service uses"],
  );

  await start({ "udp.service": service("80/udp") });
  assert.ok(home("udp.service"));

  await requests.desire(["b.service"], "inactive", "unload");
  await pass(1_000);
  assert.is(home("c.service"), "m2");
});

test("a failover avoids the port's machine, although that has the fewest units", async () => {
  const { start, home, cutOff, pass } = await scene("m1", "m2", "m3");
  await start({ "a.service": service(80), "c.service": service(80), "x.service": service(81) });
  await start({ "y.service": service(82, "MachineID=m3") });
  cutOff("m1");
  await pass(60_000);
  assert.equal([home("a.service"), home("c.service")], ["m3", "m2"]);
});

test("a rehearsal and a move both refuse the only other machine", async () => {
  const { start, leader, requests } = await scene("m1", "m2");
  await start({ "a.service": service(80), "c.service": service(80) });

  const { groups } = finish(simulateLoss(leader.situation(), finish(draftOf(leader.view)), "m1", false));
  assert.equal(
    groups.map(({ to, refusals }) => [to, refusals.map(({ constraint }) => constraint)]),
    [[undefined, ["Port="]]],
  );
  assert.match(await refusalOf(requests.move("a.service", "m2", "move")), /^move-refused: .*needs port 80/s);
});

test("two moves at once do not aim at the same port", async () => {
  const { start, requests, pass, home } = await scene("m1", "m2", "m3");
  await start({ "a.service": service(80), "c.service": service(80) });

  const moves = ["a.service", "c.service"].map((unit) => refusalOf(requests.move(unit, "m3", unit)));
  await pass(10_000);
  assert.equal([home("a.service"), home("c.service")], ["m3", "m2"]);
  assert.match(await moves[1], /^move-refused/);
});

test("a destroyed unit keeps its port until it has stopped", async () => {
  const { start, requests, machines, pass, home } = await scene("m1");
  await start({ "old.service": service(80), "new.service": service(80) });

  const release = holdStop(machines.m1, "old.service");
  await requests.destroy(["old.service"], "destroy");
  await pass(1_000);
  assert.is(home("new.service"), undefined);

  release();
  await pass(1_000);
  assert.is(home("new.service"), "m1");
});

test("a socket and its service may both declare their port", async () => {
  const { start, home, problems } = await scene("m1");
  const socket = "[Socket]\nListenStream=80\n[X-Flotilla]\nPort=http:80\n";
  await start({ "a.service": service(80), "a.socket": socket });
  assert.equal([home("a.service"), home("a.socket"), problems()], ["m1", "m1", []]);
});

test("a second proxy is refused, however it would come to share a machine", async () => {
  const edge = machine("m1", { metadata: { edge: "yes" } });
  const { start, requests, replica, runsOn } = await scene(edge, "m2");
  await start({ "ingress.service": global(80, "MachineMetadata=edge=yes") });

  assert.match(
    await refusalOf(start({ "a-proxy.service": global(80) })),
    /^port-taken: a-proxy.service needs port 80, which ingress.service uses on .*; nothing was changed/,
  );
  assert.not.ok(replica.state.units.has("a-proxy.service"));

  await requests.submit([{ name: "a-proxy.service", text: global(80) }], { replace: false }, "submit");
  assert.match(await refusalOf(requests.desire(["a-proxy.service"], "launched", "start")), /^port-taken/);

  await start({ "inner.service": global(80, "MachineMetadata=inner=yes") });
  const label = (id) => refusalOf(requests.setMetadata([{ machine: id, key: "inner", value: "yes" }], id));
  assert.match(await label("m1"), /^port-taken/);
  assert.is(await label("m2"), "accepted");

  const both = machine("m3", { metadata: { edge: "yes", inner: "yes" } });
  assert.match(await refusalOf(requests.enrol(both, "enrol")), /^port-taken/);
  assert.equal(runsOn("ingress.service"), ["m1"]);
});

test("global and placed units keep their ports from each other", async () => {
  const { start, home } = await scene(machine("m1", { metadata: { edge: "yes" } }), "m2");
  await start({ "ingress.service": global(80, "MachineMetadata=edge=yes") });
  await start({ "a.service": service(80), "b.service": service(81) });
  assert.is(home("a.service"), "m2");
  assert.match(await refusalOf(start({ "agent.service": global(81) })), /^port-taken: .*b.service uses/);
});

test("a release that takes a neighbour's port is refused before anything stops", async () => {
  const { start, requests, replica } = await scene("m1");
  await start({ "a.service": service(80), "b.service": service(81) });

  const units = [{ name: "b.service", text: service(80) }];
  assert.match(
    await refusalOf(requestRollout(requests, { units }, "roll")),
    /^port-taken: .*flotillactl move b.service/,
  );
  assert.is(replica.state.units.get("b.service").text, service(81));
  assert.is(await refusalOf(start({ "a.service": service(81), "b.service": service(80) })), "accepted");
});

test("units that collided before the upgrade keep running and can be released, and are reported", async () => {
  const { start, store, runsOn, problems, requests, pass } = await scene("m1");
  await start({ "a.service": service(80), "b.service": service(81) });
  await store({ "b.service": service(80), "p.service": global(443), "q.service": global(443) });
  await start({ "b.service": service(80, "", 2) });
  await pass(10_000);
  for (const unit of ["a", "b", "p", "q"]) assert.equal(runsOn(`${unit}.service`), ["m1"]);

  assert.equal(
    problems().map((line) => line.replace(/ on .*/, "")),
    ["a.service shares port 80 with b.service", "p.service shares port 443 with q.service"],
  );

  await start({ "b.service": service(81) });
  await requests.desire(["q.service"], "inactive", "unload");
  assert.equal(problems(), []);

  await store({ "q.service": global(443) });
  assert.is(await refusalOf(requests.enrol(machine("m2"), "enrol")), "accepted");
});

test("units that can run nowhere else return to their machine together, and nothing takes their port meanwhile", async () => {
  const { start, store, cutOff, pass, home } = await scene("m1");
  await start({ "a.service": service(80, "MachineID=m1"), "b.service": service(81, "MachineID=m1") });
  await store({ "b.service": service(80, "MachineID=m1") });
  await start({ "0.service": service(80) });

  const reachAgain = cutOff("m1");
  await pass(60_000);
  assert.is(home("a.service"), undefined);

  reachAgain();
  await pass(20_000);
  assert.equal([home("a.service"), home("b.service"), home("0.service")], ["m1", "m1", undefined]);
});

test("a unit that was unloaded does not return to a port that another one has taken since", async () => {
  const { start, requests, pass, home } = await scene("m1");
  await start({ "blue.service": service(80, "MachineID=m1") });
  await requests.desire(["blue.service"], "inactive", "unload");
  await pass(1_000);
  await start({ "green.service": service(80, "MachineID=m1") });
  await requests.desire(["blue.service"], "launched", "start");
  await pass(1_000);
  assert.equal([home("blue.service"), home("green.service")], [undefined, "m1"]);
});

/** Starts v1, v2 and so on, each with a virtual address. `listening` gives the addresses of its sockets in the kernel's notation. */
async function withAddresses(machines, count, command, listening, port = "80") {
  const cluster = await scene(...machines);
  for (const { link } of Object.values(cluster.machines)) {
    link.findListeners = async (unit) =>
      listening(unit[1]).map((address) => ({ port: 80, address, isLoopback: false, holders: [] }));
  }

  const numbers = Array.from({ length: count }, (_, index) => index + 1);
  const text = (n) => `${service(port, "", command(`198.51.100.${n}`))}Address=198.51.100.${n}/24\n`;
  await cluster.start(Object.fromEntries(numbers.map((n) => [`v${n}.service`, text(n)])));
  await cluster.pass(5_000);

  return { ...cluster, homes: () => numbers.map((n) => cluster.home(`v${n}.service`)) };
}

const own = (n) => [`0${n}6433C6`];

for (const [how, command, listening, port] of [
  ["in their commands", (ip) => `-p ${ip}:80 --db 127.0.0.1:5432`, own],
  ["in files of the machines", () => "/etc/web.conf", own],
  ["on IPv6 sockets", () => "", (n) => [`0000000000000000FFFF0000${own(n)}`]],
  ["for UDP", (ip) => `--listen-address=${ip}`, () => [], "53/udp"],
]) {
  test(`units that bind their own addresses ${how} share a port, also after a failover`, async () => {
    const { homes, cutOff, pass, problems } = await withAddresses(["m1", "m2"], 3, command, listening, port);
    assert.equal(homes(), ["m1", "m2", "m1"]);

    cutOff("m1");
    await pass(60_000);
    assert.equal([homes(), problems()], [["m2", "m2", "m2"], []]);
  });
}

for (const [where, listening] of [
  ["all addresses", () => ["00000000"]],
  ["all IPv6 addresses", () => ["0".repeat(32)]],
  ["loopback too", (n) => [...own(n), "0100007F"]],
  ["the address of their machine", (n) => [`0${n}0200C0`]],
]) {
  test(`units with virtual addresses stay apart if they listen on ${where}`, async () => {
    const { homes, cutOff, pass } = await withAddresses(
      ["m1", "m2"],
      2,
      (ip) => `--announce ${ip}`,
      listening,
    );

    cutOff("m1");
    await pass(60_000);
    assert.equal(homes(), [undefined, "m2"]);
  });
}

test("a unit that has never run does not join one that also listens on loopback", async () => {
  const { homes } = await withAddresses(
    ["m1"],
    2,
    () => "",
    (n) => [...own(n), "0100007F"],
  );
  assert.equal(homes(), ["m1", undefined]);
});

test.run();
