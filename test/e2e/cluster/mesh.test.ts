// The life of a mesh on machines with only public addresses and wireguard-go: from init on one machine, through growth, a rotation,
// a power cut, a replacement and a rescue, to uninstall. The workstation has no route into the mesh.

import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openReader } from "../../tools/docs/reader.ts";
import { captureMesh, tcpdump } from "../../tools/rig/capture.ts";
import { installPackages } from "../../tools/rig/install.ts";
import { blackOut } from "../../tools/rig/machine.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, {
  machines: 4,
  releases: ["trixie"],
  profile: ["mesh"],
  packages: ["nftables", "postgresql"],
});

await installPackages(console.log, [tcpdump]);
const [m1, m2, m3, m4] = rig.machines;
const reader = await openReader(rig);
const clusterFile = `${reader.home}/cluster.toml`;

type Expectation = { status?: string; expect?: string; until?: string; on?: string };

async function run(text: string, more: Expectation = {}): Promise<string> {
  // The reader would follow bootstrap's advice by itself if a line began with flotillactl.
  const output = await reader.run({ at: "mesh", text: `true; ${text}`, ...more });
  if (process.env["FLOTILLA_TRANSCRIPT"]) {
    console.log(`[${Math.round(process.uptime())} s] $ ${text}\n${output}`);
  }

  return output;
}

const bootstrap = (options = "", more: Expectation = {}): Promise<string> =>
  run(`flotillactl bootstrap cluster.toml --yes ${options}`, more);

const shell = (machine: Machine, script: string): Promise<string> => machine.exec("sh", "-ec", script);

const onEach = (machines: readonly Machine[], script: string): Promise<string[]> =>
  Promise.all(machines.map((machine) => shell(machine, script)));

const peersOf = async (machine: Machine): Promise<string[]> =>
  (await shell(machine, "wg show flmesh allowed-ips")).match(/[\d.]+(?=\/32)/g)?.sort() ?? [];

const untilReady = (count: number): Promise<string> =>
  run("flotillactl cluster status || true", { until: `machines +${count} of ${count} ready` });

let settings = "";
const tables = new Map<Machine, string>();

function list(...machines: Machine[]): void {
  writeFileSync(clusterFile, settings + machines.map((machine) => tables.get(machine)).join(""));
}

const tableOf = ({ name, address }: Machine, inner: string): string =>
  `[[machine]]\nname = "${name}"\naddress = "${inner}"\npublic_address = "${address}"\nmember = true\n`;

/** Fails if the service or the interface of a machine is started again during `work`. */
async function undisturbed(machines: readonly Machine[], work: () => Promise<unknown>): Promise<void> {
  const invocations = () => onEach(machines, "systemctl show -P InvocationID store flotilla-mesh");
  const before = await invocations();
  assert.is(before.join("").match(/\w+/g)?.length, machines.length + 1, "the service and the interfaces run");

  await work();
  assert.equal(await invocations(), before);
}

