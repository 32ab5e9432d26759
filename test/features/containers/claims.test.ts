import { test } from "uvu";
import * as assert from "uvu/assert";
import { findProblems } from "../../../src/api/contract/health.ts";
import { describeProblem } from "../../../src/api/contract/problem.ts";
import { viewUnit } from "../../../src/api/views/unit.ts";
import { wantedOn } from "../../../src/core/reconcile/wanted.ts";
import { draftOf } from "../../../src/core/schedule/draft.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { simulateLoss } from "../../../src/features/readiness/decisions/loss.ts";
import { leading } from "../../core/leader/leading.ts";
import { finish } from "../../finish.ts";

const unit = (section, ...lines) => `[Service]\nExecStart=/bin/podman\n[${section}]\n${lines.join("\n")}\n`;
const container = (...lines) => unit("X-Container", ...lines);
const port = (value) => container(`PublishPort=${value}`);
const subnet = (value, ...lines) => unit("X-Network", `Subnet=${value}`, ...lines);
const cache = container("ContainerName=cache");
const [a, b] = ["a.service", "b.service"];

for (const [first, second, claim] of [
  [cache, cache, "the container name cache"],
  [container("ContainerName=%N"), container("PodmanArgs=--init --name a"), "the container name a"],
  [port("127.0.0.1:5432:5432"), port("127.0.0.1:5432:80/tcp"), "port 5432"],
  [port("81:80"), port("[::1]:81:80"), "port 81"],
  [port("0.0.0.0:82:80"), container('PodmanArgs="--publish=127.0.0.1:82:80"'), "port 82"],
  [unit("X-Flotilla", "Port=db:83"), port("127.0.0.1:83:80"), "port 83"],
  [port("127.0.0.1:84:80"), unit("X-Flotilla", "Port=db:84"), "port 84"],
  [port("15000:1/udp"), port("10000-20000:10000-20000/udp"), "port 15000/udp"],
  [subnet("172.28.0.0/24"), subnet("172.28.0.0/24"), "the subnet 172.28.0.0/24"],
  [subnet("172.28.9.1/16"), subnet("172.28.5.0/24"), "the subnet 172.28.5.0/24"],
  [subnet("fd00:1:0:7::/64"), subnet("FD00:1::/48"), "the subnet FD00:1::/48"],
  [
    ...["10.1.0.0/24", "10.2.0.0/24"].map((one) => subnet(one, "PodmanArgs=--interface-name=br")),
    "the bridge br",
  ],
]) {
  test(`a failover does not take ${claim} from a neighbour, as its rehearsal predicts`, async () => {
    const { start, home, leader, cutOff, pass } = await leading("m1", "m2");
    await start({ [a]: first, [b]: second });

    const { groups } = finish(simulateLoss(leader.situation(), finish(draftOf(leader.view)), "m2", false));
    assert.match(groups[0].refusals[0]?.message ?? "", `${b} needs ${claim}, which ${a} uses`);

    cutOff("m2");
    await pass(20_000);
    assert.equal([home(a), home(b)], ["m1", undefined]);
  });
}

test("units that can work side by side share a machine", async () => {
  const twice = [
    port("80"),
    port("127.0.0.1::80"),
    port("127.0.0.1:0:80"),
    container("ContainerName=%N"),
    container("ContainerName=$NAME", 'PodmanArgs="unbalanced'),
    container("PublishPort=90:80", "PublishPort="),
    subnet("10.1.0.0/24", "NetworkName=shared"),
    subnet("192.0.2.0/24", "Driver=macvlan"),
    subnet("nonsense/99"),
  ];

  const texts = [
    ...twice,
    ...twice,
    ...["127.0.0.1:80:80", "127.0.0.2:80:80", "80:80/udp", "0.0.0.0:81:80", "[::1]:81:80"].map(port),
    ...["10.1.1.0/24", "::a01:0/112", "fd00:1::/64", "fd00:1:0:1::/64"].map((one) => subnet(one)),
    unit("X-Flotilla", "Port=web:80", "Address=198.51.100.1/24").replace("podman", "web 198.51.100.1:80"),
  ];

  const { start, home } = await leading("m1");
  await start(Object.fromEntries(texts.map((text, index) => [`u${index}.service`, text])));

  assert.equal(
    texts.filter((_, index) => !home(`u${index}.service`)),
    [],
  );
});

