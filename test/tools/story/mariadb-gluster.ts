import { mkdirSync } from "node:fs";
import type { VolumeView } from "../../../src/features/volumes/routes/contract.ts";
import { systemClock } from "../../../src/util/clock.ts";
import type { Visit } from "../demo/counter.ts";
import { type Cluster, unitFile } from "../rig/cluster.ts";
import { installPackages } from "../rig/install.ts";
import { type Machine, openRig, type Rig } from "../rig/rig.ts";
import type { Outcome } from "./main.ts";
import { startMariadb } from "./mariadb.ts";
import { tellParts } from "./parts.ts";
import { startProbes } from "./probe.ts";
import { headline, outageFigure, say, show, showBootstrap, until } from "./telling.ts";
import { watchVisits } from "./visits.ts";

// MariaDB on a volume with three copies. Its machine loses power; the service moves, the copies
// are rebuilt, and the machine comes back.

const service = "app-mariadb.service";
const mount = "mnt-mysql.mount";
const where = "/mnt/mysql";
const bricks = "/srv/gluster/mysql";

/** The lease's end takes 13 of it, meanwhile Gluster gives the machine up, and then MariaDB has its recovery. */
const AIM_S = 18;

/** A file that is being written all the while, as a database's log, is healed in between. */
const REBUILD_MS_MAX = 300_000;

async function raise(): Promise<{ rig: Rig; cluster: Cluster }> {
  headline("Three machines with systemd, sshd and glusterd, each also a member");
  await installPackages(say);

  const rig = await openRig({
    name: process.env["FLOTILLA_RIG"] ?? "story",
    machines: 3,
    packages: ["mariadb-server", "glusterfs-server"],
    binds: [{ from: "/dev/fuse", to: "/dev/fuse", isReadOnly: false }],
    say,
  });

  const cluster = await showBootstrap(rig);
  return { rig, cluster };
}

async function startUnits(cluster: Cluster, directory: string): Promise<void> {
  headline("A volume with a copy on each of them, and MariaDB on it");
  mkdirSync(directory, { recursive: true });

  const render = (template: string, ...sets: string[]) =>
    show(cluster, directory, "render", template, ...sets.flatMap((set) => ["--set", set]), "-o", directory);

  const copies = cluster.rig.machines.map(({ address }) => `bricks=${address}:${bricks}`);
  await render("gluster-brick.service");
  await render("gluster-volume.service", "name=mysql", ...copies, "force=yes");
  await render("gluster.mount", "volume=mysql", `where=${where}`);

  const file = (name: string) => `${directory}/${name}`;
  await show(cluster, directory, "start", file("gluster-brick.service"));
  await show(cluster, directory, "start", "--timeout=110", file("gluster-volume-mysql.service"));

  // Mounted everywhere, not only where it is needed: no mount has to wait for the machine that was lost.
  await show(cluster, directory, "start", file(mount));
  await startMariadb(cluster);
}

/** The volume as the cluster has it now; undefined while no leader is found. */
const volumeOf = (cluster: Cluster): Promise<VolumeView | undefined> =>
  cluster
    .client()
    .call("GET /v1/volumes")
    .then(
      ({ volumes }) => volumes.find(({ name }) => name === "mysql"),
      () => undefined,
    );

const areWhole = ({ copies }: Pick<VolumeView, "copies">): boolean =>
  copies?.problem === null && copies.each.length === 3 && copies.each.every(({ state }) => state === "whole");

async function untilWhole(cluster: Cluster): Promise<void> {
  const isIt = async () => {
    const volume = await volumeOf(cluster);
    return volume !== undefined && areWhole(volume);
  };

  await until("all copies are whole", isIt, REBUILD_MS_MAX);
}

const listVolumes = (cluster: Cluster) => show(cluster, unitFile("").slice(0, -1), "list-volumes");

const listMachines = (cluster: Cluster) =>
  show(cluster, unitFile("").slice(0, -1), "list-machines", "--fields=machine,ip,state,role,units");

