import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import type { Visit } from "../demo/counter.ts";
import { observe } from "../demo/observing.ts";
import type { Cluster } from "../rig/cluster.ts";
import { installPackages } from "../rig/install.ts";
import { type Machine, openRig } from "../rig/rig.ts";
import { mountRootDisk } from "../rig/root-disk.ts";
import type { Outcome } from "./main.ts";
import { tellParts } from "./parts.ts";
import { headline, outageFigure, say, show, showBootstrap, until } from "./telling.ts";

// Redis keeps its data on its machine's own disk, and loses both. A backup every five seconds
// is what is left.

const service = "app-redis.service";
const data = "/var/lib/app-redis-data";

/** Starts a redis on what was restored, and counts its keys. */
const verify =
  'redis-server --port 0 --unixsocket s --dir "$PWD" --appendonly yes --daemonize yes >/dev/null; ' +
  "until redis-cli -s s PING 2>&1 | grep -q PONG; do sleep 0.1; done; " +
  'echo "$(redis-cli -s s DBSIZE) keys, visits $(redis-cli -s s GET visits)"; redis-cli -s s SHUTDOWN NOSAVE';

const AIM_S = 20;

/** Renders the units of the story into `directory`, as a user would. */
async function writeUnits(cluster: Cluster, directory: string): Promise<void> {
  mkdirSync(directory, { recursive: true });
  writeFileSync(`${directory}/restic.env`, "RESTIC_PASSWORD=of-the-story\n", { mode: 0o600 });

  const { mountPoint } = cluster.rig.storage;
  const where = ["--set", `directory=${data}`, "--set", `repository=${mountPoint}/backups`];

  const render = (template: string, ...sets: string[]) =>
    show(cluster, directory, "render", template, ...sets, "-o", directory);

  await render(
    "redis.service",
    "--set=password=none",
    "--set",
    "mount=/var/lib",
    "--set",
    "local=yes",
    "--set",
    "restore=yes",
  );
  await render("restore.service", ...where);

  const values = { directory: data, repository: `${mountPoint}/backups`, max_age: "1min", verify };
  writeFileSync(`${directory}/backup.json`, JSON.stringify(values));
  await render("backup.service", "--values", `${directory}/backup.json`);
  await render("backup.timer", "--set", "every_s=5");
}

async function startUnits(cluster: Cluster, directory: string): Promise<void> {
  headline("redis on a disk of its own, what brings its data back, and a backup every 5 seconds");
  await writeUnits(cluster, directory);

  const files = (...names: string[]) => names.map((name) => `${directory}/${name}`);
  await show(cluster, directory, "submit", ...files("app-redis-restore.service"));
  await show(cluster, directory, "load", ...files(service, "app-redis-backup.service"));

  // Once, and by a person: a repository that is only out of reach must not look new.
  await show(cluster, directory, "backup", "init", service);
  await show(cluster, directory, "start", service, ...files("app-redis-backup.timer"));
}

const listUnits = (cluster: Cluster) =>
  show(cluster, cluster.rig.directory, "list-units", "--fields", "unit,machine,active,sub,backup");

/** When the last good backup began, in milliseconds since the epoch; 0: there is none. */
async function savedAt(cluster: Cluster): Promise<number> {
  const unit = await cluster.unit(service).catch(() => undefined);
  return Date.parse(unit?.backup?.at ?? "") || 0;
}

/** Cuts the power, and throws what redis wrote on that machine's disk away. */
async function loseMachineAndDisk(victim: Machine): Promise<void> {
  await victim.vanish();
  mountRootDisk(victim.directory);
  rmSync(`${victim.directory}/upper${data}`, { recursive: true, force: true });
}

interface Loss {
  /** The last visit before, and the first after. */
  readonly last: Visit;
  readonly first: Visit;
  readonly count: number;
  readonly seconds: number;
  /** Of what had been counted before the last good backup began. */
  readonly saved: number;
}

/** What redis had acknowledged and does not know any more: the visits after the one that the backup still has. */
function lossIn(visits: readonly Visit[], from: string, backupAt: number): Loss {
  const before = visits.filter(({ host }) => host === from);
  const [last, first] = [before.at(-1), visits.find(({ host }) => host !== from)];
  if (!last || !first) throw new Error("nobody has counted on two machines");

  const kept = before.findLast(({ value }) => value < first.value);
  const count = last.value - first.value + 1;
  const saved = before.filter(({ at, value }) => at < backupAt && value >= first.value).length;
  return { ...{ last, first, count, saved }, seconds: kept ? (last.at - kept.at) / 1000 : Number.NaN };
}

export async function play(): Promise<Outcome> {
  headline("Three machines that run nothing but systemd and sshd, each also a member");
  await installPackages(say);

  const rig = await openRig({ name: process.env["FLOTILLA_RIG"] ?? "story", machines: 3, say });
  const cluster = await showBootstrap(rig);
  await startUnits(cluster, `${rig.directory}/units`);

  headline("Visits are counted, and saved");
  const visits: Visit[] = [];
  const addresses = rig.machines.map(({ address }) => address);
  const find = { by: "knocking", addresses } as const;
  const machines = rig.machines.map(({ machineId }) => machineId);
  const observer = observe({ find, machines, dataDirectory: data }, (visit) => visits.push(visit));

  await until("redis was saved twice", async () => {
    const first = visits[0];
    return first !== undefined && (await savedAt(cluster)) > first.at + 5_000;
  });

  await listUnits(cluster);
  const victim = await cluster.home(service);

  headline(`The power of ${victim.name} is cut, and its disk is lost`);
  const backupAt = await savedAt(cluster);
  const ageMs = systemClock.wall() - backupAt;
  await loseMachineAndDisk(victim);
  say(`Hello World! I have been seen ${visits.at(-1)?.value} times.   (the last answer of ${victim.name})`);
  await until("redis answers elsewhere", () => visits.at(-1)?.host !== victim.address);

  const loss = lossIn(visits, victim.address, backupAt);
  const home = await cluster.home(service);
  say(`Hello World! I have been seen ${loss.first.value} times.   (the first of ${home.name})`);
  await tellParts(cluster, { ...loss, victim, home }, ["app-redis-restore.service", service]);

  const backAt = systemClock.wall();
  await until("it is saved there too", async () => (await savedAt(cluster)) > backAt);
  await listUnits(cluster);
  await show(cluster, rig.directory, "backup", "list", service);
  await show(cluster, rig.directory, "backup", "verify", service);

  headline(`${victim.name} comes back, with an empty disk`);
  await victim.boot();
  await sleep(systemClock, 5_000);
  await listUnits(cluster);

  const { outageMs, overlaps, writers } = await observer.stop();
  await rig.down();

  const { count, seconds, saved } = loss;
  say(`${count} of ${visits.length} acknowledged visits are lost: those since the last backup had begun`);

  // A watch that missed one of the two machines proves nothing.
  const isWatched = writers >= 2;
  if (!isWatched) say(`Only ${writers} writers were seen`);

  const figures = [
    `${outageFigure(outageMs, AIM_S)} lost_s=${seconds.toFixed(1)} lost_of_saved=${saved}`,
    `backup_age_s=${(ageMs / 1000).toFixed(1)} two_writers=${overlaps}`,
  ];
  return { isOk: saved === 0 && overlaps === 0 && isWatched, figures: figures.join(" ") };
}
