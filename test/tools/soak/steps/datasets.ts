// Copies of the SQLite service's data: into the pool, and into a second service.
import { askStaging } from "../clients.ts";
import { STAGING_PORT } from "../engines.ts";
import { awaitBackup, claim, Stuck } from "../judge.ts";
import { DB, dataDirectory, failoverSource, hasStore, POOL_SETTING, type Setup } from "../setup.ts";
import type { Site } from "../site.ts";
import { sqliteUnit } from "../sqlite/unit.ts";
import { repair } from "./faults.ts";
import type { Step } from "./step.ts";

/** On fit machines these commands have no reason to fail, and a step that is always refused would test nothing. */
export async function insist(site: Site, ...args: string[]) {
  if (!(await site.operator.attempt(...args))) throw new Stuck(`${args.join(" ")} fails on fit machines`);
}

export const canImport = ({ engine, hasPool }: Setup): boolean => engine === "sqlite" && !hasPool;

export async function addPool(site: Site): Promise<void> {
  site.operator.local("sed", "-i", `1a ${POOL_SETTING}`, "cluster.toml");
  await insist(site, "bootstrap", "cluster.toml", "--yes");
}

export function claimPooled(site: Site): Promise<void> {
  const { database, setup } = site;
  site.isPooled = true;

  return claim(site, "data import", async () => {
    const type = await database.primary().exec("stat", "--file-system", "--format=%T", dataDirectory(setup));
    return type.trim() === "btrfs" ? undefined : `${dataDirectory(setup)} is on ${type.trim()}`;
  });
}

export const datasets: readonly Step[] = [
  {
    name: "import",
    weight: 2,
    fits: canImport,
    run: async ({ site }) => {
      // A second import may be refused, but must do no harm.
      if (site.isPooled) return site.operator.attempt("data", "import", DB, "--yes");

      await repair(site);
      await addPool(site);
      await insist(site, "data", "import", DB, "--yes");
      return claimPooled(site);
    },
  },
  {
    name: "history",
    weight: 2,
    fits: (setup) => setup.engine === "sqlite" && setup.hasPool === true && !hasStore(setup),
    run: async ({ site }) => {
      const source = failoverSource(site.setup);
      await repair(site);
      await awaitBackup(site);

      const { stdout } = await site.operator.ask("backup", "list", ...source, "--json");
      const { id } = JSON.parse(stdout).snapshots.at(-1);

      // The standby becomes the service's machine, and its successor may lack the snapshot.
      await insist(site, "move", DB);
      await awaitBackup(site);
      await insist(site, "backup", "verify", ...source, "--snapshot", id);
    },
  },
  {
    name: "restore-into",
    weight: 2,
    fits: ({ engine }) => engine === "sqlite",
    run: async ({ site, serial, choice }) => {
      const { operator, database, setup, hosts, patienceS } = site;
      const name = `staging${serial}`;
      const file = `${name}.service`;
      const source = choice.isTrue(0.7) ? [DB] : failoverSource(setup);
      const timeout = `--timeout=${2 * patienceS}`;

      await repair(site);
      operator.write("restic.env", "RESTIC_PASSWORD=of-staging");
      operator.write(file, ...sqliteUnit(site, name, serial, STAGING_PORT), `DataBackup=/srv/nas/${name}`);
      await insist(site, "start", file, timeout);
      await awaitBackup(site);

      const expected = database.acknowledged();
      await insist(site, "backup", "run", ...source, timeout);
      await insist(site, "backup", "restore", ...source, "--into", name, "--yes", timeout);

      await claim(site, "backup restore --into", async () => {
        const { ids, integrity } = await askStaging(hosts);
        if (integrity !== "ok") return `the copy is damaged (${integrity})`;

        const missing = expected.filter((id) => !ids.has(id)).length;
        return missing === 0 ? undefined : `the copy lacks ${missing} writes from before the backup`;
      });

      await insist(site, "destroy", file, timeout);
      await operator.attempt("data", "delete", name, "--yes");
    },
  },
];
