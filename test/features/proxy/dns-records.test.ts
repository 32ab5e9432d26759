// Runs the script of dns-records.service against a name server, with TLS servers in place of the proxies.
import "../../features.ts";
import { execFile } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { createServer } from "node:tls";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { splitWords } from "../../../src/core/unit/values.ts";
import { findTemplate } from "../../../src/template/find.ts";
import { renderTemplate } from "../../../src/template/render.ts";
import { shellScript } from "../../../src/util/shell-script.ts";
import { missing, skipFileIf } from "../../needs.ts";
import { cleanUp, cleanups, enterPrivateNetwork, temporaryDirectory } from "../../template/caddy.ts";
import { startNameServer, ZONE } from "../../tools/rig/name-server.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { startServer } from "../../tools/rig/server.ts";
import { DAY_MS, pemFor } from "./pem.ts";

skipFileIf(missing("/usr/sbin/knotd", "nsupdate", "dig", "openssl"));

// The script may ask the system's resolver, which must not be reached.
enterPrivateNetwork();
test.after.each(cleanUp);

const template = await findTemplate("dns-records.service");
const program = ["-c", shellScript("features/proxy/scripts/dns-records.sh"), "dns-records"];
const www = `www.${ZONE}`;
const network = `127.${randomInt(1, 255)}.${randomInt(255)}`;
const [server, a, b, c] = [1, 11, 12, 13].map((number) => `${network}.${number}`);

async function serveCertificate(host, fromMs = undefined) {
  const pem = await pemFor([www], fromMs);
  const proxy = createServer({ key: pem, cert: pem }, (socket) =>
    socket.on("error", () => socket.destroy()).end(),
  );
  await once(proxy.listen(18443, host), "listening");
  cleanups.push(() => proxy.close());
}

async function openUpdater(settings = {}) {
  const directory = temporaryDirectory();
  const files = `${directory}/files`;
  mkdirSync(files);

  const dns = await startNameServer(files, server, 15353);
  cleanups.push(dns.stop);

  const { text } = renderTemplate(template, { hosts: [www], server, port: 15353, ...settings });
  const assignments = text
    .replaceAll("%t/flotilla-files/%n", files)
    .match(/(?<=^Environment=).*/gm)
    .flatMap((line) => splitWords(line, "drop"));

  const env = {
    PATH: `${files}:${process.env["PATH"]}`,
    RUNTIME_DIRECTORY: directory,
    ...Object.fromEntries(assignments.map((assignment) => assignment.split(/=(.*)/))),
  };

  const replaceProgram = (name: string, output: string): void =>
    writeFileSync(`${files}/${name}`, `#!/bin/sh\necho '${output}'\n`, { mode: 0o755 });

  let publicAddresses = "";
  return {
    dns,
    /** Sets the pairs that the leader has found on the machines. */
    supply: (...pairs) => {
      publicAddresses = pairs.join(" ");
    },
    /** Makes the system's resolver give this answer for every name. */
    resolveTo: (address) => replaceProgram("getent", address && `${address} STREAM`),
    /** Sets the machine's routes and the text of its resolv.conf. Lookups still fail. */
    configureNetwork: (routes: string, resolver: string) => {
      replaceProgram("ip", routes);
      replaceProgram("cat", resolver);
    },
    files,
    isHealthy: () => existsSync(`${directory}/succeeded`),
    watch: () => cleanups.push(startServer("/bin/bash", [...program, "watch"], env).stop),
    /** Returns the records afterwards, or the error output of a failure. */
    reload: (...hosts) => {
      const proxies = hosts.map((host) => `${host}:18443`).join(" ");
      writeFileSync(`${files}.upstreams`, `PROXIES="${proxies}"\nPUBLIC_ADDRESSES="${publicAddresses}"\n`);

      return new Promise((resolve) =>
        execFile("bash", ["--norc", ...program, "update"], { env }, (error, _, stderr) =>
          resolve(error ? stderr : dns.addressesOf(www)),
        ),
      );
    },
  };
}

test("the records list the proxies with a valid certificate, or else all, and are never empty", async () => {
  const { reload } = await openUpdater();
  assert.equal(await reload(a, b, c), [a, b, c]);

  await serveCertificate(a);
  await serveCertificate(b);
  await serveCertificate(c, Date.now() - 100 * DAY_MS);
  assert.equal(await reload(a, b, c), [a, b]);
  assert.equal(await reload(b, c), [b]);
  assert.equal(await reload(), [b]);
});

test("public addresses of both families replace those of the cluster", async () => {
  const { reload, dns } = await openUpdater({
    addresses: [`${a}=192.0.2.1`, `${a}=2001:db8::1`, `${b}=192.0.2.2`],
  });
  assert.equal(await reload(a, b, c), ["192.0.2.1", "192.0.2.2", "2001:db8::1"]);
  assert.equal(await reload(b, c), ["192.0.2.2"]);
  assert.match(await reload(c), "add its machine to the parameter addresses");
  assert.equal(await dns.addressesOf(www), ["192.0.2.2"]);
});

