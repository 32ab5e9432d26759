import { test } from "uvu";
import * as assert from "uvu/assert";
import { runProblem } from "../../../../src/api/contract/run-problem.ts";
import { statusOn } from "../../../../src/api/contract/unit-status.ts";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { createDirectory, lookUp } from "../../../../src/features/dns/decisions.ts";
import { createPortChecks } from "../../../../src/features/health/controller/ports.ts";
import { requestRollout } from "../../../../src/features/rollouts/requests.ts";
import { leading } from "../../../core/leader/leading.ts";

const name = "app.service";
const PROXY = "[Service]\nExecStart=/bin/proxy\n[X-Fleet]\nGlobal=yes\n[X-Flotilla]\n";
const CHECKED = "HealthCheck=http:8080/\nOnUnhealthy=restart\n";

const app = (options = "", version = 1) =>
  `[Service]\nExecStart=/bin/app v${version}\n[X-Flotilla]\nPort=http:8080\n${options}`;

const heldBy = (unit, more = {}) => ({
  pid: 77,
  name: "node",
  cgroup: `/system.slice/${unit}`,
  isOlder: false,
  ...more,
});

const on = (address, ...holders) => ({ port: 8080, address, isLoopback: address === "0100007F", holders });
const everywhere = on("00000000", heldBy(name));
const loopback = on("0100007F", heldBy(name));
const neighbour = on("00000000", heldBy("other.service"));
const systemd = { pid: 1, name: "systemd", cgroup: "/init.scope", isOlder: true };

async function scene(proxy = "") {
  const cluster = await leading("m1", "m2", "m3");
  const { machines, leader, replica } = cluster;

  const world = {
    listeners: (_version) => [everywhere],
    /** Why a connection fails. By default it succeeds if anything listens beyond loopback. */
    error: (_from, to) =>
      listenersOn(to).some(({ isLoopback }) => !isLoopback) ? undefined : "Connection refused",
    calls: [],
  };

  const versionOn = (id) => /v\d/.exec(machines[id].files.get(`/run/systemd/system/${name}`))[0];
  const listenersOn = (id) => world.listeners(versionOn(id));
  for (const [id, { link }] of Object.entries(machines)) {
    link.findListeners = async () => {
      world.calls.push("list");
      return listenersOn(id);
    };

    link.tryPort = async (host) => {
      world.calls.push(`connect from ${id}`);
      return world.error(id, [...replica.state.machines.values()].find(({ address }) => address === host).id);
    };
  }

  const directory = createDirectory(replica);
  if (proxy) await cluster.start({ "proxy.service": PROXY + proxy });

  const view = () => viewUnit(leader, name);
  const done = () => Object.values(machines).flatMap((machine) => machine.done);
  return {
    ...{ ...cluster, world, view },
    code: () => statusOn(view(), view().observed[0]).code,
    isInDns: () => lookUp(leader, directory, new Map(), "app").places?.length > 0,
    starts: () => done().filter((step) => /^(re)?start app/.test(step)).length,
    lists: (id = "m1") => machines[id].done.filter((step) => step.startsWith("upstreams")),
  };
}

const UPSTREAM = `Upstream=APP=${name}\n`;

for (const [kind, proxy, options] of [
  ["with a health check", UPSTREAM, CHECKED],
  ["without a health check", UPSTREAM, ""],
  ["without a proxy", "", ""],
  ["of a global unit", UPSTREAM, "[X-Fleet]\nGlobal=yes\n"],
]) {
  test(`a release that listens on loopback is rolled back, ${kind}`, async () => {
    const { world, start, requests, pass, replica, code } = await scene(proxy);
    world.listeners = (version) => [version === "v2" ? loopback : everywhere];
    await start({ [name]: app(options) });
    await requestRollout(requests, { units: [{ name, text: app(options, 2) }] }, "release");
    await pass(30_000);

    const { phase, reason } = replica.state.rollouts.get(name);
    assert.is(phase, "failed");
    assert.match(reason, /port 8080 listens on loopback only; make the service listen on all addresses/);
    assert.not.match(reason, "HealthStartPeriod");
    assert.is(replica.state.units.get(name).text, app(options));
    assert.is(code(), "running");
  });
}

test("a loopback listener is a warning while its definition is that of an earlier release", async () => {
  const { world, start, requests, pass, replica, leader, code, view } = await scene();
  world.listeners = () => [loopback];
  replica.state.format = 10;
  await start({ [name]: app() });
  await leader.propose({ kind: "raise-format", to: 12 });
  await pass(30_000);
  assert.equal([code(), replica.state.format], ["running", 12]);
  assert.match(view().portWarning, "loopback only");

  await requestRollout(requests, { units: [{ name, text: app("", 2) }] }, "release");
  await pass(60_000);
  assert.equal([replica.state.rollouts.get(name).phase, code()], ["failed", "running"]);
});

