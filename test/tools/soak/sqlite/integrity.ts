// Checks the SQLite database and its latest snapshots, without relying on `backup verify`.
import type { Machine } from "../../rig/rig.ts";
import { persisting } from "../persisting.ts";
import { DB, hasRepository, hasStore, STORE } from "../setup.ts";
import type { Site } from "../site.ts";

/** The machine and directory of the standby's snapshots. The cluster is asked only where they are. */
async function findReplicas({ operator, hosts }: Site) {
  const { code, stdout, stderr } = await operator.ask("data", "list", DB, "--json");
  if (code !== 0) throw new Error(`data list: ${stderr.trim()}`);

  return JSON.parse(stdout)
    .filter(({ role, isFound }) => role === "replica" && isFound)
    .map(({ machine, path }) => ({ host: hosts.find(({ address }) => address === machine.address), path }));
}

async function checkSnapshot(site: Site, host: Machine, path: string) {
  // The password of the replica that DataStandby=yes creates is fixed.
  const password = path.endsWith(".replica") ? "replica" : "password-1";
  const uploads = site.setup.hasUploads ? ["db-uploads"] : [];
  const result = (await host.exec("soak-check-snapshot", path, password, ...uploads)).trim();
  const where = `the latest snapshot in ${path} on ${host.name}`;

  site.operator.note(`# ${where}: ${result}`);

  // A new standby has no snapshot yet.
  if (result === "none") return;
  site.checkedSnapshots++;
  if (result !== "ok") site.report("false_reports", `${where} is damaged (${result})`);
}

/** `isComplete`: all machines are reachable, so the snapshots must be readable. */
export async function judgeIntegrity(site: Site, isComplete: boolean) {
  const { setup, database, report, patienceS } = site;

  // Damage is reported at once. Only a failure to read is retried, because a move or a pruning may be under way.
  const checkLive = async () => {
    const result = await database.integrity();
    site.operator.note(`# the live database: ${result}`);
    if (result !== "ok") report("lost_acks", `the live database is damaged (${result})`);
  };

  const checkRepository = () => checkSnapshot(site, database.primary(), STORE);

  const checkReplicas = async () => {
    for (const { host, path } of await findReplicas(site)) await checkSnapshot(site, host, path);
  };

  for (const [isDue, subject, check] of [
    [true, "the live database", checkLive],
    [isComplete && hasRepository(setup), "the repository", checkRepository],
    [isComplete && !hasStore(setup), "the replica", checkReplicas],
  ] as const) {
    const problem = isDue && (await persisting(patienceS, () => check().then(() => undefined, String)));
    if (problem) report("false_reports", `${subject} cannot be checked: ${problem}`);
  }
}
