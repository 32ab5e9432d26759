import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { Visit } from "../demo/counter.ts";
import { observe } from "../demo/observing.ts";
import { type Cluster, unitFile } from "../rig/cluster.ts";
import type { Machine } from "../rig/rig.ts";
import { headline, say, show, until } from "./telling.ts";

// The steps that redis-nfs.ts and redis-nfs-uml.ts share.

export const redis = "app-redis.service";
export const directory = fileURLToPath(new URL("redis-nfs", import.meta.url));
export const nas = "172.17.8.200";
export const exported = "mnt/default/data";

/** Writes a file on a machine, executable. */
const put = `put() { printf %s "$2" >"$1" && chmod 755 "$1"; }`;
const word = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** Installs and starts services of the machine, given the lines of their [Service]. */
export async function installServices(
  machine: Machine,
  services: Readonly<Record<string, readonly string[]>>,
): Promise<void> {
  const files = Object.entries(services).map(([name, lines]) => {
    const text = ["[Service]", ...lines, "[Install]", "WantedBy=multi-user.target", ""].join("\n");
    return `put /etc/systemd/system/${name}.service ${word(text)}`;
  });

  const enable = `systemctl enable --now ${Object.keys(services)
    .map((name) => `${name}.service`)
    .join(" ")}`;
  await machine.exec("bash", "-ec", [put, ...files, enable, "sync -f /"].join("\n"));
}

/** A stand-in for Docker, with a daemon of its own, for the slow machines with kernels of their own. */
export async function installDockerStandIn(machine: Machine): Promise<void> {
  const standIn = readFileSync(new URL("../../e2e/fixtures/standin-daemon.sh", import.meta.url), "utf8");
  await machine.exec("bash", "-ec", `${put}\nput /usr/bin/docker ${word(standIn)}`);
  await installServices(machine, { docker: ["ExecStart=/usr/bin/docker serve"] });
}

export async function startUnits(cluster: Cluster, instances = 3): Promise<void> {
  headline("Its own units, as they are");
  for (const name of ["mnt-data.mount", redis]) {
    say(`--- ${name}\n${readFileSync(`${directory}/${name}`, "utf8").trimEnd()}`);
  }

  await show(cluster, directory, "load", `${directory}/mnt-data.mount`);
  await show(cluster, directory, "start", `${directory}/${redis}`);

  const examples = unitFile("").slice(0, -1);
  await show(cluster, examples, "submit", unitFile("app-hellodb@.service"));

  const names = Array.from({ length: instances }, (_, index) => `app-hellodb@${index + 1}.service`);
  await show(cluster, examples, "start", ...names);
  await show(cluster, directory, "list-units");
}

/** Visits as they are counted in redis, and who sees them. */
export interface Watch {
  readonly cluster: Cluster;
  readonly machines: readonly Machine[];
  readonly visits: readonly Visit[];
  readonly observer: ReturnType<typeof observe>;
}

/** Counts visits in redis, which is on one of these machines; resolves once some are counted. */
export async function watchVisits(cluster: Cluster, machines: readonly Machine[]): Promise<Watch> {
  headline("Visits are counted in redis");
  const visits: Visit[] = [];
  const observer = observe(
    {
      find: { by: "knocking", addresses: machines.map(({ address }) => address) },
      dataDirectory: `${cluster.rig.storage.directory}/${exported}/app-redis-data`,
    },
    (visit) => visits.push(visit),
  );

  await until("visits are counted", () => visits.length > 100);
  return { cluster, machines, visits, observer };
}

/** Resolves once visits are counted on another machine than this one, with which one that is. */
export async function elsewhere({ machines, visits }: Watch, before: Machine): Promise<Machine> {
  const since = visits.length;
  const isElsewhere = ({ host }: Visit) => host !== before.address;
  await until("redis answers elsewhere", () => visits.slice(since).filter(isElsewhere).length > 20);

  const host = visits.slice(since).find(isElsewhere)?.host;
  return machines.find(({ address }) => address === host) as Machine;
}

/** Cuts a machine off until redis is elsewhere, and tells whether it rebooted for what it could not end otherwise. */
export async function cutOff(
  watch: Watch,
  victim: Machine,
  untilBack: (machine: Machine) => Promise<void>,
): Promise<boolean> {
  const boot = victim.bootId();
  victim.partition();

  const home = await elsewhere(watch, victim);
  const hasRebooted = victim.bootId() !== boot;
  const done = hasRebooted ? "has rebooted" : "is in the same boot";
  say(`Visits are counted on ${home.name}; ${victim.name} ${done}.`);
  victim.heal();
  await untilBack(victim);

  return hasRebooted;
}

/** Gives redis the line that keeps its container inside its unit. */
export async function mendRedis(cluster: Cluster, { visits }: Watch): Promise<void> {
  const text = readFileSync(`${directory}/${redis}`, "utf8");
  const mended = `${cluster.rig.directory}/${redis}`;
  writeFileSync(mended, text.replace("docker run --rm", "docker run --cgroup-parent=flotilla.slice --rm"));
  say(`ExecStart=/usr/bin/docker run --cgroup-parent=flotilla.slice --rm \\ ...`);
  await show(cluster, cluster.rig.directory, "start", "--replace", mended);
  await until("visits are counted again", () => (visits.at(-1)?.at ?? 0) > Date.now() - 200);
}