test("public records are never replaced by private addresses, unless these are listed", async () => {
  const { reload, dns, isHealthy, supply } = await openUpdater();
  dns.publish([www], ["192.0.2.1", "2001:db8::1"]);

  // Behind NAT, a machine may know only its IPv6 address.
  for (const pairs of [[], [`${a}=2001:db8::1`]]) {
    supply(...pairs);
    assert.match(await reload(a, b), /has public records.*parameter addresses/);
    assert.equal([await dns.addressesOf(www), isHealthy()], [["192.0.2.1", "2001:db8::1"], false]);
  }

  await cleanUp();
  const told = await openUpdater({ addresses: [`${a}=${a}`] });
  told.dns.publish([www], ["192.0.2.1"]);
  assert.equal(await told.reload(a), [a]);
});

test("the machines' public addresses are published only in place of public records of their family", async () => {
  const { reload, dns, supply } = await openUpdater();
  supply(`${a}=192.0.2.1`, `${a}=2001:db8::1`, `${b}=192.0.2.2`, `${b}=2001:db8::2`);
  assert.equal(await reload(a), [a]);
  assert.equal(await reload(a, b), [a, b]);

  dns.publish([www], ["192.0.2.9"]);
  assert.equal(await reload(a, b, c), ["192.0.2.1", "192.0.2.2"]);

  dns.publish([www], ["192.0.2.9", "2001:db8::9"]);
  assert.equal(await reload(b), ["192.0.2.2", "2001:db8::2"]);
});

const lanRoute = "10.0.0.0/24 dev eth0";
const defaultRoute = `default via 10.0.0.1 dev eth0\n${lanRoute}`;
const nameServer = "nameserver 10.0.0.1";

test("public records that someone has deleted return as public ones", async () => {
  const { reload, dns, supply } = await openUpdater();
  supply(`${a}=192.0.2.1`, `${b}=192.0.2.2`);
  dns.publish([www], ["192.0.2.9"]);
  assert.equal(await reload(a), ["192.0.2.1"]);

  dns.publish([www], []);
  assert.equal(await dns.addressesOf(www), []);
  assert.equal(await reload(a, b), ["192.0.2.1", "192.0.2.2"]);

  dns.publish([www], [a]);
  assert.equal(await reload(b), [b]);
});

test("a new name does not get the addresses of a mesh", async () => {
  const { reload, dns, supply, configureNetwork } = await openUpdater();
  configureNetwork(`${defaultRoute}\n10.77.0.0/16 dev flmesh scope link`, nameServer);
  assert.match(await reload(a, b), /cannot reach the mesh.*parameter addresses/);
  assert.equal(await dns.addressesOf(www), []);

  supply(`${a}=192.0.2.1`, `${b}=192.0.2.2`);
  assert.equal(await reload(a, b), ["192.0.2.1", "192.0.2.2"]);
});

async function openScriptUpdater(hosts = [www]) {
  const updater = await openUpdater({ hosts, server: "", script: "provider" });
  const log = `${updater.files}/provider.log`;
  writeFileSync(log, "");
  writeFileSync(`${updater.files}/provider`, 'echo "$*" >>"$0.log"\n');
  updater.configureNetwork(defaultRoute, nameServer);

  return { ...updater, calls: () => readFileSync(log, "utf8").split("\n").filter(Boolean) };
}

test("a script gets no private addresses while the records are public or unknown", async () => {
  const { reload, files, resolveTo, calls } = await openScriptUpdater();
  assert.match(await reload(a), "cannot look up");

  writeFileSync(`${files}/ip`, "#!/bin/sh\nexit 1\n");
  assert.match(await reload(a), "cannot look up");

  resolveTo("192.0.2.1");
  assert.match(await reload(a), "has public records");
  assert.equal(calls(), []);
});

test("a name that exists only on a LAN is published without a lookup", async () => {
  const local = ["wiki.internal", "wiki.LAN", "wiki.home.arpa"];
  const { reload, calls, configureNetwork } = await openScriptUpdater([
    ...local,
    "wiki.lan.example.org",
    "wiki.milan",
  ]);

  configureNetwork(`${defaultRoute}\n10.77.0.0/16 dev flmesh scope link`, nameServer);

  assert.is((await reload(a)).match(/cannot look up/g).length, 2);
  assert.equal(
    calls(),
    local.map((host) => `${host} ${a}`),
  );
});

test("a machine without a default route or a name server publishes although lookups fail", async () => {
  const { reload, configureNetwork, calls, isHealthy } = await openScriptUpdater();

  for (const [proxy, routes, resolver] of [
    [a, `${lanRoute}\nunreachable default dev lo`, nameServer],
    [b, defaultRoute, `# ${nameServer}`],
    [c, defaultRoute, "nameserver 127.0.0.53"],
  ]) {
    configureNetwork(routes, resolver);
    await reload(proxy);
    assert.equal([calls().at(-1), isHealthy()], [`${www} ${proxy}`, true]);
  }
});

