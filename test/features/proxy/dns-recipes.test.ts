// Runs the scripts of docs/examples/dns against mocks of the providers, after filling them in as a user would.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, skipFileIf } from "../../needs.ts";
import { cleanUp, cleanups, temporaryDirectory } from "../../template/caddy.ts";
import { cloudflare, hetzner, newId, route53, ZONE, ZONE_ID, type Zone } from "./dns-providers.ts";

skipFileIf(missing("curl", "jq", "/usr/bin/aws"));
test.after.each(cleanUp);

const providers = { cloudflare, hetzner, route53 };
const www = `www.${ZONE}`;

/** Records are written as `NAME TTL TYPE CONTENT`, followed by `proxied` if they are. */
async function openProvider(name: keyof typeof providers, lines: readonly string[]) {
  const records = lines.map((line) => {
    const [name, ttl, type, content, proxied] = line.split(" ");
    return { id: newId(), name, ttl: Number(ttl), type, content, proxied: proxied !== undefined };
  });

  const zone: Zone = { records, isLocked: false };
  const provider = providers[name](zone);
  const requests: string[] = [];

  const server = createServer(async (request, response) => {
    requests.push(`${request.method} ${request.url}`);
    const body = await text(request);
    try {
      assert.match(request.headers.authorization, /^Bearer secret$|^AWS4-HMAC-SHA256 Credential=key\//);
      response.end(provider.answer(request.method, new URL(request.url, "http://mock"), body));
    } catch (error) {
      response.writeHead(400).end(provider.refusal(error.message));
    }
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  cleanups.push(() => server.close());

  const origin = `http://127.0.0.1:${server.address().port}`;

  const directory = temporaryDirectory();
  const script = readFileSync(new URL(`../../../docs/examples/dns/${name}.sh`, import.meta.url), "utf8")
    .replace("YOUR_TOKEN", "secret")
    .replace("YOUR_KEY_ID", "key")
    .replace("YOUR_ZONE_ID", ZONE_ID)
    .replace(/https:\/\/[^/]+/, origin)
    .replace("aws route53", `aws --endpoint-url ${origin} route53`);

  writeFileSync(`${directory}/publish.sh`, script);

  const list = (): string[] =>
    zone.records
      .map(
        ({ name, ttl, type, content, proxied }) =>
          `${name} ${ttl} ${type} ${content}${proxied ? " proxied" : ""}`,
      )
      .sort();

  /** Returns the records afterwards, or the error output of a failure. */
  const publish = (args: readonly string[], ttl = "60"): Promise<string[] | string> => {
    const env = { PATH: "/usr/bin:/bin", HOME: directory, TTL: ttl, AWS_EC2_METADATA_DISABLED: "true" };
    return new Promise((resolve) =>
      execFile("bash", ["--norc", `${directory}/publish.sh`, ...args], { env }, (error, _, stderr) =>
        resolve(error ? stderr : list()),
      ),
    );
  };

  return { zone, requests, publish, close: () => server.close() };
}

for (const name of Object.keys(providers)) {
  test(`${name}: the script changes only the host's addresses, and reports a failure`, async () => {
    const others = [`${ZONE} 300 TXT text`, `${www} 300 A 192.0.2.9`, `${www} 300 AAAA 2001:db8::9`];
    const { zone, publish } = await openProvider(name, [
      ...others,
      `${ZONE} 300 A 192.0.2.1`,
      `${ZONE} 300 A 192.0.2.2`,
    ]);

    const expected = (...records: string[]) =>
      [...others, ...records.map((one) => `${ZONE} 60 ${one}`)].sort();

    assert.equal(
      await publish([ZONE, "192.0.2.2", "192.0.2.3", "2001:db8::2"]),
      expected("A 192.0.2.2", "A 192.0.2.3", "AAAA 2001:db8::2"),
    );
    assert.equal(await publish([ZONE, "192.0.2.3"]), expected("A 192.0.2.3"));

    zone.isLocked = true;
    assert.match(await publish([ZONE, "192.0.2.4"]), "the zone is locked");
  });
}

for (const name of ["cloudflare", "hetzner"]) {
  test(`${name}: a new host is created, and a short TTL or a missing answer is a failure`, async () => {
    const { publish, close } = await openProvider(name, []);

    assert.match(await publish([www, "192.0.2.1"], "30"), "TTL must be");
    assert.equal(await publish([www.toUpperCase(), "192.0.2.1"]), [`${www} 60 A 192.0.2.1`]);

    close();
    assert.match(await publish([www, "192.0.2.2"]), "curl: (7)");
  });
}

test("cloudflare: a proxied host stays proxied", async () => {
  const { publish } = await openProvider("cloudflare", [`${www} 1 A 192.0.2.1 proxied`]);

  assert.equal(await publish([www, "192.0.2.2"]), [`${www} 1 A 192.0.2.2 proxied`]);
});

test("hetzner: a set that is right is not written again", async () => {
  const records = [`${www} 60 A 192.0.2.2`, `${www} 60 A 192.0.2.1`];
  const { publish, zone } = await openProvider("hetzner", records);
  zone.isLocked = true;

  assert.equal(await publish([www, "192.0.2.1", "192.0.2.2"]), records.toSorted());
});

test("route53: a new host takes nothing from the name that follows it in the list", async () => {
  const others = [`${www} 300 AAAA 2001:db8::9`, `${ZONE} 300 A 192.0.2.9`];
  const { publish } = await openProvider("route53", others);

  assert.equal(
    await publish([`shop.${ZONE}`, "192.0.2.1"]),
    [...others, `shop.${ZONE} 60 A 192.0.2.1`].sort(),
  );
});

for (const name of ["cloudflare", "hetzner"]) {
  test(`${name}: a host of another zone is refused`, async () => {
    const { publish, zone } = await openProvider(name, []);

    assert.match(await publish([`other-${ZONE}`, "192.0.2.1"]), "is not in the zone");
    assert.equal(zone.records, []);
  });
}

test("hetzner: both sets are changed before an action is awaited", async () => {
  const { publish, requests } = await openProvider("hetzner", [`${www} 60 A 192.0.2.1`]);
  await publish([www, "192.0.2.2", "2001:db8::2"]);

  const steps = requests.flatMap((request) => /^POST|(?<=^GET .v1.)actions/.exec(request) ?? []);
  assert.equal(steps, ["POST", "POST", "actions", "actions"]);
});

test.run();
