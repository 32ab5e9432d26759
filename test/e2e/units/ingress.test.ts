import { once } from "node:events";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "node:tls";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene } from "../fixtures/scene.ts";
import { openSite, problemsOf, startLoad } from "../fixtures/web-load.ts";

const scene = await openScene(import.meta.url, "", ["caddy"]);
const { rig, write, expect } = scene;
const directory = `${rig.directory}/units`;
const floating = rig.hostAddress.replace(/\d+$/, "50");
const addresses = rig.machines.map(({ address }) => address);
const LIMIT_MS = 120_000;

const succeeds = (promise) =>
  promise.then(
    () => true,
    () => false,
  );

const writeWeb = (version) =>
  write(
    "web@.service",
    "[Service]",
    `ExecStart=/usr/bin/caddy respond --listen :808%i "v${version} web%i"`,
    "[X-Flotilla]",
    "Port=http:808%i",
    "HealthCheck=http:808%i/",
  );

const writeProxy = (settings) =>
  write(
    "flotilla.toml",
    'start = ["web@{1..3}.service"]',
    "[[render]]",
    'template = "caddy.service"',
    `set = { ${settings} }`,
  );

const answersOf = async (ask) =>
  [...new Set(await Promise.all(Array.from({ length: 30 }, async () => (await ask("/")).body)))].sort();

const plain = openSite({ url: "http://web.test", addresses });

test("a proxy on every machine routes to all instances, and no request fails during a release", async () => {
  writeWeb(1);
  writeProxy('routes = ["http://web.test=web@.service"]');
  await expect("apply", directory);

  await waitUntil(
    LIMIT_MS,
    "all instances answer",
    async () => (await answersOf(plain).catch(() => [])).length === 3,
  );

  const load = startLoad(30, () => plain("/"));
  writeWeb(2);
  await expect("apply", directory).finally(load.stop);
  assert.equal(problemsOf(await load.take()), []);
  assert.equal(await answersOf(plain), ["v2 web1", "v2 web2", "v2 web3"]);
});

test("a service from another directory declares its own route, which no other can take", async () => {
  const other = `${rig.directory}/other`;
  mkdirSync(other);

  const writeOther = (name, port) =>
    writeFileSync(
      `${other}/${name}.service`,
      `[Service]\nExecStart=/usr/bin/caddy respond --listen :${port} ${name}\n` +
        `[X-Flotilla]\nPort=http:${port}\nRoute=http://shop.test/cart\n`,
    );

  writeOther("shop", 9000);
  await expect("start", `${other}/shop.service`);

  for (const address of addresses) {
    const shop = openSite({ url: "http://shop.test", addresses: [address] });
    await waitUntil(LIMIT_MS, `the proxy on ${address} has the route`, () => succeeds(shop("/cart")));
    assert.is((await shop("/cart/1")).body, "shop");
    assert.not.ok(await succeeds(shop("/")));
    assert.not.ok(await succeeds(openSite({ url: "http://unknown.test", addresses: [address] })("/")));
  }

  writeOther("rival", 9001);
  assert.match(
    (await scene.refused("start", `${other}/rival.service`)).stderr,
    "already routed to shop.service",
  );
  await expect("destroy", "shop.service");
});

test("no request to a single instance fails during a rollback, a move or a renaming", async () => {
  const own = `${rig.directory}/single`;

  const release = (name, port, program = "/usr/bin/caddy") => {
    rmSync(own, { recursive: true, force: true });
    mkdirSync(own);
    writeFileSync(`${own}/flotilla.toml`, 'owns = ["single-*"]\n');

    writeFileSync(
      `${own}/single-${name}.service`,
      `[Service]\nExecStart=${program} respond --listen :${port} ${name}\n` +
        `[X-Flotilla]\nPort=http:${port}\nRoute=http://single.test\n`,
    );

    return ["apply", own, "--prune", "--yes"];
  };

  const single = openSite({ url: "http://single.test", addresses });
  await expect(...release("a", 9100));

  for (const address of addresses) {
    const site = openSite({ url: "http://single.test", addresses: [address] });
    await waitUntil(LIMIT_MS, `the proxy on ${address} has the route`, () => succeeds(site("/")));
  }

  const load = startLoad(10, (number) => single("/", { number }));

  const survives = async (what, change) => {
    await change;
    assert.equal(problemsOf(await load.take()), [], what);
  };

  try {
    await survives("rollback", scene.refused(...release("a", 9100, "/bin/false")));
    const home = await scene.home("single-a.service");
    const target = rig.machines.find((machine) => machine !== home);
    await survives("move", expect("move", "single-a.service", target.address));
    await survives("another name and port", expect(...release("b", 9101)));
    await survives("another name", expect(...release("c", 9101)));
  } finally {
    load.stop();
  }

  assert.is((await single("/")).body, "c");
  await expect("destroy", "single-c.service");
});

