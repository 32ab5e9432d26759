import { Resolver } from "node:dns/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Upstream, upstreamsIn } from "../../../../src/features/dns/controller/forward.ts";
import { serveDns } from "../../../../src/features/dns/controller/server.ts";
import { answer, isInZone } from "../../../../src/features/dns/decisions/zone.ts";

const card = (cidr: string) => [{ address: cidr.split("/")[0], cidr }];

test("only machines and local containers get outside names, and never from another member", () => {
  const find = upstreamsIn({
    machines: ["192.0.2.1", "192.0.2.4", "2001:db8::4", "m5.example"],
    members: ["192.0.2.1", "2001:db8:0::2"],
    resolvConf:
      "# nameserver 192.0.2.9\nnameserver 192.0.2.1\nnameserver 2001:db8::2\nnameserver 192.0.2.53\n",
    interfaces: {
      eth0: card("192.0.2.1/24"),
      podman0: card("10.88.0.1/16"),
      podman1: card("fe80::1/64"),
    } as never,
  });

  for (const client of ["192.0.2.4", "2001:db8::4", "10.88.3.4"]) {
    assert.equal(find(client), [{ host: "192.0.2.53", port: 53 }], client);
  }

  for (const client of ["192.0.2.5", "10.89.0.2", "fe80::2", ""]) assert.equal(find(client), [], client);
});

/** A server of one zone, in which the name N has N addresses. */
const serve = (zone: string, upstreams: readonly Upstream[] = []) =>
  serveDns({
    ...{ host: "127.0.0.1", port: 0, admit: () => true },
    upstreams: (query) => (isInZone(query, zone) ? [] : upstreams),
    answer: (query) =>
      answer(query, zone, async (host) => {
        const places = Array.from({ length: Number(host) }, (_, i) => ({
          ...{ address: `192.0.2.${i + 1}`, machine: "m.machines", ports: [] },
        }));
        return places.length > 0 ? { kind: "found", places, ports: [] } : { kind: "none" };
      }),
  });

test("a query passes servers that are down or refuse it, and a long answer comes over TCP", async () => {
  const [down, refusing, outside] = [await serve("down"), await serve("other"), await serve("example")];
  const member = await serve(
    "flotilla",
    [down, refusing, outside].map(({ port }) => ({ host: "127.0.0.1", port })),
  );

  await down.close();
  const resolver = new Resolver({ tries: 1 });
  resolver.setServers([`127.0.0.1:${member.port}`]);

  const lookUp = (name: string) =>
    resolver.resolve4(name).then(
      ({ length }) => length,
      ({ code }) => code,
    );

  try {
    const names = ["2.flotilla", "1.example", "90.example", "nobody.example", "1.unknown"];
    assert.equal(await Promise.all(names.map(lookUp)), [2, 1, 90, "ENOTFOUND", "ESERVFAIL"]);
  } finally {
    await Promise.all([refusing, outside, member].map((server) => server.close()));
  }
});

test.run();
