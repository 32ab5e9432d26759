import type { Machine, Rig } from "../rig/rig.ts";
import { until } from "./telling.ts";

/** All of mariadb-server that a story needs; the whole package sets up a database of its own. */
export const mariadbPackages: readonly string[] = ["mariadb-server-core", "mariadb-client-core"];

const SCHEMA = `CREATE DATABASE story; CREATE TABLE story.visits (seen BIGINT) ENGINE=InnoDB;
INSERT INTO story.visits VALUES (0); CREATE USER visitor@'%'; GRANT UPDATE, SELECT ON story.visits TO visitor@'%';`;

/** The user that the whole package would have made. */
export async function addMariadbUser({ machines }: Rig): Promise<void> {
  await Promise.all(machines.map((machine) => machine.exec("useradd", "--system", "mysql")));
}

/** Makes the table in which visits are counted, once MariaDB answers there. */
export async function createVisits(home: Machine): Promise<void> {
  await until("MariaDB answers", () =>
    home.exec("mariadb", "-e", "SELECT 1").then(
      () => true,
      () => false,
    ),
  );
  await home.exec("mariadb", "-e", SCHEMA);
}
