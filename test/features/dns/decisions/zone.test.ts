import { test } from "uvu";
import * as assert from "uvu/assert";
import { rcodes } from "../../../../src/features/dns/decisions/wire.ts";
import { answer } from "../../../../src/features/dns/decisions/zone.ts";
import type { Found } from "../../../../src/features/dns/decisions.ts";
import { query, type TypeName } from "./query.ts";

const redis = { name: "redis", protocol: "tcp", port: 6379 } as const;

const place = (number: number, address = `192.0.2.${number}`) => ({
  ...{ address, machine: `m${number}.machines`, ports: [redis] },
});

const appRedis: Found = { kind: "found", places: [place(1)], ports: [redis] };

const hosts: Readonly<Record<string, Found>> = {
  "app-redis": appRedis,
  web: { kind: "found", places: [place(1), place(2, "2001:db8::2"), place(3)], ports: [] },
  down: { kind: "found", places: [], ports: [redis] },
  lost: { kind: "unknown" },
  "1.redis": { kind: "found", places: [place(2)], ports: [] },
};

const names = Object.fromEntries(Object.entries(rcodes).map(([name, code]) => [code, name]));

/** `ok A 192.0.2.1`, or what else it is. */
async function ask(name: string, type: TypeName = "A", zone = "flotilla"): Promise<string> {
  const { rcode, answers, authorities } = await answer(query(name, type), zone, async (host) => {
    if (host === "broken") throw new Error("no leader");
    return hosts[host] ?? { kind: "none" };
  });
  assert.ok(answers.every((record) => !("ttl" in record) || record.ttl === 1));

  const isTold = rcode === rcodes.ok || rcode === rcodes.nothing;
  assert.is(authorities.length, Number(isTold && answers.length === 0));

  const told = answers.map((record) => {
    if (record.type === "SRV") return `SRV ${record.data.port} ${record.data.target}`;
    return `${record.type} ${"data" in record ? record.data : ""}`;
  });
  return [names[rcode], ...told].join(" ");
}

test("hosts, by the kind of their addresses", async () => {
  assert.is(await ask("app-redis.flotilla"), "ok A 192.0.2.1");
  assert.is(await ask("APP-redis.Flotilla"), "ok A 192.0.2.1");
  assert.is(await ask("1.redis.flotilla"), "ok A 192.0.2.2");
  assert.is(await ask("web.flotilla"), "ok A 192.0.2.1 A 192.0.2.3");
  assert.is(await ask("web.flotilla", "AAAA"), "ok AAAA 2001:db8::2");
  assert.is(await ask("web.flotilla", "ANY"), "ok A 192.0.2.1 AAAA 2001:db8::2 A 192.0.2.3");
});

test("NODATA for what is there without being up, or is of another kind", async () => {
  for (const [name, type] of [
    ["down.flotilla", "A"],
    ["app-redis.flotilla", "AAAA"],
    ["app-redis.flotilla", "TXT"],
    ["flotilla", "A"],
    ["flotilla", "NS"],
    ["_tcp.app-redis.flotilla", "SRV"],
    ["_redis._tcp.app-redis.flotilla", "A"],
    ["_redis._tcp.down.flotilla", "SRV"],
  ] as const) {
    assert.is(await ask(name, type), "ok", `${name} ${type}`);
  }

  assert.match(await ask("flotilla", "SOA"), /^ok SOA/);
});

test("NXDOMAIN for what is not", async () => {
  for (const name of [
    "nobody.flotilla",
    "x.app-redis.flotilla",
    "_udp.app-redis.flotilla",
    "_other._tcp.app-redis.flotilla",
    "_redis._udp.app-redis.flotilla",
    "a._redis._tcp.app-redis.flotilla",
    "_x._y._z.app-redis.flotilla",
    "a b.flotilla",
    "_redis._tcp.flotilla",
  ]) {
    assert.is(await ask(name, "SRV"), "nothing", name);
  }
});

test("SRV names ports and the machines that serve them", async () => {
  assert.is(await ask("_redis._tcp.app-redis.flotilla", "SRV"), "ok SRV 6379 m1.machines.flotilla");
  const asked = query("_redis._tcp.app-redis.flotilla", "SRV");
  const { additionals } = await answer(asked, "flotilla", async () => appRedis);
  assert.equal(additionals, [{ type: "A", name: "m1.machines.flotilla", ttl: 1, data: "192.0.2.1" }]);
});

test("foreign zones and classes are refused, and nobody is asked about them", async () => {
  for (const name of ["example.org", "flotilla.example.org", "myflotilla", "."]) {
    assert.is(await ask(name), "refused", name);
  }

  assert.is(await ask("app-redis.prod.example.org", "A", "prod.example.org"), "ok A 192.0.2.1");
  assert.is(await ask("app-redis.flotilla", "A", "prod.example.org"), "refused");

  const chaos = { ...query("app-redis.flotilla"), class: 3 };
  assert.is((await answer(chaos, "flotilla", async () => appRedis)).rcode, rcodes.refused);
});

test("REFUSED where nobody knows: a resolver asks the next member, and does not remember it", async () => {
  assert.is(await ask("lost.flotilla"), "refused");
  assert.is(await ask("broken.flotilla"), "refused");
});

test.run();