test("a release cannot take a neighbour's name, but a collision from before the upgrade is only reported", async () => {
  const { start, leader, pass, machines } = await leading("m1");
  await start({ [a]: cache, [b]: container() });

  const error = await start({ [b]: cache }).catch((error) => error);
  assert.match(
    error?.message ?? "",
    /needs the container name cache, which a.service uses on .*nothing was changed/,
  );

  const units = [{ name: b, text: cache, hash: parseUnit(b, cache).hash }];
  await leader.propose({
    kind: "submit",
    units,
    replace: true,
    again: [],
    wereGlobal: [],
    desired: "launched",
  });

  await start({ [b]: `${cache}Image=next\n` });
  await pass(10_000);

  assert.equal(
    [a, b].map((name) => machines.m1.active.get(name)),
    ["active", "active"],
  );

  const views = [a, b].map((name) => viewUnit(leader, name));
  const problems = findProblems({ leader: "here", members: [], machines: [], volumes: [], units: views });
  assert.match(
    problems.map(describeProblem).join(),
    "a.service shares the container name cache with b.service",
  );
});

const job = `${cache}[Service]\nType=oneshot\n`;

const submit = ({ requests }, name, text, desired) =>
  requests.submit([{ name, text }], { desired, replace: true });

for (const [what, text, desired] of [
  ["a job", job, "launched"],
  ["a unit that is only loaded", cache, "loaded"],
  ["a global job", `${job}[X-Fleet]\nGlobal=true\n`, "launched"],
]) {
  test(`${what} may take a neighbour's name with a warning, as they need not run at once`, async () => {
    const cluster = await leading("m1");
    await cluster.start({ [a]: cache });
    await submit(cluster, b, text.replace("=cache", "=other"), desired);
    await cluster.pass(5_000);

    const [{ warnings }] = await submit(cluster, b, text, desired);
    assert.match(warnings[0].message, "b.service shares the container name cache with a.service");
  });
}

test("units that take turns share their only machine, but do not start at once", async () => {
  const cluster = await leading("m1");
  const text = port("127.0.0.1:80:80");
  await cluster.start({ [a]: text });
  await submit(cluster, b, text, "loaded");
  await cluster.pass(5_000);
  assert.is(cluster.home(b), "m1");
  assert.is((await submit(cluster, b, text, "launched").catch((error) => error)).code, "port-taken");

  await submit(cluster, a, text, "loaded");
  await cluster.start({ [b]: text });
  assert.is(cluster.machines.m1.active.get(b), "active");
});

test("a stopped service keeps its claim against a unit that could run elsewhere", async () => {
  const cluster = await leading("m1", "m2");
  await cluster.start({ [a]: cache, [b]: cache });
  await submit(cluster, a, cache, "loaded");
  cluster.cutOff("m2");
  await cluster.pass(20_000);
  assert.is(cluster.home(b), undefined);
});

test("jobs with one name may outnumber the machines", async () => {
  const cluster = await leading("m1", "m2");
  for (const name of [a, b, "c.service"]) await submit(cluster, name, job, "loaded");
  await cluster.pass(5_000);
  assert.ok([a, b, "c.service"].every((name) => cluster.home(name)));
});

test("a network first removes those that its rivals may have left on the machine, and no others", async () => {
  const { start, leader } = await leading("m1", "m2");
  await start({
    [a]: subnet("10.1.0.0/24", "NetworkName=own"),
    "b-network.service": subnet("10.1.0.0/16"),
    "c.service": subnet("10.2.0.0/24", "NetworkName=other"),
  });

  assert.match(JSON.stringify(wantedOn(leader.view, "m1", a)), /stale-networks.sh systemd-b\\n/);
});

test.run();