test("a machine that loses its route and its name server does not take a public site for a LAN", async () => {
  const { reload, configureNetwork, resolveTo, supply, calls } = await openScriptUpdater();
  configureNetwork(lanRoute, "");
  supply(`${b}=192.0.2.2`);
  assert.match(await reload(a), "cannot look up");

  // Behind NAT, only an earlier answer shows that the site is public.
  supply();
  resolveTo("192.0.2.1");
  assert.match(await reload(a), "has public records");

  resolveTo("");
  assert.match(await reload(a), "cannot look up");
  assert.equal(calls(), []);
});

test("a machine whose address is a host name is published with its IP address", async () => {
  const { reload, resolveTo } = await openUpdater();
  resolveTo("10.0.0.14");
  assert.equal(await reload(a, "worker.test"), ["10.0.0.14", a]);

  // On the machine itself, /etc/hosts often has such an entry.
  resolveTo("127.0.1.1");
  assert.equal(await reload(b, "worker.test"), [b]);
});

test("an overwritten record is corrected after ten minutes", async () => {
  const { reload, dns, files, watch } = await openUpdater();
  await reload(a);
  dns.publish([www], [b]);
  assert.equal(await reload(a), [b]);

  const published = new Date(Date.now() - 601_000);
  utimesSync(`${files}/../published/${www}`, published, published);
  watch();
  await waitUntil(30_000, "the record is corrected", async () => (await dns.addressesOf(www)).join() === a);
});

test("an alias is reported, and does not hold back the other hosts", async () => {
  const { reload, dns, isHealthy } = await openUpdater({ hosts: [`alias.${ZONE}`, www] });
  dns.update(`add alias.${ZONE} 1 CNAME ${www}`);
  assert.match(await reload(a), `could not update the records of alias.${ZONE}`);
  assert.equal([await dns.addressesOf(www), isHealthy()], [[a], false]);
});

test("the owner's script is retried until it succeeds, and is not called again for the same list", async () => {
  const { reload, files, watch, isHealthy, resolveTo } = await openUpdater({
    server: "",
    script: "provider",
  });
  resolveTo("10.0.0.1");

  writeFileSync(
    `${files}/provider`,
    '#!/usr/bin/env bash\necho "$TTL $*" >>"$0.log"\n[[ $(wc -l <"$0.log") = 3 ]]\n',
  );

  assert.match(await reload(a, b), "exit status 1");
  watch();
  await waitUntil(60_000, "the update succeeds", isHealthy);
  await reload(a, b);
  assert.is(readFileSync(`${files}/provider.log`, "utf8"), `30 ${www} ${a} ${b}\n`.repeat(3));
});

async function openScripted(script: string, hosts = ["one.internal", "two.internal"]) {
  const updater = await openUpdater({ server: "", script: "provider", hosts });
  writeFileSync(`${updater.files}/provider`, `#!/bin/sh\n${script}\n`);
  return updater;
}

test("a script serves one host at a time", async () => {
  const { reload, isHealthy } = await openScripted("mkdir busy && sleep 0.5 && rmdir busy");
  await reload(a);
  assert.ok(isHealthy());
});

test("a concurrent script serves all hosts at once, and each failure counts", async () => {
  const { reload, isHealthy } = await openScripted(`# flotilla: concurrent
    touch "$1"; until [ -e one.internal ] && [ -e two.internal ]; do sleep 0.1; done
    [ "$*" != "one.internal ${b}" ]`);

  await reload(a);
  assert.ok(isHealthy());
  assert.match(await reload(b), "one.internal (exit status 1)");
  assert.not.ok(isHealthy());
});

test("a lasting refusal is retried less often, but other addresses are sent at once", async () => {
  const { reload, files, isHealthy } = await openScripted('echo "$2" >>"$0.log"; exit 1', ["one.internal"]);
  const calls = (): string[] => readFileSync(`${files}/provider.log`, "utf8").trim().split("\n");

  const pass = (seconds: number): void => {
    const file = `${files}/../refused/one.internal`;
    const [since, due, address] = readFileSync(file, "utf8").split(" ");
    writeFileSync(file, `${since - seconds} ${due - seconds} ${address}`);
  };

  await reload(a);
  pass(3_600);
  await reload(a);
  await reload(a);
  assert.equal([calls(), isHealthy()], [[a, a], false]);

  pass(120);
  await reload(a);
  await reload(b);
  assert.equal(calls(), [a, a, a, b]);
});

test("invalid settings are refused", () => {
  for (const [settings, message] of [
    [{ server: "" }, /either server or script/],
    [{ script: "provider" }, /either server or script/],
    [{ hosts: [] }, /hosts is empty/],
    [{ hosts: [`https://${www}`] }, /is not a host name/],
    [{ addresses: ["192.0.2.1"] }, /is not a pair/],
    [{ addresses: ["m1=192.0.2"] }, /is not a pair/],
    [{ ttl_s: 86_400 }, /UpstreamTTL=86400/],
  ]) {
    assert.throws(() => renderTemplate(template, { hosts: [www], server, ...settings }), message);
  }
});

test.run();
