import { once } from "node:events";
import { createServer } from "node:tls";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Client, createClient } from "../../../src/api/client/client.ts";
import { askForStatus } from "../../../src/cli/commands/cluster.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { adviseOnRecords } from "../../../src/features/proxy/commands/dns-advice.ts";
import { listeningAddress } from "../../../src/features/proxy/decisions/caddy-text.ts";
import { tryHandshake } from "../../../src/features/proxy/scripts/sites.ts";
import { describeReady } from "../../../src/features/readiness/commands/report.ts";
import { findTemplate } from "../../../src/template/find.ts";
import { renderTemplate } from "../../../src/template/render.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { type ServedCluster, served } from "../../api/served.ts";
import { DAY_MS, pemFor } from "./pem.ts";

const plain = "[Service]\nExecStart=/bin/app\n[X-Flotilla]\n";
const template = await findTemplate("caddy.service");
const proxy = { "ingress.service": renderTemplate(template, {}).text };
const updaterTemplate = await findTemplate("dns-records.service");

const updaterOf = (...hosts) =>
  renderTemplate(updaterTemplate, { hosts, server: "ns.test" }).text.replace(
    /^(Secret|HealthCheck)=.*/gm,
    "",
  );

const routed = (route, port = 8000) => `${plain}Port=http:${port}\nRoute=${route}\n`;

let cluster: ServedCluster;
let client: Client;

test.before.each(async () => {
  cluster = await served(["m1", "m2", "m3"]);
  client = createClient({ endpoint: { kind: "unix", path: cluster.socket }, clock: systemClock });
});

test.after.each(() => cluster.end());

async function problemsAfter(ms) {
  await cluster.pass(ms);
  const { problems, isHealthy } = await askForStatus(client);
  assert.ok(isHealthy, problems.join());
  return problems.join("\n");
}

test("a name has one warning while it lacks a proxy or a certificate, or nears expiry", async () => {
  await cluster.start({ "a.service": routed("a.test"), "b.service": routed("a.test/b", 8001) });
  assert.match(await problemsAfter(0), /^https:\/\/a.test fails for visitors: no proxy serves it.*$/);

  const { link } = cluster.machines.m2;
  const works = link.tryHandshake;
  link.tryHandshake = async () => ({ error: "there is no certificate", isConnected: true });

  link.readIssuanceLog = async () =>
    '{"error":"[a.test] Obtain: no \\"A\\" record"}\n{"error":"[aa.test] other"}';

  await cluster.start(proxy);
  assert.is(await problemsAfter(10_000), "");
  assert.is(
    await problemsAfter(30_000),
    'https://a.test fails for visitors: on 192.0.2.50, there is no certificate; Caddy: no "A" record; when that is corrected, flotillactl restart ingress.service orders the certificate at once',
  );

  link.tryHandshake = works;
  assert.is(await problemsAfter(20_000), "");

  const nowMs = cluster.clock.wall();
  link.tryHandshake = async () => ({ validFromMs: nowMs - 80 * DAY_MS, validToMs: nowMs + 10 * DAY_MS });
  assert.match(await problemsAfter(61_000), /will soon fail for visitors: .*expires on .*; Caddy: no/);
});

test("a proxy that stays stopped is reported for the hosts whose records nothing updates", async () => {
  await cluster.start({ ...proxy, "a.service": routed("a.test http://b.test") });

  const problemsWhile = (state, ms) => {
    cluster.machines.m2.become("ingress.service", state);
    return problemsAfter(ms);
  };

  for (const state of ["active", "inactive", "active", "inactive"]) {
    assert.is(await problemsWhile(state, 20_000), "");
  }

  const failure = "fails for visitors: on 192.0.2.50, ingress.service is not running";
  assert.equal((await problemsAfter(15_000)).split("\n").sort(), [
    `http://b.test ${failure}`,
    `https://a.test ${failure}`,
  ]);

  await cluster.start({ "dns.service": updaterOf("a.test") });
  assert.is(await problemsAfter(1_000), `http://b.test ${failure}`);
  assert.is(await problemsWhile("active", 1_000), "");
});

test("the updater receives the machines' public addresses, also those that could not be read at first", async () => {
  const texts: string[] = [];
  const { m1, m2 } = cluster.machines;

  for (const { link } of Object.values(cluster.machines)) {
    link.setUpstreams = async (unit, text) => void (unit === "dns.service" && texts.push(text));
  }

  m1.link.readExposure = async () => ({ sourceAddresses: ["198.51.100.1", "2001:db8::1"] });
  m2.link.readExposure = () => Promise.reject(new Error("no answer"));

  await cluster.start({ ...proxy, "dns.service": updaterOf("a.test") });
  assert.match(texts[0], 'PUBLIC_ADDRESSES="192.0.2.49=198.51.100.1 192.0.2.49=2001:db8::1"\n');

  m2.link.readExposure = async () => ({ sourceAddresses: ["198.51.100.2"] });
  await cluster.pass(60_000);
  assert.match(texts.at(-1), "192.0.2.50=198.51.100.2");
});

test("a proxy is asked only for the names that it serves", async () => {
  const asked = new Set();
  const { link } = cluster.machines.m1;
  const works = link.tryHandshake;

  link.tryHandshake = (address, site) => {
    asked.add(site.host);
    return works(address, site);
  };

  const { text } = renderTemplate(template, { collect: false, routes: ["own.test=a.service"] });
  await cluster.start({ "ingress.service": text, "a.service": routed("other.test") });
  await cluster.pass(10_000);
  assert.equal([...asked], ["own.test"]);
});