test("the proxies keep serving without quorum, and skip an instance that stops", async () => {
  const home = await scene.home("web@1.service");

  const onAll = (verb) =>
    Promise.all(rig.machines.map((machine) => machine.exec("systemctl", verb, "flotillad")));

  await onAll("stop");
  try {
    await sleep(5_000);
    await home.exec("systemctl", "stop", "web@1.service");
    assert.equal(await answersOf(plain), ["v2 web2", "v2 web3"]);
  } finally {
    await onAll("start");
  }

  await scene.untilWhole();
  await expect("start", "web@1.service");
});

test("proxies with the internal issuer share one CA", async () => {
  writeProxy('routes = ["web.test=web@.service"], issuer = "internal"');
  await expect("apply", directory);

  const ca = await rig.machines[0].exec("cat", "/var/lib/ingress-data/caddy/pki/authorities/local/root.crt");
  for (const host of addresses) {
    await waitUntil(LIMIT_MS, `the proxy on ${host} is trusted`, () => {
      const socket = connect({ host, port: 443, servername: "web.test", ca });
      return succeeds(once(socket, "secureConnect")).finally(() => socket.destroy());
    });
  }
});

test("a reload before the first start with the internal issuer also installs that CA", async () => {
  const [machine] = rig.machines;
  const authority = "/var/lib/ingress-data/caddy/pki/authorities/local";
  const shared = await machine.exec("cat", `${authority}/root.crt`);
  await machine.exec("sh", "-ec", `rm -r ${authority} /run/ingress/root.pem; systemctl reload ingress`);
  assert.is(await machine.exec("cat", `${authority}/root.crt`), shared);
});

test("a proxy keeps a CA of its own with which it has issued certificates", async () => {
  const script = `cd /var/lib/ingress-data/caddy/pki/authorities; rm -r local; mv local.unused local
    own=$(cat local/root.crt); systemctl restart ingress; [ "$own" = "$(cat local/root.crt)" ]; ls`;
  assert.is(await rig.machines[0].exec("sh", "-ec", script), "local\n");
});

test("proxies with shared storage obtain one certificate", async () => {
  writeProxy('routes = ["web.test=web@.service"], issuer = "internal", storage = "/srv/nas/caddy"');
  await expect("apply", directory);

  const certificates = new Set();
  for (const address of addresses) {
    const secure = openSite({ url: "https://web.test", addresses: [address] });
    await waitUntil(LIMIT_MS, `the proxy on ${address} answers`, () => succeeds(secure("/")));
    certificates.add((await secure("/")).certificate);
  }

  assert.is(certificates.size, 1);
});

test("a proxy does not take shared storage away from another user ID", async () => {
  const [machine] = rig.machines;
  const ownerOf = () => machine.exec("stat", "-c", "%u", "/srv/nas/caddy");
  await machine.exec("chown", "4242", "/srv/nas/caddy");
  assert.not.ok(await succeeds(machine.exec("systemctl", "restart", "ingress.service")));
  assert.match(await ownerOf(), "4242");
  assert.match(await machine.exec("journalctl", "-u", "ingress.service"), "belongs to another user ID");
});

test("behind an address, a failover calls the provider's hook and keeps the certificate", async () => {
  const calls = [];
  const provider = createServer(({ url, socket }, response) => {
    calls.push(`${url} ${socket.remoteAddress}`);
    response.end();
  }).listen(0, rig.hostAddress);

  await once(provider.unref(), "listening");
  write(
    "move-ip.sh",
    `printf 'GET /%s HTTP/1.0\\r\\n\\r\\n' "$1" | nc ${rig.hostAddress} ${provider.address().port} | grep -q ' 200 '`,
  );

  await expect("destroy", "ingress.service");

  writeProxy(
    `routes = ["web.test=web@.service"], issuer = "internal", address = "${floating}/32", address_hook = "move-ip.sh"`,
  );

  await expect("apply", directory);
  const secure = openSite({ url: "https://web.test", addresses: [floating] });
  await waitUntil(LIMIT_MS, "the proxy answers", () => succeeds(secure("/")));

  const [{ certificate }, first] = [await secure("/"), await scene.home("ingress.service")];
  await expect("backup", "run", "ingress.service");

  await first.vanish();
  await waitUntil(LIMIT_MS, "the proxy answers elsewhere", () => succeeds(secure("/")));
  assert.ok(certificate);
  assert.is((await secure("/")).certificate, certificate);

  const second = await scene.home("ingress.service");
  assert.equal(
    calls,
    [first, second].map(({ address }) => `/${floating} ${address}`),
  );
});

test.run();
