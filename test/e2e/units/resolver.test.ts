import { test } from "uvu";
import * as assert from "uvu/assert";
import { serveDns } from "../../../src/features/dns/controller/server.ts";
import { answer } from "../../../src/features/dns/decisions/zone.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openScene } from "../fixtures/scene.ts";

// A machine with systemd-resolved: the cluster's names come, and no other name is lost. Its own server is on the host.

const scene = await openScene(import.meta.url, "[dns]\n\n", ["systemd-resolved"]);
const { rig, expect, write } = scene;
const [machine, other] = rig.machines as [Machine, Machine];
const known = { address: "192.0.2.77", machine: "x.machines", ports: [] };

const upstream = await serveDns({
  ...{ host: rig.hostAddress, port: 53, admit: () => true },
  answer: (query) =>
    answer(query, "example", async (host) =>
      host === "known" ? { kind: "found", places: [known], ports: [] } : { kind: "none" },
    ),
});

test.after(() => upstream.close());

const dropIn = "/run/systemd/resolved.conf.d/flotilla.conf";
const inShell = (script: string) => machine.exec("sh", "-c", script);
const restart = () => machine.exec("systemctl", "restart", "systemd-resolved");

/** What a service on the machine is told, or why not. */
const lookUp = async (name: string): Promise<string> => {
  const said = await inShell(`timeout 10 resolvectl --legend=no -4 query ${name} 2>&1; true`);
  return / (\d+\.\d+\.\d+\.\d+)/.exec(said)?.[1] ?? said.trim();
};

const linkDomains = () => inShell("resolvectl domain host0");
const isPointed = async () => (await inShell(`[ -e ${dropIn} ] && echo yes; true`)).trim() === "yes";

/** Other names go to the upstream server alone. A query to a member that is off would delay them. */
async function expectOtherNames(): Promise<void> {
  const readLog = "journalctl --sync; journalctl -u systemd-resolved -o cat --cursor-file=/run/cursor";
  await inShell(`resolvectl log-level debug; resolvectl flush-caches; ${readLog}`);
  assert.is(await lookUp("known.example"), known.address);
  assert.match(await lookUp("nobody.example"), "not found");

  const log = await inShell(`resolvectl log-level info; ${readLog}`);
  assert.equal([...new Set(log.match(/(?<=Using DNS server )[\d.]+/g))], [rig.hostAddress]);
}

test("a resolver that comes later is pointed at the members, and tells other names as before", async () => {
  await expect("start", write("web.service", "[Service]", "ExecStart=/bin/sleep infinity"));
  const network = "/etc/systemd/network/10-host0.network.d";
  await inShell(`mkdir -p ${network}; printf '[Network]\\nDNS=%s\\n' ${rig.hostAddress} >${network}/dns.conf
    ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
    networkctl reload; networkctl reconfigure host0; systemctl enable --now systemd-resolved; sync -f /`);

  const home = await scene.home("web.service");
  await waitUntil(10_000, "it asks the members", async () => (await lookUp("web.flotilla")) === home.address);
  await expectOtherNames();
});

test("bootstrap names the machines where nobody is asked for the cluster's names", async () => {
  const file = `${rig.directory}/operator/cluster.toml`;
  for (const more of [["--dry-run"], []]) {
    const { code, stdout, stderr } = await scene.ctl(["bootstrap", file, "--yes", ...more]);
    assert.is(code, 0, stderr);
    assert.match(
      `${stdout}${stderr}`,
      "names in the zone flotilla do not resolve on m2, m3: systemd-resolved is not running",
    );
  }
});

test("no name is missing while members elect another leader", async () => {
  const home = await scene.home("web.service");
  const heir = (await scene.leader()).name === other.name ? machine : other;
  await expect("member", "transfer", heir.name);

  let longestMs = 0;
  for (const untilMs = Date.now() + 6_000; Date.now() < untilMs;) {
    const beganMs = Date.now();
    assert.is(await lookUp("web.flotilla"), home.address);
    longestMs = Math.max(longestMs, Date.now() - beganMs);
  }

  console.log(`# the slowest answer took ${longestMs} ms`);
});

test("with a member that is off, other names are told as before", async () => {
  const last = rig.machines[2] as Machine;
  await last.vanish();
  await expectOtherNames();

  // What networkd was told of a link is gone with its restart.
  await inShell("systemctl restart systemd-networkd");
  await waitUntil(5_000, "links are asked alone again", async () => (await linkDomains()).includes("~."));
  await expectOtherNames();

  await last.boot();
  await scene.untilWhole();
});

test("servers for the whole machine, wherever they are from, are left alone", async () => {
  const own = "/run/systemd/resolved.conf.d/own.conf";
  await inShell(`printf '[Resolve]\\nDNS=%s\\n' ${rig.hostAddress} >${own}`);
  await restart();
  await waitUntil(10_000, "it is let go", async () => !(await isPointed()));
  await waitUntil(5_000, "so are its links", async () => !(await linkDomains()).includes("~."));
  await expectOtherNames();

  const isRelayed = async () => (await lookUp("m2.machines.flotilla")) === other.address;
  await waitUntil(30_000, "the relay answers", isRelayed);
  await expectOtherNames();

  // Now only /etc/resolv.conf has a server.
  await inShell(`rm ${own} /etc/systemd/network/10-host0.network.d/dns.conf /etc/resolv.conf
    echo nameserver ${rig.hostAddress} >/etc/resolv.conf; networkctl reload; networkctl reconfigure host0`);

  await restart();
  await scene.untilWhole();
  await expectOtherNames();
  assert.is(await isPointed(), false);

  await waitUntil(
    30_000,
    "the relay is gone",
    async () => !(await inShell("ip link")).includes("flotilla-dns"),
  );

  const file = `${rig.directory}/operator/cluster.toml`;
  const { stderr } = await scene.ctl(["bootstrap", file, "--yes", "--dry-run"]);
  const why = "/etc/resolv.conf lists the DNS servers directly";
  assert.match(stderr, `do not resolve on m1: systemd-resolved was not reconfigured: ${why}`);
});

test.run();
