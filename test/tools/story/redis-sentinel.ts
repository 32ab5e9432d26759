import { mkdirSync, writeFileSync } from "node:fs";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import type { Cluster } from "../rig/cluster.ts";
import { installPackages } from "../rig/install.ts";
import { type Machine, openRig, type Rig } from "../rig/rig.ts";
import { type Ack, addressesOf, writeByName } from "./group-writer.ts";
import type { Outcome } from "./main.ts";
import { headline, outageFigure, say, show, showBootstrap, until } from "./telling.ts";

// A redis group that runs itself. Sentinels say who is the master, names follow it, one backup
// serves all, and from that the group comes back when everything else is gone.

const template = "redis@.service";
const master = "redis-master.flotilla";
const saved = "/var/lib/redis-backup";
const password = "of-the-group";
const OUTAGE_AIM_S = 6;

/** From a replica, if there is one: it has as much, and less to do. */
const fetch =
  "for h in redis-replica.flotilla redis-master.flotilla; do " +
  'timeout 600 redis-cli -h $h --rdb "$BACKUP_DIRECTORY/new" && mv "$BACKUP_DIRECTORY/new" "$BACKUP_DIRECTORY/dump.rdb" && exit; ' +
  "done; exit 1";

const verify =
  'redis-server --port 0 --unixsocket s --dir "$PWD" --daemonize yes >/dev/null; ' +
  "until redis-cli -s s PING 2>&1 | grep -q PONG; do sleep 0.1; done; " +
  'echo "$(redis-cli -s s LLEN writes) writes"; redis-cli -s s SHUTDOWN NOSAVE';

async function raise(): Promise<{ rig: Rig; cluster: Cluster; directory: string }> {
  headline("Three machines that run nothing but systemd and sshd, each also a member that answers DNS");
  await installPackages(say);

  const rig = await openRig({ name: process.env["FLOTILLA_RIG"] ?? "story", machines: 3, say });
  const cluster = await showBootstrap(rig, "[dns]\n\n");

  // These machines have no systemd-resolved, which would be pointed at the members: all they ask is in the cluster's zone.
  const resolver = `${rig.machines.map(({ address }) => `nameserver ${address}\n`).join("")}options timeout:1 attempts:2\n`;
  for (const machine of rig.machines) {
    await machine.exec("sh", "-c", 'printf %s "$1" >/etc/resolv.conf; sync -f /', "sh", resolver);
  }

  return { rig, cluster, directory: `${rig.directory}/units` };
}

/** Renders the units of the story, as a user would. */
async function writeUnits(cluster: Cluster, directory: string): Promise<void> {
  mkdirSync(directory, { recursive: true });
  writeFileSync(`${directory}/redis.password`, `${password}\n`, { mode: 0o600 });

  const secrets = `RESTIC_PASSWORD=of-the-story\nREDISCLI_AUTH=${password}\n`;
  writeFileSync(`${directory}/restic.env`, secrets, { mode: 0o600 });

  const repository = `${cluster.rig.storage.mountPoint}/backups`;

  const render = (name: string, ...sets: string[]) =>
    show(cluster, directory, "render", name, ...sets, "-o", directory);

  // The rig's network is not a private one.
  const clients = `--set=clients=${cluster.rig.hostAddress}/24`;
  await render("redis-sentinel.service", clients);
  await render(template, clients, "--set", "restore=yes", "--set", `repository=${repository}`);

  const values = { name: "redis", group: true, directory: saved, repository, before: fetch, verify };
  writeFileSync(`${directory}/backup.json`, JSON.stringify(values));
  await render("backup.service", "--values", `${directory}/backup.json`);
  await render("backup.timer", "--set", "name=redis", "--set", "every_s=10");
}

const listUnits = (cluster: Cluster, directory: string) =>
  show(cluster, directory, "list-units", "--fields", "unit,machine,active,health,backup");

const redis = (machine: Machine, ...command: string[]) =>
  machine.exec("env", `REDISCLI_AUTH=${password}`, "redis-cli", ...command);

/** `master`, `slave`, or nothing: what the redis on a machine says of itself. */
const roleOf = (machine: Machine): Promise<string> =>
  redis(machine, "ROLE").then(
    (answer) => answer.split("\n")[0] ?? "",
    () => "",
  );

async function rolesNow(rig: Rig): Promise<readonly string[]> {
  return Promise.all(rig.machines.map((machine) => (machine.isRunning() ? roleOf(machine) : "")));
}

const isWhole = async (rig: Rig): Promise<boolean> =>
  [...(await rolesNow(rig))].sort().join(" ") === "master slave slave";

async function tellRoles(rig: Rig): Promise<void> {
  const roles = await rolesNow(rig);
  for (const [index, { name, address }] of rig.machines.entries()) {
    say(`${name} ${address} ${roles[index] || "-"}`);
  }

  say(`${master} -> ${(await addressesOf(rig.machines, master)).join(" ")}`);
}

