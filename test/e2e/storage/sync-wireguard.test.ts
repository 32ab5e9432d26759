import { once } from "node:events";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { captureBetween, tcpdump } from "../../tools/rig/capture.ts";
import { areAllReady } from "../../tools/rig/cluster.ts";
import { installPackages } from "../../tools/rig/install.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { until } from "../../tools/story/telling.ts";
import { commandsOn } from "../fixtures/commands.ts";
import { LIMIT_MS, openKernelCluster } from "../fixtures/debian-kernel.ts";
import { describeSyncCluster, runWithClusterFile } from "../fixtures/sync-cluster.ts";

// A Compose project with a synchronous volume fails over on Debian's kernel. No other kernel of the rig has WireGuard.

const site = await openKernelCluster(import.meta.url, {
  packages: ["drbd-utils", "xfsprogs", "wireguard-tools", "nftables"],
  // The guards and the lease session take half of an emulated processor, and a container then needs minutes to start.
  qemu: [{ processors: 2 }, { processors: 2 }],
});

await installPackages(console.log, [tcpdump]);
const { cluster, workers } = site;

const composeFile = `
x-flotilla: { standby: sync 512M, paths: { /srv/log: replicated } }
services:
  server:
    build: image
    command: nc -ll -p 7000 -e sh /server
    ports: ["7000:7000"]
    volumes: ["./server:/server:ro", "/srv/log:/data"]
`;

/** Echoes each line once it is on disk. */
const server =
  'while read -r line; do echo "$line" >>/data/log && sync /data/log /data && echo "$line"; done\n';

const RECORD = "confidential-record";
const acknowledged = ["imported"];
let sent = 0;

/** Waits for 100 acknowledged writes, and keeps writing while `action` runs. */
async function whileWriting({ address }: Machine, action?: () => Promise<void>): Promise<void> {
  const socket = connect(7000, address);
  const send = (): boolean => socket.write(`${RECORD}-${sent++}\n`);
  const lines = createInterface(socket).on("line", (line) => {
    acknowledged.push(line);
    send();
  });

  const goal = acknowledged.length + 100;
  send();

  try {
    await Promise.race([
      once(lines, "close"),
      until("100 writes are acknowledged", () => acknowledged.length >= goal, LIMIT_MS),
    ]);

    assert.ok(acknowledged.length >= goal, "the server has closed the connection");
    await action?.();
  } finally {
    socket.destroy();
  }
}

async function untilServing(machine: Machine, copies: number): Promise<void> {
  const isServing = async (): Promise<boolean> => {
    // Listing datasets runs a script on each machine, which would occupy an emulated processor.
    await sleep(3_000);
    const observed = (await cluster.unit("log-server.service"))?.observed ?? [];
    if (!observed.some((one) => one.machine.address === machine.address && one.active === "active")) {
      return false;
    }

    // The encryption of a rebuild saturates that processor, so the script may take minutes.
    const { datasets } = await cluster.client().call("GET /v1/datasets", { serverWaitMs: LIMIT_MS });
    return datasets[0]?.volume?.copies === copies;
  };

  await until(`${machine.name} serves with ${copies} good copies`, isServing, LIMIT_MS);
}

async function lostWrites(machine: Machine): Promise<string[]> {
  const stored = (await machine.exec("podman", "exec", "log-server", "sh", "-c", "cat /data/log")).split(
    "\n",
  );
  return acknowledged.filter((line) => !stored.includes(line));
}

const [first, second] = workers;
const { call } = commandsOn(cluster);
const project = site.writeProject("log", { "compose.yaml": composeFile, server });
const importData = () => call(["data", "import", project, "--from", first.name, "--yes"]);

/** Admits only SSH, and what bootstrap asks for. */
async function enableFirewalls(): Promise<void> {
  const rules = `table inet own { chain incoming { type filter hook input priority 0; policy drop
    ct state established,related accept; iif lo accept; tcp dport 22 accept; }; }`;
  await Promise.all(workers.map((worker) => worker.exec("sh", "-c", 'echo "$0" | nft -f -', rules)));

  for (const { about, commands = [] } of (await runWithClusterFile(cluster, "bootstrap", "--dry-run"))
    .warnings) {
    await workers.find(({ name }) => name === about)?.exec("sh", "-ec", commands.join("\n"));
  }
}

async function failOver(): Promise<void> {
  await enableFirewalls();
  await first.exec("sh", "-ec", "mkdir /srv/log; echo imported >/srv/log/log");

  const { stdout, stderr } = await importData();
  assert.match(stdout, "Imported log", stderr);

  await cluster.expect("apply", project);
  await untilServing(first, 2);

  const packets = await captureBetween(first, second, async () => {
    await first.exec("bash", "-c", `echo plaintext-control >/dev/udp/${second.address}/9`);
    await whileWriting(first, first.vanish);
  });
  assert.ok(packets.includes("plaintext-control"), "the capture shows plaintext");
  assert.ok(packets.length > 100 * 4_096, "the capture has a block for each write");
  assert.not(packets.includes(RECORD), "the data are encrypted");

  await untilServing(second, 1);
  await whileWriting(second);
  assert.equal(await lostWrites(second), []);

  await first.boot();
  await until("the machine has rejoined", () => areAllReady(cluster), LIMIT_MS);
  await untilServing(second, 2);
  await cluster.expect("move", "log.service", first.name);
  await untilServing(first, 2);
  assert.equal(await lostWrites(first), []);
  console.log(`${acknowledged.length} writes were acknowledged, and ${packets.length} bytes captured`);
}

test("imported data and new writes cross firewalls encrypted, and survive a power cut and the move back", () =>
  failOver().catch(async (error) => {
    console.log(await describeSyncCluster(site));
    throw error;
  }));

test("a destroyed project refuses an import, and finds its data again", async () => {
  await cluster.expect("destroy", "log");
  const isDown = async () => !(await first.exec("cat", "/proc/drbd")).includes("cs:");
  await until("the volume is down", isDown, LIMIT_MS);

  const { stdout, stderr } = await importData();
  assert.match(stderr, "volume that is not mounted", stdout + stderr);

  await cluster.expect("apply", project);
  assert.equal(await lostWrites(await cluster.home("log.service")), []);
});

test("after uninstall, the printed command mounts the data", async () => {
  const { changes } = await runWithClusterFile(cluster, "uninstall");
  const { about, what } = changes.find(({ what }) => what.startsWith("keep the current data"));
  const read = `${what.split("`")[1]}; find /mnt/data -type f -name log -exec cat {} +`;
  const stored = (await workers.find(({ name }) => name === about)!.exec("sh", "-ec", read)).split("\n");
  assert.equal(
    acknowledged.filter((line) => !stored.includes(line)),
    [],
  );
});

test.run();