test("a release that repairs the port is not blamed for the previous process", async () => {
  const { world, start, requests, pass, replica, machines, home, code } = await scene(UPSTREAM);
  world.listeners = () => [loopback];
  await start({ [name]: app() });
  await pass(30_000);
  assert.is(code(), "port-unreachable");

  const { link } = machines[home(name)];
  const { restart } = link;
  let endStop = () => {};
  const stopped = new Promise((resolve) => (endStop = resolve));

  link.restart = (unit) => stopped.then(() => restart(unit));
  await requestRollout(requests, { units: [{ name, text: app("", 2) }] }, "release");
  await pass(3_000);
  world.listeners = () => [everywhere];
  endStop();
  await pass(30_000);
  assert.is(replica.state.units.get(name).text, app("", 2));
});

for (const [kind, proxy, options] of [
  ["Upstream=", UPSTREAM, ""],
  ["Route=", "Proxy=shared\n", "Route=http://app.test\n"],
]) {
  test(`a firewall that blocks a proxy with ${kind} is a problem, and restarts nothing`, async () => {
    const { world, start, pass, view, home, starts, code, lists, isInDns } = await scene(proxy);
    await start({ [name]: app(CHECKED + options) });

    const [first, { error }] = [home(name), world];
    world.error = (from, to) => (from === to ? undefined : "no answer within 2 s");
    await pass(300_000);

    assert.match(
      runProblem(view()).detail,
      /port 8080 is not reachable from the proxy on .*, .*: no answer.*firewall/,
    );
    assert.equal([code(), home(name), starts()], ["port-unreachable", first, 1]);
    assert.match(lists(first).at(-1), ":8080", "the proxy on its own machine can still use it");
    assert.ok(isInDns(), "other clients may reach it");

    world.error = error;
    await pass(11_000);
    assert.is(runProblem(view()), undefined);
  });
}

