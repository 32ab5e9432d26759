import { mkdirSync } from "node:fs";
import { areAllReady, type Cluster } from "../rig/cluster.ts";
import { installPackages } from "../rig/install.ts";
import { openContainerRig, packRedis } from "../rig/podman.ts";
import type { Machine, Rig } from "../rig/rig.ts";
import type { Outcome } from "./main.ts";
import {
  cutOff,
  directory,
  elsewhere,
  exported,
  installServices,
  mendRedis,
  nas,
  redis,
  startUnits,
  watchVisits,
} from "./redis-nfs-steps.ts";
import { headline, outageFigure, say, show, showBootstrap, until } from "./telling.ts";

// Redis in a Docker container on an NFS mount. A stand-in takes the place of
// the kernel's NFS client.

/** The lease's end takes 13 of it. */
const AIM_S = 16;

async function raise(): Promise<{ rig: Rig; cluster: Cluster }> {
  headline("Three machines that run nothing but systemd, sshd, Docker, and a stand-in for mount.nfs");
  await installPackages(say);

  const rig = await openContainerRig(
    { name: process.env["FLOTILLA_RIG"] ?? "story", machines: 3, packages: ["docker.io", "docker-cli"], say },
    ["/var/lib/docker"],
  );
  mkdirSync(`${rig.storage.directory}/${exported}`, { recursive: true });
  await Promise.all(rig.machines.map(install));

  const cluster = await showBootstrap(rig);
  return { rig, cluster };
}

/** The NAS's address answers on each machine, so that it is there in a partition. */
async function install(machine: Machine): Promise<void> {
  const address = [`ExecStart=/usr/sbin/ip address replace ${nas}/32 dev lo`, "Type=oneshot"];
  await installServices(machine, { "nas-address": address });
  await machine.exec("systemctl", "enable", "--now", "docker.service");
  await packRedis(machine, "/root/redis.tar");

  const options = ["--protected-mode", "no", "--appendonly", "yes", "--appendfsync", "always"];
  const changes = ["WORKDIR /data", `CMD ${JSON.stringify(["redis-server", ...options])}`];
  await machine.exec(
    "docker",
    "import",
    ...changes.map((line) => `--change=${line}`),
    "/root/redis.tar",
    "redis",
  );
}

async function untilWhole(cluster: Cluster, machine: Machine): Promise<void> {
  await until(`${machine.name} is up`, () => machine.isRunning() && machine.bootId() !== undefined);
  await machine.waitUp();
  await until(`${machine.name} is ready`, () => areAllReady(cluster));
}

export async function play(): Promise<Outcome> {
  const { rig, cluster } = await raise();
  const untilBack = (machine: Machine) => untilWhole(cluster, machine);
  await startUnits(cluster);

  const watch = await watchVisits(cluster, rig.machines);
  const { visits, observer } = watch;

  const first = await cluster.home(redis);
  headline(`The power of ${first.name} is cut`);
  say(`Hello World! I have been seen ${visits.at(-1)?.value} times.   (redis on ${first.name})`);
  await first.vanish();

  const second = await elsewhere(watch, first);
  say(`Hello World! I have been seen ${visits.at(-1)?.value} times.   (redis on ${second.name})`);
  await show(cluster, directory, "list-units");
  await first.boot();
  await untilBack(first);

  headline(`${second.name} is cut off: nothing but its reboot ends a container that is outside its unit`);
  const rebootsAsItIs = await cutOff(watch, second, untilBack);

  headline("With the line that the warning showed, it needs no reboot");
  await mendRedis(cluster, watch);

  const third = await cluster.home(redis);
  const rebootsMended = await cutOff(watch, third, untilBack);

  const { lost, overlaps, outageMs, writers } = await observer.stop();
  await show(cluster, directory, "list-units");
  await rig.down();

  const isSafe = lost === 0 && overlaps === 0 && writers >= 4;
  const isFenced = rebootsAsItIs && !rebootsMended;

  const figures = [
    `${outageFigure(outageMs, AIM_S)} lost_writes=${lost} two_writers=${overlaps}`,
    `reboots=${Number(rebootsAsItIs)} reboots_with_the_line=${Number(rebootsMended)}`,
  ];
  return { isOk: isSafe && isFenced, figures: figures.join(" ") };
}
