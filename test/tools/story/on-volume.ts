import { sleep, systemClock } from "../../../src/util/clock.ts";
import { detachLeftDevices } from "../../e2e/fixtures/volume-image.ts";
import type { Visit } from "../demo/counter.ts";
import type { stores } from "../demo/store.ts";
import { areAllReady, type Cluster, unitFile } from "../rig/cluster.ts";
import { command, tryCommand } from "../rig/command.ts";
import { installPackages } from "../rig/install.ts";
import { type Machine, openRig, type Rig } from "../rig/rig.ts";
import type { Outcome } from "./main.ts";
import { tellParts } from "./parts.ts";
import { headline, outageFigure, say, show, showBootstrap, until } from "./telling.ts";
import { watchVisits } from "./visits.ts";

// A database on a volume that one machine has at a time. Its machine loses its power, and comes back, still holding the volume.

export interface Database {
  readonly title: string;
  readonly store: keyof typeof stores;
  readonly service: string;
  /** Its mount unit is units/mnt-VOLUME.mount, with the mount point /mnt/VOLUME. */
  readonly volume: string;
  /** Below the mount point. */
  readonly dataDirectory: string;
  readonly packages: readonly string[];
  /** Starts the service, whose mount the cluster has, and makes the table in which visits are counted. */
  start(cluster: Cluster): Promise<void>;
}

/** The lease's end takes 13 of it, and the database its recovery. */
const AIM_S = 16;

async function raise({ volume, packages }: Database): Promise<{ rig: Rig; cluster: Cluster; image: string }> {
  headline("Three machines that run nothing but systemd and sshd, each also a member");
  await installPackages(say);

  const name = process.env["FLOTILLA_RIG"] ?? "story";
  const rig = await openRig({ name, machines: 3, packages, say });
  const image = `${rig.storage.directory}/volumes/${volume}.img`;
  process.prependListener("exit", () => detachLeftDevices(image));

  const cluster = await showBootstrap(rig);
  return { rig, cluster, image };
}

const listVolumes = (cluster: Cluster) => show(cluster, unitFile("").slice(0, -1), "list-volumes");

async function startDatabase(cluster: Cluster, { title, volume, start }: Database): Promise<void> {
  headline(`${title} on a volume: driver loop creates it, and attaches it to one machine at a time`);
  await show(cluster, unitFile("").slice(0, -1), "submit", unitFile(`mnt-${volume}.mount`));
  await start(cluster);
  await listVolumes(cluster);
}

/** An election besides would add to the outage, by chance. */
async function leadElsewhere(cluster: Cluster, victim: Machine): Promise<void> {
  const isElsewhere = async () => (await cluster.leader()).name !== victim.name;
  if (await isElsewhere()) return;

  const heir = cluster.rig.machines.find(({ name }) => name !== victim.name);
  await show(cluster, unitFile("").slice(0, -1), "member", "transfer", heir?.name ?? "");
  await until("another machine leads", isElsewhere);
  await untilReady(cluster);
}

const untilReady = (cluster: Cluster): Promise<void> =>
  until("all machines are ready", () => areAllReady(cluster));

/** The case that broke DC/OS. */
async function comeBack(
  cluster: Cluster,
  victim: Machine,
  image: string,
  { service, volume }: Database,
): Promise<void> {
  headline(`${victim.name} comes back, and its device for the volume is there still`);
  await victim.boot();

  say(
    `$ losetup -j ${volume}.img\n${command("losetup", "-j", image)
      .replaceAll(/\(.*\)/g, `(${volume}.img)`)
      .trimEnd()}`,
  );

  await untilReady(cluster);
  await sleep(systemClock, 3_000);
  await listVolumes(cluster);
  await show(cluster, unitFile("").slice(0, -1), "list-units");

  const running = await victim.exec(
    "bash",
    "-c",
    `systemctl is-active ${service}; findmnt /mnt/${volume}; true`,
  );
  if (running.trim() !== "inactive") throw new Error(`${victim.name} has it too:\n${running}`);

  say(
    `On ${victim.name} nothing of it runs, and nothing is mounted. It may have the volume again when it is asked to:`,
  );
  await show(cluster, unitFile("").slice(0, -1), "move", service, victim.address);
}

export async function playOnVolume(database: Database): Promise<Outcome> {
  const { title, store, service, volume, dataDirectory } = database;
  const where = `/mnt/${volume}`;
  const mount = `mnt-${volume}.mount`;
  const { rig, cluster, image } = await raise(database);

  await startDatabase(cluster, database);

  const { visits, observer } = await watchVisits(rig, store, `${where}/${dataDirectory}`);
  const countOn = (isRight: (visit: Visit) => boolean) => visits.filter(isRight).length;
  const victim = await cluster.home(service);
  await leadElsewhere(cluster, victim);

  headline(`The power of ${victim.name} is cut`);
  await victim.vanish();

  const last = visits.at(-1) as Visit;
  say(`I have been seen ${last.value} times.   (${title} on ${victim.name}, its last answer)`);
  await until(`${title} answers elsewhere`, () => countOn(({ host }) => host !== victim.address) > 50);

  const first = visits.find(({ host }) => host !== victim.address) as Visit;
  const home = await cluster.home(service);
  say(`I have been seen ${first.value} times.   (${title} on ${home.name}, its first)`);

  await tellParts(cluster, { last, first, victim, home }, [
    `flotilla-attach@${volume}.service`,
    mount,
    service,
  ]);

  await listVolumes(cluster);

  await comeBack(cluster, victim, image, database);
  const since = visits.length;
  await until(`visits are counted on ${victim.name}`, () =>
    visits.slice(since).some(({ host }) => host === victim.address),
  );

  const { lost, overlaps, outageMs, writers } = await observer.stop();

  headline("The volume is detached, and whole");
  await show(cluster, unitFile("").slice(0, -1), "unload", service);
  await until("it is detached", async () => (await cluster.unit(mount))?.machine === null);

  const { status, stdout } = tryCommand("e2fsck", ["-fn", image]);
  say(
    `$ e2fsck -fn ${volume}.img\n${stdout.trimEnd().replaceAll(image, `${volume}.img`).split("\n").at(-1)}`,
  );

  detachLeftDevices(image);
  await rig.down();

  // On the victim, elsewhere, and on the victim again: a watch that missed one of them proves nothing.
  const isWatched = writers >= 3;
  if (!isWatched) say(`Only ${writers} writers were seen`);

  const isOk = status === 0 && lost === 0 && overlaps === 0 && isWatched;
  return {
    isOk,
    figures: `${outageFigure(outageMs, AIM_S)} lost_writes=${lost} two_writers=${overlaps}`,
  };
}
