import type { Cluster } from "../rig/cluster.ts";
import { show, until } from "./telling.ts";

/** All of mariadb-server that a story needs; the whole package sets up a database of its own. */
export const mariadbPackages: readonly string[] = ["mariadb-server-core", "mariadb-client-core"];

const SCHEMA = `CREATE DATABASE story; CREATE TABLE story.visits (seen BIGINT) ENGINE=InnoDB;
INSERT INTO story.visits VALUES (0); CREATE USER visitor@'%'; GRANT UPDATE, SELECT ON story.visits TO visitor@'%';`;

/** On Gluster, the first start syncs each file to three disks, which takes minutes on a busy host. */
const FIRST_START_MS_MAX = 600_000;

/** Starts the shipped template on /mnt/mysql, and creates the table in which visits are counted. */
export async function startMariadb(cluster: Cluster): Promise<void> {
  const service = "app-mariadb.service";
  const { directory, hostAddress } = cluster.rig;
  const settings = ["--set", "mount=/mnt/mysql", "--set", `clients=${hostAddress}`];
  await show(cluster, directory, "start", "--no-block", "mariadb.service.njk", ...settings);

  const isActive = async () =>
    (await cluster.unit(service).catch(() => undefined))?.observed.some(
      ({ active }) => active === "active",
    ) ?? false;

  await until("MariaDB runs", isActive, FIRST_START_MS_MAX);
  await (await cluster.home(service)).exec("mariadb", "-e", SCHEMA);
}
