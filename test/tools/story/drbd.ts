import { existsSync, rmSync, writeFileSync } from "node:fs";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { onDrbdMachines, writeStoredFiles } from "../../released/removed-templates.ts";
import { areAllReady, bootstrapCluster, type Cluster } from "../rig/cluster.ts";
import { type Machine, openRig } from "../rig/rig.ts";
import type { Outcome } from "./main.ts";
import { headline, say, show, until } from "./telling.ts";

// DRBD on real kernels: whoever is cut off acknowledges no write that is missing where the volume is taken over, however long the
// link had been idle; and a primary goes on when the other machine is lost.

/** Longer than DRBD waits for a peer on an idle link, 10.5 s: a primary has given it up while it still has its lease. */
const LEASE = "[lease]\nttl_ms = 12000\n\n";

/** How long nobody had written when the machine is cut off, in seconds. */
const IDLE_S = [9, 0, 5, 7, 3, 8, 2, 6, 4, 1];

/** A kernel in a process boots in 20 s, or in minutes where the host is busy. */
const LIMIT_MS = 600_000;

/**
 * Appends what the host asks for, a file write-N in the directory that it sees without the network, and says so by its new name
 * once it is on the disk. Those are the writes that count.
 */
const WRITER = `#!/bin/bash
exec {quiet}<> <(:)
while :; do
  for asked in /run/rig/write-*; do
    [ -e "$asked" ] || continue
    echo "\${asked##*-}" >>/mnt/db/log && sync /mnt/db/log && mv "$asked" "/run/rig/acked-\${asked##*-}"
  done
  read -r -t 0.1 -u $quiet
done
`;

const SERVICE = `[Unit]
Description=Writes to DRBD
RequiresMountsFor=/mnt/db
[Service]
ExecStart=/usr/local/bin/writer
`;

const asked = ({ directory }: Machine, write: number) => `${directory}/seen/write-${write}`;
const isAcked = ({ directory }: Machine, write: number) => existsSync(`${directory}/seen/acked-${write}`);
const now = () => systemClock.now();
const seconds = (ms: number) => (ms / 1000).toFixed(1);

/** The writes so far are numbered. */
interface Stage {
  readonly cluster: Cluster;
  readonly workers: readonly Machine[];
  write: number;
}

async function raise(): Promise<Stage> {
  headline("m1 is the cluster's member; m2 and m3 (user-mode-linux) mirror a disk");

  const rig = await openRig({
    ...{ name: process.env["FLOTILLA_RIG"] ?? "story", machines: 3, say },
    ...{ packages: ["drbd-utils"], kernels: ["host", "own", "own"] },
  });

  const workers = rig.machines.filter(({ kernel }) => kernel === "own");
  for (const worker of workers) {
    await worker.exec("sh", "-c", "systemctl is-system-running --wait >/dev/null; true");
  }

  // It changes only what differs: again, where machines were too busy to answer in time.
  const bootstrap = () => bootstrapCluster(rig, undefined, {}, LEASE);
  const cluster = await bootstrap().catch(bootstrap).catch(bootstrap);
  return { cluster, workers, write: 0 };
}

/** Until every machine is there, and both copies are whole. */
async function untilWhole({ cluster, workers }: Stage): Promise<void> {
  const isWhole = async () => {
    if (!(await areAllReady(cluster))) return false;

    const { volumes } = await cluster.client().call("GET /v1/volumes");
    const copies = volumes.find(({ name }) => name === "db")?.copies?.each ?? [];
    return copies.filter(({ state }) => state === "whole").length === 2;
  };

  await until("both copies are whole", isWhole, LIMIT_MS).catch(async (error) => {
    for (const { name, exec } of workers) {
      say(
        `${name}: ${await exec("sh", "-c", "cat /proc/drbd; dmesg | grep drbd | tail -n 40").catch(String)}`,
      );
    }

    throw error;
  });
}

