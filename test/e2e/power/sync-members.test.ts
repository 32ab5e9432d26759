import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster, openCluster, setLeading } from "../../tools/rig/cluster.ts";
import { installPackages } from "../../tools/rig/install.ts";
import { hostPodman, podmanPackages, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { openRig, rigAvailable } from "../../tools/rig/rig.ts";
import { until } from "../../tools/story/telling.ts";
import { describeSyncCluster, SYNC_LIMIT_MS } from "../fixtures/sync-cluster.ts";
import { audit, untilWriting, WRITER, writerUnit } from "../fixtures/sync-writer.ts";

// The layout that init creates: three machines that are also the members. The kernel has neither WireGuard nor Podman's NAT.

skipFileIf(rigAvailable());
await installPackages(console.log, [hostPodman]);

const rig = await openRig({
  ...{ name: "test-sync-members", machines: 3, diskGb: 8, releases: ["trixie"] },
  ...{ kernels: ["own", "own", "own"], hasNode: true },
  packages: ["drbd-utils", "xfsprogs", ...podmanPackages, "busybox-static"],
});

useOwnPodmanStorage(rig);
await bootstrapCluster(rig, undefined, {}, "private_network = true\n[lease]\nttl_ms = 15000\n");
const cluster = openCluster(rig, SYNC_LIMIT_MS);
const site = { cluster, workers: rig.machines, members: [] };

const SHOP = "shop.service";

const files = {
  Dockerfile: "FROM scratch\nCOPY bin /bin\nCOPY cgi-bin /cgi-bin\nSTOPSIGNAL SIGKILL\n",
  "cgi-bin/order":
    '#!/bin/sh\nprintf "\\n$QUERY_STRING\\n" >>/data/orders && busybox sync /data/orders /data && printf "Content-Type: text/plain\\r\\n\\r\\nsaved"\n',
  "compose.yaml": `x-flotilla: { standby: sync 512M }
services:
  web:
    build: .
    command: busybox httpd -f -p 8080 -h /
    network_mode: host
    volumes: ["data:/data"]
volumes: { data: }
`,
};

async function writeProject() {
  const [machine] = rig.machines;
  const project = `${rig.directory}/shop`;
  for (const folder of ["bin", "cgi-bin"]) mkdirSync(`${project}/${folder}`, { recursive: true });
  await machine.exec("cp", "/usr/bin/busybox", "/run/rig");
  copyFileSync(`${machine.directory}/seen/busybox`, `${project}/bin/busybox`);
  symlinkSync("busybox", `${project}/bin/sh`);

  for (const [name, text] of Object.entries(files)) {
    writeFileSync(`${project}/${name}`, text, { mode: 0o755 });
  }

  return project;
}

/** Undefined if the machine does not serve the path. */
const get = ({ address }, path) =>
  fetch(`http://${address}:8080/${path}`, { signal: AbortSignal.timeout(5_000) })
    .then((response) => (response.ok ? response.text() : undefined))
    .catch(() => undefined);

const untilMirrored = (unit) =>
  until(
    `${unit} has two copies`,
    async () => (await cluster.unit(unit)).syncVolume?.state === "mirrored",
    SYNC_LIMIT_MS,
  );

/** Two pairs among three machines have one in common. It becomes the primary of both volumes, and the leader. */
async function concentrate() {
  for (const unit of [WRITER, SHOP]) await untilMirrored(unit);

  const listings = await Promise.all(
    rig.machines.map((machine) =>
      machine.exec("find", "/var/lib", "-maxdepth", "2", "-path", "*/flotilla-copies/*"),
    ),
  );

  const shared = rig.machines.find((_, index) =>
    [WRITER, SHOP].every((unit) => listings[index].includes(unit)),
  );

  for (const unit of [WRITER, SHOP]) {
    if ((await cluster.home(unit)) !== shared) await cluster.expect("move", unit, shared.name);
    await untilMirrored(unit);
  }

  await setLeading(cluster, shared, true);
  return shared;
}

async function failOver() {
  await cluster.expect("start", "--no-block", "--request-timeout=120", writerUnit(site));
  await cluster.expect("apply", "--request-timeout=120", await writeProject());

  const victim = await concentrate();
  await untilWriting(site);

  const orders = Array.from({ length: 20 }, (_, index) => `order-${index}`);
  for (const order of orders) {
    await until(`${order} is saved`, async () => (await get(victim, `cgi-bin/order?${order}`)) === "saved");
  }

  assert.is((await cluster.leader()).name, victim.name);
  await victim.vanish();

  const { lost, twoWriters } = await audit(site);
  assert.equal([lost.length, twoWriters], [0, []]);

  const readOrders = async () => get(await cluster.home(SHOP), "data/orders");
  await until("the project answers again", async () => (await readOrders()) !== undefined, SYNC_LIMIT_MS);
  assert.equal([...new Set((await readOrders()).match(/order-\d+/g))], orders);
}

test("two volumes keep every write when the leader, which is their primary, loses its power", () =>
  failOver().catch(async (error) => {
    console.log(await describeSyncCluster(site));
    throw error;
  }));

test.run();