test("a proxy is checked at the address to which it is bound", () => {
  const addressWith = (directive) =>
    listeningAddress(renderTemplate(template, { directives: [directive] }), { address: "192.0.2.1" });

  assert.equal(["encode gzip", "bind 192.0.2.50", "bind [::1]"].map(addressWith), [
    "192.0.2.1",
    "192.0.2.50",
    undefined,
  ]);
});

test("many names are checked less often", async () => {
  let count = 0;
  const { link } = cluster.machines.m1;
  const works = link.tryHandshake;
  link.tryHandshake = () => works(count++);

  const hosts = Array.from({ length: 100 }, (_, index) => `h${index}.test`);
  await cluster.start({ ...proxy, "a.service": routed(hosts.join(" ")) });
  await cluster.pass(500_000);
  assert.is(count, 200);
});

test("ready says what visitors get after the loss of a proxy's machine", async () => {
  const report = async () =>
    describeReady(await client.call("GET /v1/ready", { query: { look: false } }), 0).join("\n");

  await cluster.start(proxy);
  assert.match(await report(), /^If one of .* fails, visitors of ingress.service .* until you remove it/m);
  assert.not.match(await report(), "No service is affected");

  await cluster.start({ "dns.service": updaterOf("A.test", "b.test"), "a.service": routed("a.test b.test") });
  assert.match(await report(), /of ingress.service .* until dns.service has withdrawn it/);

  await cluster.start({ "c.service": routed("c.test", 8001) });
  assert.match(await report(), /of a.test, b.test who .* until dns.service has withdrawn it/);
  assert.match(await report(), /of c.test who .* until you remove it/);
});

test("a machine that joins or leaves is named with the DNS records that no updater keeps", async () => {
  const advise = (action, publicAddress = undefined, more = {}) => {
    const machine = { name: "m4", address: "10.0.0.4", metadata: { role: "edge" }, ...more };
    return adviseOnRecords(client, [{ action, machine, publicAddress }]);
  };

  await cluster.start({ "a.service": routed("a.test b.test") });
  assert.equal(await advise("add"), []);

  await cluster.start({ "ingress.service": renderTemplate(template, { metadata: ["role=edge"] }).text });
  assert.match(
    (await advise("delete", "192.0.2.4"))[0],
    "delete the DNS records of m4: a.test A 192.0.2.4, b.test A 192.0.2.4",
  );
  assert.match((await advise("add"))[0], /^add .* a.test A 10.0.0.4.*outside a LAN/);
  assert.match((await advise("add", "m4.test"))[0], "a.test, b.test with the addresses of m4.test");
  assert.equal(await advise("add", undefined, { metadata: {} }), []);
  assert.equal(await advise("add", undefined, { isWitness: true }), []);

  const paired = updaterOf("b.test").replace("ADDRESSES=", "ADDRESSES=10.0.0.44=192.0.2.44");
  await cluster.start({ "dns.service": updaterOf("a.test"), "paired.service": paired });
  assert.equal(await advise("delete", "192.0.2.4"), []);
  assert.equal(await advise("add", "192.0.2.4"), [
    'paired.service does not publish m4 until its parameter addresses has "10.0.0.4=192.0.2.4"',
  ]);
  assert.equal(await advise("add", "192.0.2.44", { address: "10.0.0.44" }), []);
});

test("plain text between public addresses draws one warning", async () => {
  const warningsOf = async (name, text) => {
    const { units } = await client.submit({ units: [{ name, text }], replace: true });
    return units[0].warnings.map(({ message }) => message).join();
  };

  await cluster.start(proxy);
  assert.is(await warningsOf("lan.service", routed("http://lan.test")), "");

  cluster.machines.m1.link.readExposure = async () => ({ publicAddresses: ["192.0.2.49"] });
  assert.match(await warningsOf("a.service", routed("a.test")), /plain text.*VPN/);
  assert.is(await warningsOf("a.service", routed("a.test www.a.test")), "");
  assert.is(await warningsOf("b.service", routed("b.test")), "");
});

test("a handshake finds the certificate's dates, a wrong name and a closed port", async () => {
  const pem = await pemFor(["a.test"], DAY_MS, 2);
  const server = createServer({ key: pem, cert: pem }, (socket) => socket.on("error", () => {}).resume());
  await once(server.listen(0, "127.0.0.1"), "listening");

  const { port } = server.address();
  const ask = (host) => tryHandshake({ clock: systemClock }, "127.0.0.1", { host, port });
  const answers = await Promise.all([ask("a.test"), ask("b.test")]).finally(() => server.close());
  assert.equal(answers[0], { validFromMs: DAY_MS, validToMs: 3 * DAY_MS });
  assert.match(answers[1].error, "another name");
  assert.match((await ask("a.test")).error, /cannot connect.*ECONNREFUSED/);
});

test("the public addresses neither complete an unfinished list nor delay one for which nothing reads them", () => {
  const updater = parseUnit("dns.service", updaterOf("a.test"));

  const isFinalAfter = (isFinal: boolean): boolean =>
    cluster.leader.publicAddresses.addTo(updater, { text: "", isFinal, listed: new Set() }).isFinal;

  assert.equal([true, false].map(isFinalAfter), [true, false]);
});

test.run();