for (const [kind, listeners] of [
  ["instead of the unit", [neighbour]],
  ["with SO_REUSEPORT", [everywhere, neighbour]],
  [
    "where the health check connects",
    [on("0B0200C0", heldBy(name)), on("0100007F", heldBy("other.service"))],
  ],
  ["through a socket unit of the machine", [on("00000000", systemd)]],
  [
    "in a login session",
    [on("00000000", heldBy("", { cgroup: "/user.slice/session-1.scope", isOlder: true }))],
  ],
]) {
  test(`a neighbour that listens ${kind} gets no clients, although it passes the health check`, async () => {
    const { world, start, pass, view, code, isInDns, lists, starts } = await scene(UPSTREAM);
    world.listeners = () => listeners;
    await start({ [name]: app(CHECKED) });
    await pass(60_000);
    assert.match(runProblem(view()).detail, /port 8080 is held by another process: \w+ \(PID \d+/);
    assert.equal([code(), isInDns(), starts()], ["port-taken", false, 1]);
    assert.not.match(lists().join(), ":8080");
  });
}

test("a proxy drops a unit whose port a neighbour takes later", async () => {
  const { world, start, pass, lists } = await scene(UPSTREAM);
  await start({ [name]: app() });
  assert.match(lists().at(-1), ":8080");

  world.listeners = () => [neighbour];
  await pass(31_000);
  assert.not.match(lists().at(-1), ":8080");
});

test("a proxy keeps the only instance while the leader cannot reach its machine", async () => {
  const { start, pass, lists, cutOff } = await scene(UPSTREAM);
  await start({ [name]: app("[X-Fleet]\nMachineID=m2\n") });
  cutOff("m2");
  await pass(500);
  assert.match(lists().at(-1), ":8080");
});

test("a proxy keeps an idle service whose socket unit listens", async () => {
  const { start, pass, lists, machines, home } = await scene(UPSTREAM);
  await start({ [name]: app(), "app.socket": "[Socket]\nListenStream=8080\n" });
  machines[home(name)].become(name, "inactive");
  await pass(5_000);
  assert.match(lists().at(-1), ":8080");
});

const blocked = () => "no answer within 2 s";

for (const [kind, listeners, error, units = { [name]: app() }] of [
  [
    "a container that conmon publishes",
    [on("00000000", heldBy("", { cgroup: "/machine.slice/libpod-conmon-1.scope" }))],
  ],
  ["a container that docker-proxy publishes", [on("00000000", heldBy("docker.service", { isOlder: true }))]],
  [
    "a container that a user's engine publishes",
    [on("00000000", heldBy("", { cgroup: "/user.slice/user@1000.service/docker.service", isOlder: true }))],
  ],
  ["a port that NAT rules forward", [], () => undefined],
  [
    "a port that NAT rules forward only from outside",
    [],
    (from, to) => (from === to ? "refused" : undefined),
  ],
  ["a socket of the kernel", [on("00000000")]],
  ["a virtual address", [on("320200C0", heldBy(name))], blocked],
  ["a firewall that admits only some clients", [everywhere], blocked],
  ["a UDP port", [], blocked, { [name]: app().replace("8080", "8080/udp") }],
  ["one of two ports", [everywhere], blocked, { [name]: app("Port=debug:9229\n") }],
  ["a proxy without routes", [], blocked, { [name]: app("Proxy=shared\n") }],
  [
    "socket activation",
    [on("00000000", systemd)],
    undefined,
    { [name]: app(), "app.socket": "[Socket]\nListenStream=8080\n" },
  ],
  [
    "loopback with a client in the group",
    [loopback],
    undefined,
    { [name]: app(), "client.service": `[Service]\nExecStart=/bin/x\n[X-Fleet]\nMachineOf=${name}\n` },
  ],
]) {
  test(`ready: ${kind}`, async () => {
    const { world, start, pass, code, view } = await scene();
    Object.assign(world, { listeners: () => listeners }, error && { error });
    await start(units);
    await pass(2_000);
    assert.equal([code(), view().health], ["running", null]);

    await pass(120_000);
    assert.is(code(), "running");
  });
}

test("a unit is starting until it listens, and unhealthy if it never does", async () => {
  const { world, start, pass, code, isInDns, view } = await scene();
  world.listeners = () => [];
  await start({ [name]: app() });
  await pass(80_000);
  assert.equal([code(), isInDns()], ["not-healthy-yet", false]);

  await pass(30_000);
  assert.equal([code(), view().health.reason], ["unhealthy", "nothing listens on port 8080"]);

  world.listeners = () => [everywhere];
  await pass(11_000);
  assert.equal([code(), isInDns()], ["running", true]);
});

test("a port that opens in the middle of a check is not taken for a firewall", async () => {
  const { world, start, pass, code } = await scene(UPSTREAM);
  world.listeners = () => [];
  await start({ [name]: app() });
  await pass(20_000);

  world.error = (from) => {
    world.listeners = () => [everywhere];
    return from === "m1" ? "Connection refused" : undefined;
  };

  while (world.listeners().length === 0) await pass(100);
  assert.is(code(), "not-healthy-yet");
});

test("a check that cannot run says why, and leaves a unit alone that has passed", async () => {
  const { world, start, pass, code, view } = await scene();

  const broken = () => {
    throw new Error("find is not installed");
  };

  world.listeners = broken;
  await start({ [name]: app() });
  await pass(15_000);
  assert.is(code(), "check-unable");
  assert.match(view().health.reason, "find is not installed");

  world.listeners = () => [everywhere];
  await pass(15_000);
  world.listeners = broken;
  await pass(120_000);
  assert.is(code(), "running");
});

for (const [kind, proxy, options, waits] of [
  ["does not wait for the check", "", "", false],
  ["waits for the check before a proxy sends requests", UPSTREAM, "", true],
  ["waits for the check before a health check counts", "", CHECKED, true],
]) {
  test(`a failover ${kind}`, async () => {
    const { start, pass, home, cutOff, machines, isInDns } = await scene(proxy);
    await start({ [name]: app(options) });

    const first = home(name);
    for (const { link } of Object.values(machines)) link.findListeners = () => new Promise(() => {});
    cutOff(first);
    await pass(30_000);
    assert.is(machines[home(name)].active.get(name), "active");
    assert.is(isInDns(), !waits);
  });
}

test("a new leader keeps a running unit ready, and checks it a little later", async () => {
  const { world, start, pass, leader, replica } = await scene();
  await start({ [name]: app() });
  world.listeners = () => [neighbour];

  const checks = createPortChecks({ ...leader, observed: () => {} });
  checks.look(replica.state.units.keys());
  await pass(4_000);
  assert.equal([checks.of(name), world.calls], [undefined, ["list"]]);

  await pass(2_000);
  assert.is(checks.of(name).code, "port-taken");
});

test("a working port costs one command every 30 s", async () => {
  const { world, start, pass } = await scene();
  await start({ [name]: app() });
  await pass(60_000);
  assert.equal(world.calls, ["list", "list", "list"]);
});

test("a closed port of a container is reported with the container's own port", async () => {
  const { world, start, pass, view } = await scene(UPSTREAM);
  world.error = () => "Connection refused";
  await start({ [name]: app("[X-Container]\nPublishPort=8080:53/udp\nPublishPort=8079-8080:80-81\n") });
  await pass(5_000);
  assert.match(JSON.stringify(view()), /port 81 of the container, .* on all addresses/);
});

test.run();