test("init gives a single public machine a mesh that avoids its routes", async () => {
  await shell(m1, "ip route add unreachable 10.77.4.0/24");
  await run(`flotillactl init ${m1.address} --yes`, { expect: "only a public address.*10.78.0.0/16" });

  const [top = "", first = ""] = readFileSync(clusterFile, "utf8").split(/(?=^\[\[machine)/m);
  settings = top.replace(/^pool = .*/m, "");
  tables.set(m1, first).set(m2, tableOf(m2, "10.78.0.2")).set(m4, tableOf(m4, "10.78.0.3"));

  // As in a script that was written for a cluster without a mesh.
  tables.set(m3, `[[machine]]\nname = "m3"\naddress = "${m3.address}"\nmember = true\n`);

  writeFileSync(clusterFile, (settings + first).replaceAll("10.78.", "10.77."));
  await bootstrap("", { status: "1", expect: "overlaps 10.77.4.0/24" });
  list(m1);
  await bootstrap("--dry-run", { expect: "join the mesh as 10.78.0.1" });
  assert.is(await shell(m1, "ls -A /etc/wireguard; ip -o link show type tun"), "");

  await bootstrap();
  await run("flotillactl apply app");
  assert.match(await shell(m1, "ss -Htln sport = 7400"), /^\S+ +\d+ +\d+ +10\.78\.0\.1:7400 .*\n$/);
});

test("machines join through their firewalls with the printed commands, and nothing restarts", async () => {
  const rules = `table inet own { chain incoming { type filter hook input priority 0; policy drop
    ct state established,related accept; iif lo accept; ip saddr ${rig.hostAddress}/30 tcp dport { 22, 7401 } accept; }; }`;
  await onEach([m2, m3], `echo '${rules}' | nft -f -`);
  list(m1, m2, m3);

  const { failures, warnings } = JSON.parse(await bootstrap("--json 2>/dev/null", { status: "1" }));
  assert.match(failures[0].message, /UDP port 7400 \(WireGuard\) from m1, m[23]: no datagram arrived/);
  assert.equal(await onEach([m2, m3], "ls -A /etc/wireguard"), ["", ""]);

  for (const { about, commands } of [...failures, ...warnings].filter((one) => one.commands)) {
    await shell(about === "m2" ? m2 : m3, commands.join("\n"));
  }

  assert.not.match(await bootstrap("--dry-run"), /cannot connect|no rule/);
  await undisturbed([m1], () => bootstrap());
  await untilReady(3);
  await bootstrap("", { expect: "^unchanged" });
});

test("the key can be neither removed nor changed", async () => {
  const text = readFileSync(clusterFile, "utf8");
  for (const changed of [text.replace(/^mesh = .*/m, ""), text.replaceAll("10.78.", "10.79.")]) {
    writeFileSync(clusterFile, changed);
    await bootstrap("", { status: "1", expect: 'nothing was changed[^]*mesh = "10.78.0.0/16"' });
  }

  list(m1, m2, m3);
});

test("replicated rows are readable in the mesh, and not on the network", async () => {
  const parameters = 'name = "pg", password = "password", mount = "/srv", clients = ["10.78.0.0/16"]';
  await run(`mkdir pg; echo secret >pg/password
    printf '%s\\n' '[[render]]' 'template = "postgresql@.service"' 'set = { ${parameters} }' >pg/flotilla.toml
    flotillactl apply pg`);

  const roles = await run("flotillactl list-units 'pg@*' --fields machine-name,role");
  const primary = rig.machines.find(({ name }) => new RegExp(`${name}\\s+primary`).test(roles)) as Machine;
  const insert = "CREATE TABLE notes AS SELECT 'confidential-row' FROM generate_series(1, 500)";

  const { inside, outside } = await captureMesh(primary, async () => {
    await m1.exec("bash", "-c", `echo plaintext-control >/dev/udp/${m2.address}/9`);
    await primary.exec("env", "PGPASSWORD=secret", "psql", "-h", "127.0.0.1", "-U", "postgres", "-c", insert);
    await shell(primary, "sleep 1");
  });
  assert.ok(inside.includes("confidential-row"), "the rows have crossed the mesh");
  assert.ok(outside.includes("plaintext-control"), "the capture shows plain text");
  assert.ok(outside.length > inside.length, "the capture has the packets of the mesh");
  assert.not(outside.includes("confidential-row"));

  await run("flotillactl destroy 'pg@*' pg@.service");
});

test("a rotation of the keys and blackouts of 5 s stop nothing", async () => {
  const members = [m1, m2, m3];
  const keys = () => onEach(members, "wg show flmesh private-key");
  const before = await keys();

  for (const { link } of members) {
    link.shape({ roundTripMs: 30 });
  }

  await undisturbed(members, async () => {
    await bootstrap("--rotate mesh-keys --dry-run");
    assert.equal(await keys(), before);

    const pinging = shell(m1, "echo $$ >/run/ping.pid; exec ping -qi 0.1 10.78.0.2");
    const output = await bootstrap("--rotate mesh-keys");
    await shell(m1, "kill -INT $(cat /run/ping.pid)");
    console.log(`during the rotation: ${/.*packet loss/.exec(await pinging)}`);

    const after = await keys();
    assert.is(new Set([...before, ...after]).size, 6);

    const workstation =
      output + (await reader.run({ at: "mesh", text: "cat cluster.toml harbour.flotilla/*" }));
    assert.not([...before, ...after].some((key) => workstation.includes(key.trim())));

    for (const machines of [[m1], [m2], members]) {
      await blackOut(machines, 5);
      await run("sleep 8");
    }
  });

  for (const { link } of members) {
    link.shape({});
  }

  await bootstrap("", { expect: "^unchanged" });
});

test("a link that has just failed prevents a rotation", async () => {
  m2.shun(m3);
  m3.shun(m2);
  await bootstrap("--rotate mesh-keys --dry-run", { status: "1", expect: "not rotated, because a session" });

  m2.heal();
  m3.heal();
  await untilReady(3);
});

test("after a power cut the mesh is up before sshd and flotillad, and bootstrap keeps the absent peer", async () => {
  await m2.vanish();
  await bootstrap("--rotate mesh-keys --ssh-timeout 3", {
    status: "1",
    expect: "not rotated, because 10.78.0.2",
  });

  assert.ok((await peersOf(m1)).includes("10.78.0.2"));

  await m2.boot();
  await untilReady(3);

  const timeOf = async (property: string, unit: string): Promise<number> =>
    Number(await m2.exec("systemctl", "show", "-P", `${property}TimestampMonotonic`, unit));

  const upUs = await timeOf("ActiveEnter", "flotilla-mesh");
  assert.ok(upUs > 0);

  for (const unit of ["ssh", "flotillad"]) {
    assert.ok(upUs <= (await timeOf("InactiveExit", unit)), unit);
  }

  assert.not.match(await shell(m2, "journalctl -b -o cat"), "ordering cycle");

  await shell(m2, "ip link delete flmesh");
  await bootstrap("", { expect: "m2 +start flotilla-mesh.service" });
});

test("a machine is a peer until the cluster has removed it, and another takes its place", async () => {
  list(m1, m2);
  await bootstrap();
  assert.is((await peersOf(m1)).length, 2);

  await undisturbed([m1, m2], async () => {
    await run("flotillactl machine remove m3; flotillactl member remove m3", { expect: "still in the mesh" });
    list(m1, m2, m4);
    await bootstrap("", { expect: "add m4; remove 10.78." });
  });

  assert.equal(await peersOf(m1), ["10.78.0.2", "10.78.0.3"]);

  const adding = `flotillactl machine add ${m3.address} --yes 2>&1`;
  await run(adding, { status: "1", expect: "only bootstrap can" });
  await run(`${adding} || true`, { on: "m1", expect: "only bootstrap can" });
  await untilReady(3);
});

test("members that return after a rescue retire through the mesh, and a rotation locks them out", async () => {
  await Promise.all([m2.vanish(), m4.vanish()]);
  list(m1);
  await run("echo off | flotillactl bootstrap cluster.toml --yes --rescue", {
    expect: "the mesh still admits",
  });
  await bootstrap("", { expect: "the mesh still admits" });

  await m2.boot();
  await run("systemctl is-enabled flotillad || true", { on: "m2", until: "disabled" });

  list(m1, m2);
  await bootstrap("--rotate mesh-keys");
  await untilReady(2);
  assert.equal(await peersOf(m1), ["10.78.0.2"]);
  assert.not.match(await bootstrap(), "still admits");
  await run("flotillactl backup run store.service");
});

test("uninstall leaves the mesh, init adopts it, and the printed commands remove it", async () => {
  const { warnings } = JSON.parse(await run("flotillactl uninstall cluster.toml --yes --json 2>/dev/null"));
  await m1.reboot();
  await run("ping -c 1 -W 1 10.78.0.2 || true", { on: "m1", until: "1 received" });

  await run(`mkdir again; cd again; flotillactl init ${m2.address} ${m1.address} --yes; cat cluster.toml`, {
    expect: 'mesh = "10.78.0.0/16"[^]*address = "10.78.0.2"[^]*address = "10.78.0.1"',
  });

  await onEach([m1, m2], warnings.find(({ message }) => message.includes("mesh")).commands.join("\n"));
  const remains = "ls -A /etc/wireguard; ip -o link show type tun; ip xfrm policy";
  assert.equal(await onEach([m1, m2], remains), ["", ""]);
});

test("a cluster without a mesh cannot get one", async () => {
  const top = settings.replace(/^mesh = .*/m, "");
  const table = `[[machine]]\nname = "m1"\naddress = "${m1.address}"\nmember = true\n`;
  writeFileSync(clusterFile, top + table);
  await bootstrap();

  writeFileSync(clusterFile, `mesh = "10.78.0.0/16"\n${top}${table}`);
  await bootstrap("", { status: "1", expect: "only a new cluster can get a mesh" });
  writeFileSync(clusterFile, top + table);
  await bootstrap("", { expect: "^unchanged" });
  assert.is(await shell(m1, "ls -A /etc/wireguard"), "");
});

test.run();