/** What became of the copies; gives the moment of the last event, in milliseconds since the epoch. */
async function tellCopies(cluster: Cluster, since: number): Promise<number> {
  const { events } = await cluster.client().call("GET /v1/events");
  const told = events.filter(({ kind, at }) => kind === "copies" && at >= since);
  for (const { at, message } of told) say(`${new Date(at).toISOString().slice(11, 23)}  ${message}`);
  return told.at(-1)?.at ?? Number.NaN;
}

/** The checksum and name of each file in a machine's brick. */
async function checksumsOf(machine: Machine): Promise<string[]> {
  const script = `cd ${bricks}/app-mariadb-data/data && find . -type f -exec md5sum {} +`;
  return (await machine.exec("sh", "-c", script)).trim().split("\n");
}

async function endWhole(cluster: Cluster): Promise<boolean> {
  headline("MariaDB is stopped: the copies are the same, file by file");
  await show(cluster, unitFile("").slice(0, -1), "unload", service);
  await untilWhole(cluster);

  const copies = await Promise.all(cluster.rig.machines.map(checksumsOf));
  const differs = (line: string): boolean => copies.some((copy) => !copy.includes(line));
  for (const [index, copy] of copies.entries()) {
    say(`${cluster.rig.machines[index]?.name}:${bricks}/app-mariadb-data/data has ${copy.length} files`);
    for (const line of copy.filter(differs)) say(`  differs: ${line}`);
  }

  return !copies.flat().some(differs);
}

export async function play(): Promise<Outcome> {
  const { rig, cluster } = await raise();
  await startUnits(cluster, `${rig.directory}/units`);
  await untilWhole(cluster);
  await listVolumes(cluster);

  const { visits, observer } = await watchVisits(rig, "mariadb", `${where}/app-mariadb-data/data`);
  const victim = await cluster.home(service);
  const probes = await startProbes(rig.machines.filter((machine) => machine !== victim));
  await listMachines(cluster);

  headline(`The power of ${victim.name} is cut`);
  const cutAt = systemClock.wall();
  await victim.vanish();

  const last = visits.at(-1) as Visit;
  say(`I have been seen ${last.value} times.   (MariaDB on ${victim.name}, its last answer)`);

  const isElsewhere = ({ host }: Visit) => host !== victim.address;
  await until("MariaDB answers elsewhere", () => visits.filter(isElsewhere).length > 50);

  const first = visits.find(isElsewhere) as Visit;
  const home = await cluster.home(service);
  say(`I have been seen ${first.value} times.   (MariaDB on ${home.name}, its first)`);

  const glusterS = await probes.stop();
  say(
    `Writes to the volume, from machines that never stopped, waited for ${glusterS.toFixed(1)} s: Gluster's part.`,
  );

  await tellParts(cluster, { last, first, victim, home }, [service]);
  await until("the lost copy is noticed", async () => {
    const volume = await volumeOf(cluster);
    return volume?.copies?.each.some(({ state }) => state === "away") ?? false;
  });

  await listVolumes(cluster);
  await listMachines(cluster);

  headline(`${victim.name} comes back`);
  await victim.boot();

  const backAt = systemClock.wall();
  await untilWhole(cluster);

  const rebuildS = ((await tellCopies(cluster, cutAt)) - backAt) / 1000;
  await listVolumes(cluster);
  await listMachines(cluster);

  const { lost, overlaps, outageMs, writers } = await observer.stop();
  const isSame = await endWhole(cluster);
  await rig.down();

  const isWatched = writers >= 2;
  if (!isWatched) say(`Only ${writers} writers were seen`);

  const figures = [
    outageFigure(outageMs, AIM_S),
    `gluster_s=${glusterS.toFixed(1)} rebuild_s=${rebuildS.toFixed(1)}`,
    `lost_writes=${lost} two_writers=${overlaps} copies=${isSame ? "same" : "different"}`,
  ];

  return { isOk: isSame && lost === 0 && overlaps === 0 && isWatched, figures: figures.join(" ") };
}
