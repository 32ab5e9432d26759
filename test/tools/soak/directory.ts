// The operator's directory for `apply`: units/db and units/web.
import { readdirSync } from "node:fs";
import { dirname } from "node:path";
import { floatingAddress } from "./clients.ts";
import { writeProject } from "./compose.ts";
import { engines } from "./engines.ts";
import {
  COPY_INTERVAL_S,
  DB,
  databaseOf,
  hasStore,
  isReplicated,
  MAX_LOSS_S,
  mountPoint,
  STORE,
} from "./setup.ts";
import type { Site } from "./site.ts";
import { writeSqliteUnit } from "./sqlite/unit.ts";

export const databaseFile = ({ setup }: Site) => `units/db/${isReplicated(setup) ? "db@.service" : DB}`;
export const WEB_FILE = "units/web/web@.service";

/** Runs a command that waits for units. Returns whether it reported success. */
export const change = ({ operator, patienceS }: Site, ...args: string[]) =>
  operator.attempt(...args, `--timeout=${patienceS}`);

export const apply = (site: Site, ...flags: string[]) => change(site, "apply", "units", ...flags);

/** The command that releases a changed definition of the database. */
export const replacement = (site: Site) =>
  site.setup.isCompose ? ["apply", "units"] : ["start", "--replace", databaseFile(site)];

export const sets = (...settings: string[]) => settings.map((setting) => `--set=${setting}`);

export const render = ({ operator }: Site, template: string, ...args: string[]) =>
  operator.expect("render", template, ...args, "-o", "units/db");

export async function renderDatabase(site: Site, version: number) {
  const { setup, rig, program } = site;
  if (isReplicated(setup)) return renderReplicaSet(site, version);
  if (setup.isCompose) return writeProject(site, version);
  if (setup.engine === "sqlite") return writeSqliteUnit(site, databaseFile(site), version);

  const postgresql = [`programs=${dirname(program)}`, "hba=pg_hba.conf", `archive=${setup.hasBackups}`];
  const standby = setup.hasArchive && setup.storage === "btrfs" ? "yes" : setup.storage;
  const declaration = [
    hasStore(setup) ? `backup=${STORE}` : `standby=${standby}`,
    ...(setup.hasArchive ? [`backup=${STORE}`, "backup_interval=1min"] : []),
    `interval=${COPY_INTERVAL_S}s`,
  ];

  const settings = sets(
    "name=db",
    `mount=${mountPoint(setup)}`,
    `local=${setup.data === "copied"}`,
    ...(setup.isDeclared ? declaration : [`restore=${setup.hasBackups}`]),
    `address=${floatingAddress(rig)}/24`,
    "clients=any",
    `arguments=${engines[setup.engine].versionArgument}${version}`,
    ...(setup.engine === "postgresql" ? postgresql : ["health=yes", "password=none"]),
  );

  await render(site, `${setup.engine}.service`, ...settings);
  if (setup.isDeclared) {
    site.operator.local("sed", "-i", `/^Data=/a MaxDataLoss=${MAX_LOSS_S}s`, databaseFile(site));
  }
}

function renderReplicaSet(site: Site, version: number) {
  const { setup, rig, program } = site;
  const settings = sets(
    ...[
      "name=db",
      `mount=${mountPoint(setup)}`,
      `fencing=${setup.storage}`,
      `address=${floatingAddress(rig)}/24`,
    ],
    ...["clients=any", `programs=${dirname(program)}`, "hba=pg_hba.conf", "wal_limit=300MB"],
    `arguments=${engines.postgresql.versionArgument}${version}`,
    ...(setup.hasBackups ? [`backup=${STORE}`, "interval=1min"] : []),
  );

  return render(site, "postgresql@.service", ...settings);
}

export const databaseUnits = ({ operator, setup }: Site) =>
  isReplicated(setup) || setup.isCompose
    ? [setup.isCompose ? "db*" : databaseOf(setup)]
    : readdirSync(`${operator.home}/units/db`).filter((name) => /\.(service|timer|mount)$/.test(name));

export function setReplicas(site: Site, replicas: number) {
  site.replicas = replicas;
  const owns = 'owns = ["db*", "mnt-db.mount", "web*", "tick.*", "ingress.service"]';
  site.operator.write("units/flotilla.toml", owns, `start = ["web@{1..${replicas}}.service"]`);
}

/** Sets a variable in the web application and its migration. */
export const setWebVariable = ({ operator }: Site, name: string, value: number) =>
  operator.local("sed", "-i", `s/=${name}=.*/=${name}=${value}/`, WEB_FILE, "units/web/web-migrate.service");
