import { test } from "uvu";
import * as assert from "uvu/assert";
import { createDirectory, lookUp, namesOf } from "../../../../src/features/dns/decisions.ts";
import { machine } from "../../../core/cluster/state.ts";
import { leading } from "../../../core/leader/leading.ts";

const service = "[Service]\nExecStart=/bin/x\n";

test("names of units", () => {
  const hosts = (unit: string) => namesOf(unit).map(({ host }) => host);
  assert.equal(hosts("app-redis.service"), ["app-redis"]);
  assert.equal(hosts("redis@1.service"), ["redis-1", "1.redis", "redis"]);
  assert.equal(hosts("My.App_2.service"), ["my-app-2"]);
  assert.equal(hosts("redis@eu:west.service"), ["redis-eu-west", "eu-west.redis", "redis"]);
  assert.equal(hosts("redis@.service"), []);
  assert.equal(hosts("mnt-data.mount"), []);
  assert.equal(hosts(`${"a".repeat(64)}.service`), []);
});

/** A cluster with these units running, asked for names. */
async function scene(units: Readonly<Record<string, string>>, ...machines: readonly string[]) {
  const cluster = await leading(...machines);
  const directory = createDirectory(cluster.replica);
  if (Object.keys(units).length > 0) await cluster.start(units);

  const members = new Map([["192.0.2.49", "harbour.12345"]]);
  const look = (host: string) => lookUp(cluster.leader, directory, members, host);

  const told = (host: string): string => {
    const found = look(host);
    return found.kind === "found" ? found.places.map(({ address }) => address).join(" ") : found.kind;
  };

  const addressOf = (unit: string) =>
    cluster.replica.state.machines.get(cluster.home(unit) ?? "")?.address ?? "";

  return { ...cluster, look, told, addressOf };
}

test("a unit is where it is active, and nowhere else", async () => {
  const { told, machines, home, addressOf, requests, pass } = await scene(
    { "web.service": service },
    "m1",
    "m2",
  );

  const first = addressOf("web.service");
  assert.is(told("web"), first);
  assert.is(told("nobody"), "none");

  const machine = machines[home("web.service") ?? ""];
  machine?.become("web.service", "failed");
  assert.is(told("web"), "");

  machine?.become("web.service", "active");
  assert.is(told("web"), first);

  void requests.move("web.service", undefined, "move");
  await pass(3_000);
  assert.is.not(addressOf("web.service"), first);
  assert.is(told("web"), addressOf("web.service"));

  await requests.destroy(["web.service"], "destroy");
  await pass(1_000);
  assert.is(told("web"), "none");
});

test("an unhealthy unit leaves, and one that was not asked yet is unknown", async () => {
  const checked = `${service}[X-Flotilla]\nHealthCheck=tcp:80\nHealthInterval=1s\nHealthStartPeriod=0\n`;
  const { told, machines, pass, addressOf } = await scene({ "web.service": checked }, "m1");
  const machine = machines["m1"];
  assert.is(told("web"), addressOf("web.service"));

  machine?.sick.set("80", { kind: "bad", reason: "refused" });
  await pass(5_000);
  assert.is(told("web"), "");

  machine?.sick.clear();
  await pass(2_000);
  assert.is(told("web"), addressOf("web.service"));

  if (machine) machine.link.checkHealth = () => new Promise(() => {});
  machine?.become("web.service", "failed");
  machine?.become("web.service", "active");
  assert.is(told("web"), "unknown");
});

test("a machine that is not reached: unknown until it is lost, nowhere then", async () => {
  const { told, machines, leader, replica, pass } = await scene({ "web.service": service }, "m1");
  const young = { ...leader, controllers: new Map() };
  assert.equal(lookUp(young, createDirectory(replica), new Map(), "web"), { kind: "unknown" });
  assert.equal(lookUp(young, createDirectory(replica), new Map(), "m1.machines"), { kind: "unknown" });

  machines["m1"]?.link.close();
  await pass(500);
  assert.is(replica.state.machines.get("m1")?.status, "suspect");
  assert.is(told("web"), "unknown");

  await pass(10_000);
  assert.is(replica.state.machines.get("m1")?.status, "lost");
  assert.is(told("web"), "");
});

test("instances have names of their own, and one together; ports come along", async () => {
  const port = `${service}[X-Flotilla]\nPort=redis:%i metrics:9%i/udp\n`;
  const units = { "redis@1.service": port, "redis@2.service": port, "solo.service": service };
  const { told, look, addressOf } = await scene(units, "m1", "m2", "m3");
  const both = ["redis@1.service", "redis@2.service"].map(addressOf);
  assert.is(told("redis-1"), both[0]);
  assert.is(told("2.redis"), both[1]);
  assert.equal(new Set(told("redis").split(" ")), new Set(both));

  const found = look("1.redis");
  assert.equal(found.kind === "found" && found.ports, [
    { name: "redis", port: 1, protocol: "tcp" },
    { name: "metrics", port: 91, protocol: "udp" },
  ]);
});