/** With the stored units of the removed templates. */
async function startUnits(stage: Stage): Promise<void> {
  const { cluster, workers } = stage;
  const own = cluster.rig.directory;
  await show(cluster, own, "machine", "drain", cluster.rig.machines[0]?.address ?? "");

  writeStoredFiles(own, "drbd", onDrbdMachines(workers));
  writeFileSync(`${own}/db.secret`, "of-the-story");
  await show(cluster, own, "start", "--no-block", `${own}/drbd-db.service`);

  const make = `printf %s "$1" >/usr/local/bin/writer; chmod 755 /usr/local/bin/writer; sync -f /usr/local/bin
    drbdadm create-md --force db; systemctl restart drbd-db`;

  // It cannot start without metadata. Until it has tried, drbdadm would be called twice at once.
  const haveFailed = async () => {
    const seen = (await cluster.unit("drbd-db.service"))?.observed ?? [];
    return seen.filter(({ active }) => active === "failed").length === workers.length;
  };

  await until("drbd-db.service has failed for want of metadata", haveFailed, LIMIT_MS);
  for (const worker of workers) await worker.exec("sh", "-ec", make, "make", WRITER);

  const mkfs = "mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0 /dev/drbd0";
  await workers[0]?.exec(
    "sh",
    "-ec",
    `drbdadm wait-connect db; drbdadm primary --force db; ${mkfs}; drbdadm secondary db`,
  );

  await show(cluster, own, "submit", `${own}/mnt-db.mount`);
  writeFileSync(`${own}/writer.service`, SERVICE);
  await show(cluster, own, "start", `${own}/writer.service`);
  await untilWhole(stage);
  await show(cluster, own, "list-volumes");
}

/** Has the next write made there; resolves with its number once it is acknowledged. */
async function writeOn(stage: Stage, machine: Machine): Promise<number> {
  const write = ++stage.write;
  writeFileSync(asked(machine, write), "");
  await until(`a write is acknowledged on ${machine.name}`, () => isAcked(machine, write), LIMIT_MS);
  return write;
}

async function places({ cluster, workers }: Stage): Promise<{ home: Machine; other: Machine }> {
  const home = await cluster.home("writer.service");
  return { home, other: workers.find(({ name }) => name !== home.name) as Machine };
}

/** Cuts off the machine that has the volume, and asks it to write; tells what of the writes it acknowledged the other one lacks. */
async function cutOff(
  stage: Stage,
  idleS: number,
): Promise<{ wroteAlone: boolean; lost: number; outageMs: number }> {
  const { home, other } = await places(stage);
  const before = await writeOn(stage, home);
  await home.exec("sync", "-f", "/mnt/db");
  await sleep(systemClock, idleS * 1000);
  home.partition();

  const cutAt = now();
  const late = ++stage.write;
  writeFileSync(asked(home, late), "");

  let ackedAt: number | undefined;

  const isTaken = async () => {
    if (isAcked(home, late)) ackedAt ??= now();
    const unit = await stage.cluster.unit("writer.service");
    return unit?.machine?.address === other.address;
  };

  await until(`${other.name} takes over`, isTaken, LIMIT_MS);
  await writeOn(stage, other);

  const outageMs = now() - cutAt;
  const log = (await other.exec("cat", "/mnt/db/log")).split("\n").map(Number);
  const wroteAlone = isAcked(home, late);
  const lost = [before, ...(wroteAlone ? [late] : [])].filter((write) => !log.includes(write)).length;

  const did = wroteAlone
    ? `acknowledged a write after ${seconds((ackedAt ?? now()) - cutAt)} s`
    : "acknowledged nothing";

  say(
    `idle for ${idleS} s: ${home.name} ${did}; ${other.name} wrote after ${seconds(outageMs)} s, and lacks ${lost}`,
  );

  rmSync(asked(home, late), { force: true });
  home.heal();
  await home.waitUp(LIMIT_MS);
  await untilWhole(stage);

  return { wroteAlone, lost, outageMs };
}

/** The primary goes on without the other machine; resolves with how long it waited for that, in milliseconds. */
async function loseOther(stage: Stage): Promise<number> {
  const { home, other } = await places(stage);
  await other.vanish();

  const lostAt = now();
  await writeOn(stage, home);

  const pauseMs = now() - lostAt;
  say(`${other.name} has lost its power; ${home.name} wrote on after ${seconds(pauseMs)} s`);
  await other.boot();
  await untilWhole(stage);
  say(`${other.name} is back, and its copy whole`);

  return pauseMs;
}

export async function play(): Promise<Outcome> {
  const stage = await raise();
  await startUnits(stage);
  headline("The other machine is lost");

  const pauseMs = await loseOther(stage);
  headline("The machine that has the volume is cut off after nobody wrote for a while, and asked to write");

  const cuts = [];
  for (const idleS of IDLE_S) cuts.push(await cutOff(stage, idleS));
  await stage.cluster.rig.down();

  const alone = cuts.filter(({ wroteAlone }) => wroteAlone).length;
  const lost = cuts.reduce((sum, cut) => sum + cut.lost, 0);
  const outage = seconds(Math.max(...cuts.map(({ outageMs }) => outageMs)));

  return {
    isOk: lost === 0,
    figures: `cuts=${cuts.length} wrote_alone=${alone} lost_writes=${lost} outage=${outage} pause=${seconds(pauseMs)}`,
  };
}
