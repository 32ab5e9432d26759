import { Resolver } from "node:dns/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { unitFile } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openScene } from "../fixtures/scene.ts";

// Names of what runs, asked of every member over the network, while redis and its machine come and go.

const scene = await openScene(import.meta.url, "[dns]\n\n");
const { rig, expect, write } = scene;
const redis = "app-redis.service";

const resolverOf = (machine: Machine): Resolver => {
  const resolver = new Resolver({ timeout: 1_000, tries: 1 });
  resolver.setServers([`${machine.address}:53`]);
  return resolver;
};

const told = (machine: Machine, name: string): Promise<string> =>
  resolverOf(machine)
    .resolve4(name)
    .then(
      (addresses) => addresses.sort().join(" "),
      (error) => error.code,
    );

const others = (machine: Machine) => rig.machines.filter(({ name }) => name !== machine.name);

/** Asks again and again until it is told the address; when that was, in milliseconds since the epoch. */
async function toldSince(machine: Machine, name: string, isIt: (answer: string) => boolean): Promise<number> {
  for (const until = Date.now() + 30_000; Date.now() < until;) {
    if (isIt(await told(machine, name))) return Date.now();
    await new Promise((resolve) => setTimeout(resolve, 5));
  }

  throw new Error(`${machine.name} never told ${name}`);
}

const activeSince = async (machine: Machine): Promise<number> => {
  const shown = await machine.exec(
    "systemctl",
    "show",
    redis,
    "--timestamp=us+utc",
    "-P",
    "ActiveEnterTimestamp",
  );

  const [, day, time] = /(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d\.\d{3})/.exec(shown) ?? [];
  return Date.parse(`${day}T${time}Z`);
};

test("every member tells where redis is, and by which port", async () => {
  await expect("load", unitFile("mnt-data.mount"));
  await expect("start", unitFile(redis));

  const home = await scene.home(redis);
  for (const machine of rig.machines) {
    assert.is(await told(machine, "app-redis.flotilla"), home.address, machine.name);
    assert.is(await told(machine, "nobody.flotilla"), "ENOTFOUND");
    assert.is(await told(machine, "example.org"), "EREFUSED");
    assert.is(await told(machine, `${home.name}.machines.flotilla`), home.address);
  }

  await expect(
    "submit",
    write("web@.service", "[Service]", "ExecStart=/usr/bin/nc -lk 80%i", "[X-Flotilla]", "Port=http:80%i"),
  );
  await expect("start", "web@1.service", "web@2.service");

  const homes = [await scene.home("web@1.service"), await scene.home("web@2.service")].map(
    ({ address }) => address,
  );

  const [first, second] = homes;
  assert.is(await told(home, "web-1.flotilla"), first);
  assert.is(await told(home, "2.web.flotilla"), second);
  assert.is(await told(home, "web.flotilla"), [...new Set(homes)].sort().join(" "));

  const services = await resolverOf(home).resolveSrv("_http._tcp.web.flotilla");
  assert.equal(services.map(({ port }) => port).sort(), [801, 802]);

  for (const { name } of services) assert.match(await told(home, name), /^198\.18\./);
  await expect("stop", "web@1.service");
  assert.is(await told(home, "web-1.flotilla"), "ENODATA");
});

test("after a move and after a power cut every member tells it at once", async () => {
  const from = await scene.home(redis);
  const [to] = others(from) as [Machine];
  const moving = Promise.all(
    rig.machines.map((m) => toldSince(m, "app-redis.flotilla", (a) => a === to.address)),
  );

  await expect("move", redis, to.address);
  await allTell(rig.machines, to);

  const moved = (await moving).map((at) => at);
  const began = await activeSince(to);
  report("move", moved, began);

  const left = others(to);
  const isLeft = (answer: string) => left.some(({ address }) => address === answer);
  const cutAt = Date.now();
  to.partition();
  await to.kill();

  const telling = Promise.all(left.map((machine) => toldSince(machine, "app-redis.flotilla", isLeft)));
  await waitUntil(30_000, "redis runs elsewhere", async () => {
    const unit = await scene.unit(redis).catch(() => undefined);
    return unit?.machine?.address !== to.address && unit?.observed[0]?.active === "active";
  });

  const home = await scene.home(redis);
  await allTell(left, home);

  const toldAt = await telling;
  report("takeover", toldAt, await activeSince(home));
  console.log(`  told everywhere ${((Math.max(...toldAt) - cutAt) / 1000).toFixed(2)} s after the power cut`);
  to.heal();
  await to.boot();
  await scene.untilWhole();
});

/** Once the cluster knows where redis runs, the very next answer of every member says so. */
async function allTell(members: readonly Machine[], home: Machine): Promise<void> {
  for (const member of members) {
    assert.is(await told(member, "app-redis.flotilla"), home.address, member.name);
  }
}

function report(what: string, toldAt: readonly number[], activeAt: number): void {
  const late = toldAt.map((at) => Math.round(at - activeAt));
  console.log(`  ${what}: told ${late.join(", ")} ms after systemd called it active`);
}

test("a member that reaches no leader tells nothing rather than what was", async () => {
  const home = await scene.home(redis);
  const [one, other] = others(home) as [Machine, Machine];
  const before = await told(one, "app-redis.flotilla");
  assert.is(before, home.address);

  for (const machine of [home, other]) {
    await machine.exec("systemctl", "kill", "--signal=STOP", "flotillad.service");
  }

  await waitUntil(
    10_000,
    "it has no answer",
    async () => (await told(one, "app-redis.flotilla")) === "EREFUSED",
  );

  assert.is(await told(one, "example.org"), "EREFUSED");

  for (const machine of [home, other]) {
    await machine.exec("systemctl", "kill", "--signal=CONT", "flotillad.service");
  }

  await scene.untilWhole();

  // Its lease may have expired meanwhile, so redis may still move.
  await waitUntil(
    20_000,
    "it tells again",
    async () => (await told(one, "app-redis.flotilla")) === (await scene.unit(redis))?.machine?.address,
  );
});

test.run();
