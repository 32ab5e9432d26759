// Each trait of the cloud profile is in effect, and a cluster withstands what its daemons do.
import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { serveDns } from "../../../src/features/dns/controller/server.ts";
import { answer } from "../../../src/features/dns/decisions/zone.ts";
import { skipFileIf } from "../../needs.ts";
import { areAllReady, openCluster } from "../../tools/rig/cluster.ts";
import { buildRepository } from "../../tools/rig/image.ts";
import { prepareBootstrap } from "../../tools/rig/operator.ts";
import { openContainerRig, podmanPackages } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { cloud } from "../../tools/rig/profile.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { importTools } from "../fixtures/commands.ts";
import { startOf } from "../fixtures/scene.ts";

skipFileIf(rigAvailable());
const packages = [...podmanPackages, "busybox-static"];
const binds = [{ from: await buildRepository("trixie", packages), to: "/srv/packages", isReadOnly: true }];
const rig = await openContainerRig({ name: "test-cloud", machines: 3, profile: cloud, binds });
const [m1, m2] = rig.machines as [Machine, Machine];
const cluster = openCluster(rig, 400_000);
const directory = `${rig.directory}/operator`;
const clusterFile = `${directory}/cluster.toml`;

const known = { address: "192.0.2.77", machine: "x.machines", ports: [] };

const provider = await serveDns({
  ...{ host: rig.hostAddress, port: 53, admit: () => true },
  answer: (query) => answer(query, "example", async () => ({ kind: "found", places: [known], ports: [] })),
});

test.after(() => provider.close());

const sh = (machine: Machine, script: string) => machine.exec("sh", "-c", `exec 2>&1; ${script}; true`);

async function untilPrinted(machine: Machine, script: string, expected: string): Promise<void> {
  let output = "";
  const isPrinted = async () => (output = await sh(machine, `sleep 0.3; ${script}`)).includes(expected);
  await waitUntil(60_000, `${machine.name}: ${script}`, isPrinted).catch(async (error) => {
    throw new Error(`${error.message}\n${output}\n${await sh(machine, "journalctl -n 40 | cut -c-200")}`);
  });
}

const lookUp = "getent hosts m2.machines.flotilla known.example";

const untilResolved = (machine: Machine, prefix = "") =>
  untilPrinted(machine, `${prefix} ${lookUp} | cut -d' ' -f1`, `${m2.address}\n${known.address}\n`);

test("cloud-init has configured the machine from the local seed, through netplan", async () => {
  assert.is(await sh(m1, "systemctl is-system-running --wait; systemctl --failed --no-legend"), "running\n");
  assert.match(await sh(m1, "cloud-init status --long"), /status: done.*DataSourceNoCloud.*seed=\/var\/lib/s);
  assert.match(await sh(m1, "cat /run/cloud-init/cloud.cfg"), /^datasource_list: \[ NoCloud(, None)? \]$/m);
  assert.match(await sh(m1, "networkctl status host0"), "/run/systemd/network/10-netplan-host0.network");
  assert.match(await sh(m1, "cat /etc/hosts"), /^127\.0\.1\.1 m1/m);
});

