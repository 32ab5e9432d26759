import { mkdirSync } from "node:fs";
import { areAllReady, bootstrapCluster, type Cluster, type CommandResult } from "../rig/cluster.ts";
import { type Machine, openRig, type Rig } from "../rig/rig.ts";
import type { Outcome } from "./main.ts";
import { exportDirectory, isNasUp } from "./nas.ts";
import {
  cutOff,
  directory,
  elsewhere,
  exported,
  installDockerStandIn,
  installServices,
  mendRedis,
  nas,
  redis,
  startUnits,
  watchVisits,
} from "./redis-nfs-steps.ts";
import { headline, outageFigure, say, show, until } from "./telling.ts";
import { overlaps, readSights, WITNESS } from "./witness.ts";

// Story redis-nfs with real kernels: its mount unit is mounted by the kernel's NFS client, from a real server; and the power that is cut
// takes with it what had not been written. Docker is a stand-in.

/** The lease's end takes 17 of it. */
const AIM_S = 19;

/** A kernel in a process answers late while the host is busy: the usual 2.4 s would end leases of machines that are fine. */
const LEASE = "[lease]\nttl_ms = 15000\n\n";

/** What statd, netbase and the server itself come in. */
const PACKAGES = ["netbase", "nfs-common", "nfs-ganesha", "nfs-ganesha-vfs"];

interface Stage {
  readonly rig: Rig;
  readonly cluster: Cluster;
  /** Those with kernels of their own, which run the units. */
  readonly workers: readonly Machine[];
}

async function raise(): Promise<Stage> {
  headline("m1 is the NAS, and the cluster's member; m2 and m3 have kernels of their own (user-mode-linux)");

  const rig = await openRig({
    ...{ name: process.env["FLOTILLA_RIG"] ?? "story", machines: 3, packages: PACKAGES, say },
    ...{ kernels: ["host", "own", "own"], nspawnArguments: [["--system-call-filter=open_by_handle_at"]] },
  });

  const workers = rig.machines.filter(({ kernel }) => kernel === "own");
  const server = rig.machines[0] as Machine;
  mkdirSync(`${rig.storage.directory}/${exported}`, { recursive: true });

  await exportDirectory(server, {
    path: `${rig.storage.mountPoint}/${exported}`,
    as: `/${exported}`,
    at: nas,
  });

  await until("the NAS serves", () => isNasUp(server));
  const route = `until ip route replace ${nas}/32 via ${server.address}; do sleep 0.5; done`;
  await Promise.all(workers.map(installDockerStandIn));

  await Promise.all(
    workers.map((worker) =>
      installServices(worker, {
        "nas-route": [`ExecStart=/bin/sh -c '${route}; systemctl start rpc-statd.service'`, "Type=oneshot"],
        witness: [`ExecStart=/bin/bash -c ${WITNESS}`],
      }),
    ),
  );

  const tell = (line: string, { stdout, stderr }: CommandResult) => say(`$ ${line}\n${stderr}${stdout}`);

  // It changes only what differs: again, where machines were too busy to answer in time.
  const bootstrap = () => bootstrapCluster(rig, tell, {}, LEASE);
  const cluster = await bootstrap().catch(bootstrap).catch(bootstrap);
  await show(cluster, directory, "machine", "drain", server.address);
  return { rig, cluster, workers };
}

async function untilWhole({ cluster, workers }: Stage): Promise<void> {
  // Until it has booted to the end, its one processor has no time for anybody.
  for (const worker of workers) {
    await worker.exec("sh", "-c", "systemctl is-system-running --wait >/dev/null; true");
  }

  await until("all machines are ready", () => areAllReady(cluster));
}

export async function play(): Promise<Outcome> {
  const stage = await raise();
  const { rig, cluster, workers } = stage;

  const untilBack = async (machine: Machine) => {
    await machine.waitUp();
    await untilWhole(stage);
  };

  await untilWhole(stage);
  await startUnits(cluster, workers.length);

  const watch = await watchVisits(cluster, workers);
  const { visits, observer } = watch;
  const first = await cluster.home(redis);
  say(`${first.name}: ${(await first.exec("grep", " /mnt/data ", "/proc/mounts")).trim()}`);

  headline(`The power of ${first.name} is cut: its kernel is killed`);
  await first.exec("sh", "-c", "sync; echo unwritten >/root/unwritten");
  say(`Hello World! I have been seen ${visits.at(-1)?.value} times.   (redis on ${first.name})`);
  await first.vanish();

  const second = await elsewhere(watch, first);
  say(`Hello World! I have been seen ${visits.at(-1)?.value} times.   (redis on ${second.name})`);
  await show(cluster, directory, "list-units");
  await first.boot();

  const left = await first.exec("sh", "-c", "cat /root/unwritten 2>/dev/null; true");
  say(`${first.name} is back; what it had not written is ${left === "" ? "gone" : "there"}.`);
  await untilWhole(stage);

  headline(`${second.name} is cut off: nothing but its reboot ends a container that is outside its unit`);
  const rebootsAsItIs = await cutOff(watch, second, untilBack);

  headline("With the line that the warning showed");
  await mendRedis(cluster, watch);

  const rebootsMended = await cutOff(watch, await cluster.home(redis), untilBack);

  const { lost, outageMs } = await observer.stop();
  await show(cluster, directory, "list-units");

  const sights = workers.flatMap((worker) => readSights(worker));
  const both = overlaps(sights);
  for (const line of both) say(line);
  await rig.down();

  const figures = [
    `${outageFigure(outageMs, AIM_S)} lost_writes=${lost} two_writers=${both.length} writers=${sights.length}`,
    `lost_with_the_power=${Number(left === "")}`,
    `reboots=${Number(rebootsAsItIs)} reboots_with_the_line=${Number(rebootsMended)}`,
  ];

  const isSafe = lost === 0 && both.length === 0 && sights.length >= 4;
  return { isOk: isSafe && rebootsAsItIs && left === "", figures: figures.join(" ") };
}
