import { mkdirSync, writeFileSync } from "node:fs";
import { postgresqlPackages, postgresqlPrograms } from "../../e2e/fixtures/postgresql.ts";
import type { Cluster } from "../rig/cluster.ts";
import type { Outcome } from "./main.ts";
import { playOnVolume } from "./on-volume.ts";
import { show } from "./telling.ts";

// PostgreSQL on a volume that follows it, with no replica, Patroni or etcd.

const service = "app-postgresql.service";

/** Who counts visits has no password. */
const HBA = "local all postgres peer\nhost postgres visitor all trust\n";

async function start(cluster: Cluster): Promise<void> {
  const { directory, machines } = cluster.rig;
  const units = `${directory}/units`;
  mkdirSync(units, { recursive: true });
  writeFileSync(`${units}/pg_hba.conf`, HBA);

  const programs = await postgresqlPrograms(machines[0]);
  const sets = ["mount=/mnt/postgresql", "hba=pg_hba.conf", `programs=${programs}`];
  const settings = sets.flatMap((set) => ["--set", set]);
  await show(cluster, units, "render", "postgresql.service", ...settings, "-o", units);
  await show(cluster, units, "start", "--timeout=120", `${units}/${service}`);

  const home = await cluster.home(service);
  const statements = [
    "CREATE TABLE visits (seen BIGINT)",
    "INSERT INTO visits VALUES (0)",
    "CREATE ROLE visitor LOGIN",
    "GRANT SELECT, UPDATE ON visits TO visitor",
  ];

  await home.exec("runuser", "-u", "postgres", "--", "psql", "-qc", statements.join("; "));
}

export const play = (): Promise<Outcome> =>
  playOnVolume({
    ...{ title: "PostgreSQL", store: "postgresql", service, volume: "postgresql" },
    dataDirectory: "app-postgresql-data/pgdata",
    packages: postgresqlPackages,
    start,
  });
