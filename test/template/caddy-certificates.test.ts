// Several proxies, a CA and a name server, each on its own loopback address.
import { execFileSync } from "node:child_process";
import { appendFileSync, readdirSync, truncateSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { issuanceError } from "../../src/features/proxy/decisions/caddy-text.ts";
import { parseTemplate } from "../../src/template/template.ts";
import { shellScript } from "../../src/util/shell-script.ts";
import { missing, skipFileIf } from "../needs.ts";
import { release090 } from "../released/release.ts";
import { releasedFile } from "../released/source.ts";
import { startAcmeServer } from "../tools/rig/acme-server.ts";
import { startNameServer, ZONE } from "../tools/rig/name-server.ts";
import { waitUntil } from "../tools/rig/process.ts";
import {
  caddy,
  cleanUp,
  cleanups,
  enterPrivateNetwork,
  startApplication,
  startProxy,
  temporaryDirectory,
} from "./caddy.ts";

skipFileIf(missing(caddy, "pebble", "/usr/sbin/knotd", "nsupdate", "curl", "openssl"));
enterPrivateNetwork();
test.after.each(cleanUp);

const network = "127.0.1";
const ports = { httpPort: 18080, tlsPort: 18443 };
const routesOf = (names) => Object.fromEntries(names.map((name) => [name, []]));

async function openSite(nameCount, lifetimeS = undefined) {
  const directory = temporaryDirectory();
  const hosts = [11, 12, 13].map((number) => `${network}.${number}`);
  const names = Array.from({ length: nameCount }, (_, index) => `site${index}.${ZONE}`);
  const dns = await startNameServer(directory, `${network}.1`, 15353);

  cleanups.push(dns.stop);

  const ca = await startAcmeServer(directory, {
    host: `${network}.1`,
    nameServer: dns.address,
    ...ports,
    lifetimeS,
  });

  cleanups.push(ca.stop);
  dns.publish(names, hosts);

  const peers = hosts.map((host) => `${host}:${ports.httpPort}`);

  const start = (host, routed = names, template = undefined) => {
    const environment = { SSL_CERT_FILE: ca.apiFile, XDG_DATA_HOME: `${directory}/${host}` };
    return startProxy(
      { issuer: ca.url },
      {},
      { declared: routesOf(routed), template, machine: { host, ports, peers, environment } },
    );
  };

  /** Waits until these hosts have a certificate for each name that is not among `former`, and returns the serial numbers. */
  const untilIssued = async (on = hosts, former = []) => {
    const serials = [];
    for (const host of on) {
      for (const name of names) {
        await waitUntil(100_000, `${host} has a new certificate for ${name}`, async () => {
          assert.is(ca.counts().failedValidations, 0, `a validation has failed:\n${ca.log()}`);
          const serial = await ca.serialAt(host, name);
          return serial !== undefined && !former.includes(serial) && serials.push(serial) > 0;
        });
      }
    }

    return serials;
  };

  return { directory, hosts, names, dns, ca, start, untilIssued };
}

test("three proxies obtain six certificates each, although one starts late and all are reloaded", async () => {
  const { hosts, names, ca, start, untilIssued } = await openSite(6);
  await Promise.all(
    hosts.map(async (host, index) => {
      await sleep(index * 1_000);
      const proxy = await start(host);
      for (const label of ["a", "b"]) await proxy.reload({}, routesOf([...names, `http://${label}.test`]));
    }),
  );

  await untilIssued();
  assert.equal(ca.counts(), { accounts: 3, certificates: 18, failedValidations: 0 });
});

test("a missing or wrong DNS record is reported with the CA's reason", async () => {
  const { hosts, dns, start, untilIssued } = await openSite(1);
  const names = [`missing.${ZONE}`, `wrong.${ZONE}`];
  dns.publish([names[1]], [`${hosts[0]}0`]);

  const [proxy] = await Promise.all(hosts.map((host) => start(host)));

  // While Caddy 2.6 stores a new account, a concurrent order can fail to read it, which would be the reported reason.
  await untilIssued();
  await proxy.reload({}, routesOf(names));
  await waitUntil(100_000, "both orders fail", () => proxy.log().split('"will retry"').length > 2);

  const script = `journalctl() { cat; }\n${shellScript("features/proxy/scripts/issuance-log.sh")}`;
  const log = execFileSync("sh", ["-c", script, "sh", "ingress"], { input: proxy.log(), encoding: "utf8" });
  assert.match(issuanceError(log, names[0]), "could not resolve", log);
  assert.match(issuanceError(log, names[1]), /dial tcp .*refused/, log);
});

test("they renew their certificates", async () => {
  const { hosts, start, untilIssued } = await openSite(1, 15);
  await Promise.all(hosts.map((host) => start(host)));
  await untilIssued(hosts, await untilIssued());
});

test("a proxy that does not know the name relays its challenge, past a peer that is down", async () => {
  const { hosts, names, dns, start, untilIssued } = await openSite(1);
  const [down, relay, ordering] = await Promise.all(hosts.map((host) => start(host, [])));
  await down.kill();
  dns.publish(names, [hosts[1]]);
  await ordering.reload({}, routesOf(names));
  await untilIssued([hosts[2]]);

  for (const path of ["/", "/.well-known/acme-challenge/unknown"]) {
    assert.is(await ordering.ask(`http://${names[0]}${path}`), `308 https://${names[0]}${path}`);
    assert.match(await relay.ask(`http://${names[0]}${path}`), /^404 No service/);
  }
});

const storedTemplate = releasedFile(release090, "templates/caddy.service.njk");

test("proxies of 0.9.0 obtain their certificates without a new definition", async () => {
  const { hosts, names, ca, start } = await openSite(1);
  const template = parseTemplate("x.njk", storedTemplate);
  const proxies = await Promise.all(hosts.map((host) => start(host, [], template)));
  for (const proxy of proxies) await proxy.reload({}, routesOf(names));

  for (const host of hosts) {
    await waitUntil(100_000, `${host} has a certificate`, () => ca.serialAt(host, names[0]).then(Boolean));
  }
});

test("the relay does not hide the errors of a site without TLS", async () => {
  const { hosts, start } = await openSite(0);
  const [proxy] = await Promise.all(hosts.map((host) => start(host)));
  await proxy.reload({}, { "http://plain.test": [(await startApplication("app")).address] });
  assert.is(await proxy.ask("http://plain.test/crash"), "502");
});

test("a start repairs what a power cut or a concurrent registration has damaged", async () => {
  const { directory, hosts, start, untilIssued } = await openSite(1);
  const proxies = await Promise.all(hosts.map((host) => start(host)));
  const serials = await untilIssued();
  await Promise.all(proxies.map((proxy) => proxy.kill()));

  const filesOf = (host, pattern) => {
    const all = readdirSync(`${directory}/${host}`, { recursive: true });
    const found = all.filter((path) => pattern.test(path)).map((path) => `${directory}/${host}/${path}`);
    assert.ok(found.length > 0);
    return found;
  };

  for (const file of filesOf(hosts[0], /\.(key|crt|json)$/)) truncateSync(file);
  for (const file of filesOf(hosts[1], /test\.key$/)) truncateSync(file);
  for (const file of filesOf(hosts[2], /test\.json$/)) truncateSync(file);
  for (const file of filesOf(hosts[2], /default\.json$/)) appendFileSync(file, "}");
  await Promise.all(hosts.map((host) => start(host)));
  await untilIssued(hosts, serials);
});

for (const emptied of [/(test|intermediate)\.(key|crt|json)$/, /test\.json$/, /test\.(crt|lock)$/]) {
  test(`with the internal issuer, a start repairs the empty files ${emptied}`, async () => {
    const directory = temporaryDirectory();
    const { address } = await startApplication("app");

    const serveOnce = async () => {
      const machine = { environment: { XDG_DATA_HOME: directory } };
      const proxy = await startProxy({}, {}, { declared: { "site.test": [address] }, machine });
      const isServed = async () => (await proxy.ask("https://site.test/").catch(String)) === "200 app";
      await waitUntil(30_000, "the site is served", isServed);
      await proxy.kill();
    };

    await serveOnce();
    for (const path of [
      ...readdirSync(directory, { recursive: true }),
      "caddy/locks/issue_cert_site.test.lock",
    ]) {
      if (emptied.test(path)) writeFileSync(`${directory}/${path}`, "");
    }

    await serveOnce();
  });
}

test.run();
