import { test } from "uvu";
import * as assert from "uvu/assert";
import { serveDns } from "../../../src/features/dns/controller/server.ts";
import { answer } from "../../../src/features/dns/decisions/zone.ts";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { importTools } from "../fixtures/commands.ts";
import { untilInSync } from "../fixtures/replica-set.ts";
import { startOf } from "../fixtures/scene.ts";

// What bridged containers reach: names through systemd-resolved, whose own server is on the host, and a replica set.

skipFileIf(rigAvailable());
const packages = ["busybox-static", "systemd-resolved", "postgresql"];
const rig = await openPodmanRig({ name: "test-container-network", machines: 3, packages });
const known = { address: "192.0.2.77", machine: "x.machines", ports: [] };

const upstream = await serveDns({
  ...{ host: rig.hostAddress, port: 53, admit: () => true },
  answer: (query) =>
    answer(query, "example", async (host) =>
      host === "known" ? { kind: "found", places: [known], ports: [] } : { kind: "none" },
    ),
});

test.after(() => upstream.close());

const network = "/etc/systemd/network/10-host0.network.d";

const setUp = `mkdir -p ${network}; printf '[Network]\\nDNS=%s\\n' ${rig.hostAddress} >${network}/dns.conf
  ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
  networkctl reload; networkctl reconfigure host0; systemctl enable --now systemd-resolved
  podman network create named`;

await Promise.all(rig.machines.map((machine) => machine.exec("sh", "-ec", setUp)));
await importTools(rig.machines);
const cluster = await bootstrapCluster(rig, () => {}, {}, "[dns]\n\n");

const inContainer = (machine: Machine, on: string, script: string) =>
  machine.exec("podman", "run", "--rm", `--network=${on}`, "localhost/tools", "sh", "-c", `${script}; true`);

const clients = rig.machines.flatMap(({ address }) => ["--set", `clients=${address}/32`]);
await cluster.expect("start", "postgresql@.service.njk", "--set", "name=db", ...clients);
await cluster.expect("start", "db@1", "db@2", "db@3");
const { primary } = await untilInSync(cluster);
const host: Machine = primary.host;
const started = await startOf(host, primary.unit);

/** An SSLRequest, which every server answers with one letter. */
const ask = (address: string) =>
  `printf '\\0\\0\\0\\10\\4\\322\\26\\57' | timeout 15 busybox nc -w 8 ${address} 5432 | head -c1`;

for (const on of ["podman", "named"]) {
  test(`containers on the network ${on} resolve names of the cluster and outside names`, async () => {
    const lookUp =
      "for name in m2.machines.flotilla known.example; do getent hosts $name | cut -d' ' -f1; done";
    for (const machine of rig.machines) {
      assert.is(await inContainer(machine, on, lookUp), `${rig.machines[1]?.address}\n${known.address}\n`);
    }
  });

  test(`containers on the network ${on} reach the primary, also on its own machine`, async () => {
    const other = rig.machines.find((machine) => machine !== host) as Machine;
    assert.match(await inContainer(other, on, ask("primary.db.flotilla")), /^[NS]$/);
    assert.match(await inContainer(host, on, ask("primary.db.flotilla")), /^[NS]$/);
    assert.is(await startOf(host, primary.unit), started);
  });
}

test("an outsider with an address of Podman's range reaches neither the primary nor outside names", async () => {
  const other = rig.machines.find((machine) => machine !== host) as Machine;
  const allowed = () => host.exec("systemctl", "show", "-P", "IPAddressAllow", primary.unit);
  await waitUntil(30_000, "no bridge is admitted", async () => !/10\.8[89]\./.test(await allowed()));
  await host.exec("ip", "route", "add", "10.88.0.0/16", "via", other.address);
  await other.exec("ip", "address", "add", "10.88.5.5/32", "dev", "host0");

  await other.exec(
    "ip",
    "route",
    "add",
    `${host.address}/32`,
    "dev",
    "host0",
    "src",
    "10.88.5.5",
    "table",
    "5",
  );

  for (const port of ["53", "5432"]) await other.exec("ip", "rule", "add", "dport", port, "table", "5");
  const tell = (script: string) => other.exec("sh", "-c", `${script} 2>&1; true`);
  assert.match(await tell(`busybox nslookup -type=a m2.machines.flotilla ${host.address}`), "Name:");
  assert.match(await tell(`busybox nslookup -type=a known.example ${host.address}`), "REFUSED");
  assert.is(await tell(ask(host.address)), "");
});

test.run();