test("a port that all instances serve is told once", async () => {
  const port = `${service}[X-Flotilla]\nPort=redis:6379\n`;
  const { look } = await scene({ "redis@1.service": port, "redis@2.service": port }, "m1", "m2");
  const found = look("redis");
  assert.equal(found.kind === "found" && found.ports, [{ name: "redis", port: 6379, protocol: "tcp" }]);
});

test("a unit's own name comes first, and a name that two have leads nowhere", async () => {
  const all = ["db.service", "db@1.service", "a.b.service", "a_b.service"];
  const units = Object.fromEntries(all.map((name) => [name, service]));
  const { told, addressOf, requests, pass } = await scene(units, "m1", "m2", "m3", "m4");
  assert.is(told("db"), addressOf("db.service"));
  assert.is(told("a-b"), "");

  await requests.destroy(["a_b.service"], "destroy");
  await pass(1_000);
  assert.is(told("a-b"), addressOf("a.b.service"));
});

test("machines, by id and by member", async () => {
  const { told } = await scene({}, "m1", "m2");
  assert.is(told("machines"), "");
  assert.is(told("m1.machines"), "192.0.2.49");
  assert.is(told("harbour.machines"), "192.0.2.49");
  assert.is(told("m9.machines"), "none");
});

test("machines, by their names, after all that they were found by before", async () => {
  const { told, requests } = await scene({}, "m1", "m2", "m3");
  const enrol = (id: string, name: string) => requests.enrol({ ...machine(id), name }, `${id} ${name}`);
  await enrol("m2", "Web.1");

  const second = told("web-1.machines");
  assert.is(second, machine("m2").address);

  await enrol("m3", "web-1");
  assert.is(told("web-1.machines"), "");

  await enrol("m3", "m1");
  assert.is(told("m1.machines"), machine("m1").address);
  assert.is(told("web-1.machines"), second);
});

test("a role is a name, told of the instance that has it, and of the last one where several claim it", async () => {
  const text = `${service}[X-Flotilla]\nMaxPerMachine=1\nRole=master redis:6379\nRole=replica redis:6379\n`;
  const units = { "redis@1.service": text, "redis@2.service": text, "solo.service": service };
  const { told, machines, home, addressOf, pass, look } = await scene(units, "m1", "m2");
  const [one, two] = ["redis@1.service", "redis@2.service"];

  const is = (unit: string, role: string) => {
    const { link } = machines[home(unit) ?? ""] ?? {};
    if (link) {
      link.checkHealth = async (check) =>
        check.kind === "redis" && check.role === role
          ? { kind: "good" }
          : { kind: "bad", reason: "it is not" };
    }
  };

  is(one, "master");
  is(two, "replica");
  await pass(1_000);
  for (const name of ["master.redis", "redis-master"]) assert.is(told(name), addressOf(one), name);
  for (const name of ["replica.redis", "redis-replica"]) assert.is(told(name), addressOf(two), name);
  for (const name of ["captain.redis", "solo-master", "master.solo", "master"]) assert.is(told(name), "none");
  is(two, "master");
  await pass(600);
  assert.is(told("redis-master"), addressOf(two));
  assert.is(told("redis-replica"), "");

  const silent = machines[home(two) ?? ""]?.link;
  if (silent) silent.checkHealth = async () => ({ kind: "bad", reason: "late", isSilent: true });
  is(one, "replica");
  await pass(3_000);
  assert.equal(look("redis-master"), { kind: "unknown" });
  assert.is(told("redis-replica"), addressOf(one));
});

test("a process whose restart waits for a failed unit stays checked and in DNS", async () => {
  const web = (port) => `${service}[X-Flotilla]\nAfter=db.service\nHealthCheck=tcp:${port}\n`;
  const { told, machines, addressOf, start, pass } = await scene(
    { "db.service": service, "web.service": web(80) },
    "m1",
  );

  let listening = 80;
  machines.m1.link.checkHealth = async ({ port }) =>
    port === listening ? { kind: "good" } : { kind: "bad", reason: "refused" };

  machines.m1.become("db.service", "failed");
  await start({ "web.service": web(81) });
  await pass(30_000);
  assert.is(told("web"), addressOf("web.service"));

  listening = undefined;
  await pass(30_000);
  assert.is(told("web"), "");
});

test.run();
