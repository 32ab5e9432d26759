import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { connect } from "node:net";
import * as packet from "dns-packet";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { serveDns } from "../../../../src/features/dns/controller/server.ts";
import { parseListen } from "../../../../src/features/dns/controller.ts";
import { answer } from "../../../../src/features/dns/decisions/zone.ts";
import { queryBytes } from "../decisions/query.ts";

const ports = [{ name: "redis", protocol: "tcp" as const, port: 6379 }];

const places = (count: number) =>
  Array.from({ length: count }, (_, i) => ({
    ...{ address: `192.0.2.${i + 1}`, machine: `m${i}.machines`, ports },
  }));

/** A server on the loopback, and a resolver that asks it. */
async function served(admit: (client: string) => boolean = () => true) {
  const server = await serveDns({
    ...{ host: "127.0.0.1", port: 0, admit },
    answer: (query) =>
      answer(query, "flotilla", async (host) => {
        if (host === "lost") return { kind: "unknown" };
        const count = { one: 1, many: 90 }[host];
        return count === undefined ? { kind: "none" } : { kind: "found", places: places(count), ports };
      }),
  });

  const resolver = new Resolver({ timeout: 500, tries: 1 });
  resolver.setServers([`127.0.0.1:${server.port}`]);
  return { server, resolver };
}

const codeOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => "ok",
    (error) => error.code,
  );

test("a resolver gets addresses, services and the right errors; what is long comes over TCP", async () => {
  const { server, resolver } = await served();
  try {
    assert.equal(await resolver.resolve4("one.flotilla", { ttl: true }), [{ address: "192.0.2.1", ttl: 1 }]);
    assert.is((await resolver.resolve4("many.flotilla")).length, 90);

    // Newer versions of Node add more to each.
    const [{ name, port, priority, weight } = {}, ...more] =
      await resolver.resolveSrv("_redis._tcp.one.flotilla");
    assert.equal([name, port, priority, weight, more], ["m0.machines.flotilla", 6379, 0, 0, []]);
    assert.is(await codeOf(resolver.resolve4("nobody.flotilla")), "ENOTFOUND");
    assert.is(await codeOf(resolver.resolve6("one.flotilla")), "ENODATA");
    assert.is(await codeOf(resolver.resolve4("lost.flotilla")), "EREFUSED");
    assert.is(await codeOf(resolver.resolve4("example.org")), "EREFUSED");
  } finally {
    await server.close();
  }
});

test("who asks too much gets no answer", async () => {
  let left = 1;
  const { server, resolver } = await served(() => left-- > 0);
  try {
    assert.is(await codeOf(resolver.resolve4("one.flotilla")), "ok");
    assert.is(await codeOf(resolver.resolve4("one.flotilla")), "ETIMEOUT");
  } finally {
    await server.close();
  }
});

test("queries in pieces over one connection; too many at once, or rubbish, end it", async () => {
  const { server } = await served();

  const framed = (bytes: Buffer) =>
    Buffer.concat([Buffer.from([bytes.length >> 8, bytes.length & 255]), bytes]);

  const socket = connect(server.port, "127.0.0.1");
  const other = connect(server.port, "127.0.0.1");
  for (const each of [socket, other]) each.on("error", () => {});

  try {
    let got = Buffer.alloc(0);
    socket.on("data", (chunk: Buffer) => {
      got = Buffer.concat([got, chunk]);
    });

    for (const byte of framed(queryBytes("one.flotilla"))) socket.write(Buffer.from([byte]));
    while (got.length < 2 || got.length < 2 + got.readUInt16BE(0)) await once(socket, "data");
    assert.is(packet.streamDecode(got).answers?.length, 1);

    socket.write(Buffer.concat(Array.from({ length: 200 }, () => framed(queryBytes("many.flotilla")))));
    await once(socket, "close");
    other.write(framed(Buffer.alloc(5)));
    await once(other, "close");
  } finally {
    socket.destroy();
    other.destroy();
    await server.close();
  }
});

test("where it listens", () => {
  assert.equal(parseListen("192.0.2.1:53"), { host: "192.0.2.1", port: 53 });
  assert.equal(parseListen("[2001:db8::1]:5353"), { host: "2001:db8::1", port: 5353 });

  for (const text of ["", "53", "host:53", "192.0.2.1", "192.0.2.1:0", "2001:db8::1:53"]) {
    assert.is(parseListen(text), undefined);
  }
});

test.run();
