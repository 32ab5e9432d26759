import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import type { Cluster } from "../rig/cluster.ts";
import type { Rig } from "../rig/rig.ts";
import { type Backup, type Past, type Reading, staleStarts } from "./stale.ts";

// A redis whose data are on its machine's own disk, with a backup every few seconds: the recipe of docs/reference/backup-units.md.

const NAME = "chaos-local";
export const LOCAL = `${NAME}.service`;
export const LOCAL_PORT = 6380;
const DATA = `/var/lib/${NAME}-data`;
const BACKUP_EVERY_S = 5;

/** Each run says here when it began, and how it ended: the cluster's own word is not asked. */
const RUNS = "chaos/backups.log";
const saying = (what: string) => `echo $INVOCATION_ID $(uname -n) $(date +%s%3N) ${what} >>/srv/nas/${RUNS}`;

/** What the client has to know of it. */
export const localAssignment = ({ machines }: Rig) => ({
  port: LOCAL_PORT,
  dataDirectory: DATA,
  machineIds: machines.map(({ machineId }) => machineId),
});

/** Brings it up as a user would. */
export async function startLocal({ rig, expect }: Cluster): Promise<void> {
  const directory = `${rig.directory}/units`;
  mkdirSync(directory, { recursive: true });
  writeFileSync(`${directory}/restic.env`, "RESTIC_PASSWORD=of-chaos\n", { mode: 0o600 });

  const render = (template: string, values: object) => {
    writeFileSync(`${directory}/values.json`, JSON.stringify({ name: NAME, ...values }));
    return expect("render", template, "--values", `${directory}/values.json`, "-o", directory);
  };

  const where = { directory: DATA, repository: `${rig.storage.mountPoint}/backups` };
  await render("redis.service", {
    mount: "/var/lib",
    local: true,
    restore: true,
    port: LOCAL_PORT,
    password: "none",
  });
  await render("restore.service", where);
  await render("backup.service", { ...where, before: saying("began"), after: saying("$SERVICE_RESULT") });
  await render("backup.timer", { every_s: BACKUP_EVERY_S });

  const file = (name: string) => `${directory}/${NAME}${name}`;
  await expect("submit", file("-restore.service"));
  await expect("load", file(".service"), file("-backup.service"));
  await expect("backup", "init", LOCAL);
  await expect("start", file(".service"), file("-backup.timer"));
}

/** Moves it to the machine where it was before; where it was nowhere else, away and back. */
export async function moveBack({ client, expect }: Cluster): Promise<void> {
  const { stays } = await client().call("GET /v1/units/:name/history", { path: { name: LOCAL } });
  const home = stays.at(-1)?.machine.id;
  const former = stays.findLast(({ machine }) => machine.id !== home)?.machine.id;
  await expect("move", LOCAL, ...(former === undefined ? [] : [former]));
  if (former === undefined && home !== undefined) await expect("move", LOCAL, home);
}

/** Which starts since the `from`th reading were with older data than there were, or with none. */
export async function judgeStarts(
  { rig, client }: Cluster,
  readings: readonly Reading[],
  from: number,
): Promise<string[]> {
  const [{ stays }, { events }] = await Promise.all([
    client().call("GET /v1/units/:name/history", { path: { name: LOCAL } }),
    client().call("GET /v1/events"),
  ]);

  const hostOf = (id: string | undefined) =>
    rig.machines.find(({ machineId }) => machineId === id)?.address ?? "";

  const suspected = events.filter(({ kind }) => kind === "suspect" || kind === "lost");
  const past: Past = {
    backups: backupsOf(rig),
    placedMs: stays.map(({ since }) => Date.parse(since)),
    cuts: [
      ...suspected.map(({ machine, at }) => ({ host: hostOf(machine), atMs: at })),
      ...stays.flatMap(({ machine, until, proof }) =>
        until === null || proof === "stopped" ? [] : [{ host: machine.address, atMs: Date.parse(until) }],
      ),
    ],
  };

  return staleStarts(readings, from, past);
}

/** The good ones, as their runs have written it down. */
function backupsOf({ machines, storage }: Rig): Backup[] {
  const file = `${storage.directory}/${RUNS}`;
  const lines = existsSync(file) ? readFileSync(file, "utf8").split("\n") : [];
  const began = new Map<string, number>();

  return lines.flatMap((line) => {
    const [run = "", name, time, what] = line.split(" ");
    const beganMs = began.get(run);
    if (what === "began") began.set(run, Number(time));

    const host = machines.find((machine) => machine.name === name)?.address;
    return what === "success" && beganMs !== undefined && host !== undefined
      ? [{ host, beganMs, endedMs: Number(time) }]
      : [];
  });
}