const masterIn = async (rig: Rig): Promise<Machine> => {
  const [address] = await addressesOf(rig.machines, master);
  const machine = rig.machines.find((each) => each.address === address);
  if (!machine) throw new Error(`nobody is ${master}`);

  return machine;
};

/** What is in the list that the writer fills. */
const writesOn = async (machine: Machine): Promise<ReadonlySet<number>> =>
  new Set((await redis(machine, "LRANGE", "writes", "0", "-1")).split("\n").map(Number));

const missing = (acks: readonly Ack[], there: ReadonlySet<number>): number =>
  acks.filter(({ value }) => !there.has(value)).length;

/** The longest time between two acknowledged writes, in milliseconds. */
const longestGap = (acks: readonly Ack[]): number =>
  Math.max(0, ...acks.slice(1).map(({ at }, index) => at - (acks[index]?.at ?? at)));

async function startGroup(cluster: Cluster, directory: string): Promise<void> {
  const files = (...names: string[]) => names.map((name) => `${directory}/${name}`);
  await show(cluster, directory, "start", ...files("redis-sentinel.service"));
  await show(cluster, directory, "scale", ...files(template), "1");
}

export async function play(): Promise<Outcome> {
  const { rig, cluster, directory } = await raise();
  headline("A group that begins with one instance");
  await writeUnits(cluster, directory);
  await show(cluster, directory, "submit", `${directory}/${template}`);
  await show(cluster, directory, "load", "--timeout=120", `${directory}/redis-backup.service`);

  // Once, and by a person: a repository that is only out of reach must not look new.
  await show(cluster, directory, "backup", "init", template);
  await startGroup(cluster, directory);

  headline("Scaled to three: the others join as replicas");
  await show(cluster, directory, "scale", template, "3");
  await until("one is the master, and two are replicas", () => isWhole(rig));
  await tellRoles(rig);
  await show(cluster, directory, "start", `${directory}/redis-backup.timer`);

  headline("A writer finds the master by name, and counts a write only when a replica has it too (WAIT 1)");
  const writer = writeByName(rig.machines, master, password);
  await until("300 writes are acknowledged", () => writer.acks.length > 300);
  await until("the group was saved", async () => (await cluster.unit("redis@1.service"))?.backup?.at != null);
  await sleep(systemClock, 2_000);
  await listUnits(cluster, directory);

  const victim = await masterIn(rig);
  headline(`The power of ${victim.name}, the master's machine, is cut`);

  const before = writer.acks.length;
  await victim.vanish();
  await until("writes are acknowledged again", () => writer.acks.length > before + 300);
  await tellRoles(rig);

  const outageMs = longestGap(writer.acks);
  say(`${(outageMs / 1000).toFixed(1)} s without an acknowledged write`);

  headline(`${victim.name} comes back: the former master joins as a replica`);
  await victim.boot();
  await until("the group is whole again", () => isWhole(rig));
  await tellRoles(rig);
  await sleep(systemClock, 2_000);

  const { acks, attempts } = await writer.stop();
  const lost = missing(acks, await writesOn(await masterIn(rig)));
  const masters = (await rolesNow(rig)).filter((role) => role === "master").length;

  say(
    `${attempts} writes were tried, ${acks.length} acknowledged by the master and a replica; ${lost} of these are lost`,
  );

  headline("A backup, made by one for all");
  await show(cluster, directory, "backup", "run", template);
  await show(cluster, directory, "backup", "list", template);
  await show(cluster, directory, "backup", "verify", template);

  headline("Everything is destroyed, and the disks are wiped");
  await show(cluster, directory, "scale", template, "0", "--yes");
  await show(cluster, directory, "destroy", "redis-sentinel.service");

  for (const machine of rig.machines) {
    await machine.exec("sh", "-c", `rm -rf /var/lib/redis-group /var/lib/redis-sentinel ${saved}`);
  }

  headline("It begins anew, from the backup");
  await startGroup(cluster, directory);
  await show(cluster, directory, "scale", template, "3");
  await until("the group is whole", () => isWhole(rig));
  await tellRoles(rig);

  const unrestored = missing(acks, await writesOn(await masterIn(rig)));
  say(`${acks.length - unrestored} of ${acks.length} acknowledged writes are there`);
  await listUnits(cluster, directory);
  await rig.down();

  const figures = [
    outageFigure(outageMs, OUTAGE_AIM_S),
    `lost_writes=${lost}`,
    `masters=${masters}`,
    `not_restored=${unrestored}`,
  ];

  return { isOk: lost === 0 && masters === 1 && unrestored === 0, figures: figures.join(" ") };
}