test("the other traits are in effect", async () => {
  assert.match(await sh(m1, "resolvectl dns"), `Global: ${rig.hostAddress}\n`);
  assert.match(await sh(m1, "ss -Hltnp sport 22"), '"systemd",pid=1,');
  assert.match(await sh(m1, "sshd -G"), "permitrootlogin no");
  assert.match(await sh(m1, "runuser -u ops -- sudo --version"), /^sudo-rs/);
  assert.match(await sh(m1, `nc -vz -w1 ${m2.address} 7400`), "timed out");
  assert.match(await sh(m1, "iptables -S FORWARD"), /-P FORWARD DROP.*DOCKER-USER.*ufw-before-forward/s);

  const units = "docker unattended-upgrades apt-daily-upgrade.timer";
  assert.is(await sh(m1, `systemctl is-active ${units}`), "active\n".repeat(3));
  assert.match(await sh(m1, "apt-get update --print-uris"), /^('file:.*\n)+$/);
});

/** Its package stays in postinst until the installer of bootstrap has run for a while. */
const startUpgrade = `cd /srv/updates; mkdir -p slow/DEBIAN
  build() {
    printf '%s\\n' 'Package: slow' "Version: $1" 'Architecture: all' 'Maintainer: rig' 'Description: slow' >slow/DEBIAN/control
    dpkg-deb -b slow slow.deb
  }
  build 1; dpkg -i slow.deb
  printf '%s\\n' '#!/bin/sh' 'until pgrep -f ^apt-get.*Lock::Timeout; do sleep 1; done; sleep 5' >slow/DEBIAN/postinst
  chmod +x slow/DEBIAN/postinst; build 2
  printf '%s\\n' "$(dpkg-deb -f slow.deb)" 'Filename: ./slow.deb' "Size: $(stat -c %s slow.deb)" \\
    "SHA256: $(sha256sum <slow.deb | cut -d' ' -f1)" >Packages
  apt-get update; systemd-run unattended-upgrade -v`;

test("bootstrap waits for an unattended upgrade, and finds that names resolve", async () => {
  const addSource = `echo 'deb [trusted=yes] file:/srv/packages ./' >>/etc/apt/sources.list
    echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/rig`;

  await m1.exec("sh", "-ec", startUpgrade);
  for (const machine of rig.machines) await machine.exec("sh", "-ec", addSource);

  const machines = rig.machines.map(
    ({ name, address }) => `[[machine]]\nname = "${name}"\naddress = "${address}"\nmember = true\n`,
  );

  const settings = `packages = ${JSON.stringify(packages)}\n[dns]\n[ssh]\nidentity = "${rig.keyFile}"`;
  writeFileSync(clusterFile, `name = "rig"\n${settings}\n${machines.join("")}`);
  await prepareBootstrap(rig, clusterFile, cluster.ctl, { heedsWarnings: true });
  await untilPrinted(m1, "dpkg-query -s slow", "half-configured");

  const { code, stdout, stderr } = await cluster.ctl(["bootstrap", clusterFile, "--yes"]);
  assert.is(code, 0, stderr);

  await cluster.expect("lease", "--ttl=15000");
  assert.is(await sh(m1, "dpkg-query -W slow; dpkg --audit"), "slow\t2\n");
  assert.not.match(stdout + stderr, "do not resolve");
});

test("names and a virtual address outlast a new network configuration and restarts of daemons", async () => {
  const address = `${rig.networks.privatePrefix}100`;
  const unit = `[Service]\nExecStart=sleep infinity\n[X-Flotilla]\nAddress=${address}/24\n`;
  writeFileSync(`${directory}/app.service`, unit);
  await cluster.expect("start", `${directory}/app.service`);

  const home = await cluster.home("app.service");
  const started = await startOf(home, "app.service");

  for (const script of [
    "netplan apply",
    "systemctl restart systemd-networkd",
    "systemctl restart systemd-resolved",
    "systemctl stop ssh.service; systemctl restart ssh.socket",
    "systemctl daemon-reexec",
    "systemctl kill -s KILL flotilla-names-relay",
  ]) {
    await home.exec("sh", "-c", script);
    await untilPrinted(home === m1 ? m2 : m1, `ping -c1 -W1 ${address}`, "1 received");
    await untilResolved(home);
  }

  assert.is(await startOf(home, "app.service"), started);
});

test("a project runs beside Docker, with and without ufw", async () => {
  await importTools(rig.machines);
  const server = "busybox httpd -f -p 80";
  mkdirSync(`${directory}/shop`);

  const web = { image: "localhost/tools", command: server, init: true, ports: ["8080:80"] };
  writeFileSync(`${directory}/shop/compose.yaml`, JSON.stringify({ services: { web } }));

  // Podman would choose this subnet first.
  for (const machine of rig.machines) {
    await machine.exec("docker", "network", "create", "--subnet=10.89.0.0/24", "old");
  }

  await cluster.expect("apply", `${directory}/shop`);
  const home = await cluster.home("shop-web.service");
  const other = home === m1 ? m2 : m1;

  for (const script of [
    "true",
    "ufw reload",
    "systemctl restart docker",
    // Docker sets this policy if it is the first to enable forwarding.
    "ufw disable; /lib/ufw/ufw-init flush-all; iptables -P FORWARD DROP; systemctl restart docker",
  ]) {
    await home.exec("sh", "-ec", script);
    await untilPrinted(other, `timeout 2 busybox wget -O- ${home.address}:8080`, "404");
    await untilPrinted(home, `podman exec shop-web busybox nc -w 2 ${other.address} 22`, "SSH-");
    await untilResolved(home, "podman exec shop-web");
  }
});

test("after a reboot, cloud-init has rewritten /etc/hosts and the machine returns", async () => {
  await sh(m1, "echo '# edited' >>/etc/hosts");
  await m1.reboot();
  assert.not.match(await sh(m1, "cat /etc/hosts"), "# edited");

  await waitUntil(120_000, "every machine is ready", () => areAllReady(cluster));
  await untilResolved(m1);
});

test("names resolve without the machine's own member", async () => {
  await m1.exec("systemctl", "stop", "flotillad");
  await untilResolved(m1, "sleep 1;");
  await m1.exec("systemctl", "start", "flotillad");
});

test("uninstall removes the relay", async () => {
  await cluster.expect("uninstall", clusterFile, "--yes");
  assert.not.match(await sh(m1, "ip link; systemctl list-units"), /flotilla-(dns|names)/);
  assert.match(await sh(m1, "getent hosts other.example"), known.address);
});

test.run();
