// Compares the cluster's claims with what clients observe.

import type { ClusterStatus } from "../../../src/cli/commands/cluster.ts";
import type { ReadyAnswer } from "../../../src/features/readiness/routes/contract.ts";
import { sqlOn } from "../../e2e/fixtures/replica-set.ts";
import { hasAddress } from "../rig/operator.ts";
import type { Machine } from "../rig/rig.ts";
import { askProxy, askReplica, lastTickMs, proxyHosts } from "./clients.ts";
import { judgeDiagnosis } from "./diagnosis-reports.ts";
import { judgeNeighbours } from "./neighbours.ts";
import { persisting } from "./persisting.ts";
import { judgeBlockedCommits, judgeReports } from "./replica-reports.ts";
import { type Ack, type Consent, judgeLoss, LAG_S } from "./rules.ts";
import { type Application, applicationsOf, DB, failoverSource, isReplicated, recoveryS } from "./setup.ts";
import type { Site } from "./site.ts";
import { judgeSiteReports } from "./site-reports.ts";
import { judgeIntegrity } from "./sqlite/integrity.ts";

/** Ends a walk: further steps would only find the same outage again. */
export class Stuck extends Error {}

const SHOP_REPLICAS = 2;

export function askReplicas({ rig, replicas }: Site, application: Application = "web") {
  const length = application === "web" ? replicas : SHOP_REPLICAS;
  return Promise.all(Array.from({ length }, (_, index) => askReplica(rig, index + 1, application)));
}

/** Checks the promise of a command that exited with status 0. `check` returns or throws the discrepancy. */
export async function claim(site: Site, command: string, check: () => Promise<string | undefined>) {
  const problem = await persisting(LAG_S, () => check().catch(String));
  if (problem) site.report("false_reports", `${command} exited with status 0, but ${problem}`);
}

/** The findings of `cluster status`. Rejects if it gives none. */
export async function findProblems({ operator }: Site): Promise<ClusterStatus["findings"]> {
  const { stdout, stderr } = await operator.ask("cluster", "status", "--json");
  if (stdout === "") throw new Error(`cluster status fails: ${stderr.trim()}`);
  return JSON.parse(stdout).findings;
}

/** The database's unit on a machine. */
export async function unitOn({ setup, operator }: Site, machine: Machine) {
  if (!isReplicated(setup)) return DB;
  const { stdout } = await operator.ask("list-units", "db@*", "--json");
  return JSON.parse(stdout || "[]").find(({ ip }) => ip === machine.address)?.unit ?? "db@1.service";
}

/** What `ready` predicts for the database if its machine fails now. */
export async function forecast(site: Site) {
  const { operator, database, hosts } = site;
  const home = database.primary();
  const { code, stdout } = await operator.ask(
    "ready",
    home.name,
    "--json",
    "--unit",
    await unitOn(site, home),
  );

  const answer: ReadyAnswer | undefined = stdout ? JSON.parse(stdout) : undefined;
  const target = answer?.machines[0]?.groups[0]?.to;
  return { survives: code === 0, target: hosts.find((host) => hasAddress(host, target?.address)) };
}

/** Waits until copied data have a recent backup. Otherwise a cluster that never copies could wait in every outage, and pass. */
export async function awaitBackup({ setup, operator, patienceS }: Site) {
  if (setup.data !== "copied") return;

  const problem = await persisting(patienceS, async () => {
    const { code, stderr } = await operator.ask(
      "backup",
      "run",
      ...failoverSource(setup),
      `--timeout=${2 * patienceS}`,
    );

    return code === 0 ? undefined : stderr.trim();
  });

  operator.note(`flotillactl backup run ${failoverSource(setup).join(" ")}`);
  if (problem) throw new Stuck(`${DB} cannot be backed up: ${problem}`);
}

/** The first standby on which the condition holds. A server that does not answer is passed over. */
async function standbyWhere({ hosts, database }: Site, condition: string) {
  for (const host of hosts.filter((each) => each !== database.primary())) {
    if ((await sqlOn(host, `SELECT 1 WHERE ${condition}`).catch(String)) === "1") return host;
  }

  return undefined;
}

const IS_PAUSED = "CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() END";

export const judgePausedReplay = (site: Site) =>
  judgeReports(site, async () => {
    const standby = await standbyWhere(site, IS_PAUSED);
    return standby && `replay is paused on ${standby.name}`;
  });

/** Waits until both standbys stream and replay, and the cluster says so. */
export async function awaitStandbys(site: Site) {
  if (!isReplicated(site.setup) || site.defect) return;

  let isPauseJudged = false;

  const missingStandbys = async () => {
    const primary = site.database.primary();
    const query = "SELECT count(*), max(flush_lsn) FROM pg_stat_replication WHERE sync_state = 'quorum'";
    const [count, position] = (await sqlOn(primary, query).catch(String)).split("|");
    if (count !== "2") return `the primary's count of standbys is ${count}`;

    const late = await standbyWhere(site, `pg_last_wal_replay_lsn() < '${position}'`);
    if (late && !isPauseJudged && (await standbyWhere(site, IS_PAUSED))) {
      isPauseJudged = true;
      await judgePausedReplay(site);
    }

    return late && `the standby on ${late.name} does not replay`;
  };

  const wrongRoles = async () => {
    const { stdout, stderr } = await site.operator.ask("list-units", "db@*", "--no-legend", "--fields=role");
    const roles = stdout.trim().split("\n").sort().join(" ");
    return roles === "primary standby standby" ? undefined : `the roles are ${roles} ${stderr}`;
  };

  // The server is asked first, because that costs a tenth of the processor time.
  const problem = await persisting(2 * site.patienceS, async () => (await missingStandbys()) ?? wrongRoles());
  if (problem) throw new Stuck(problem);
}

export interface Expectation {
  readonly consent?: Consent;
  /** The machine that is off or partitioned. */
  readonly absent?: Machine;
  /** The database lacks its data or a fit machine, and may wait for `absent`. */
  readonly mayWait?: boolean;
  /** `ready` said that the database would survive the loss of `absent`. */
  readonly wasPromised?: boolean;
}

/** Waits for the services, and applies the four rules. Returns the writes that are missing. */
export async function judge(site: Site, expectation: Expectation = {}) {
  const { database, rig, report, patienceS } = site;
  const { consent = { kind: "none" }, absent, mayWait, wasPromised } = expectation;
  const began = Date.now();
  let missing: Ack[] = [];

  // A neighbour may wait for an absent or unfit machine, because its rival occupies another.
  const neighbours = site.defect ? [] : site.neighbours.filter(({ home }) => !absent || home !== absent);
  const [databaseOutage, webOutage, neighbourOutage] = await Promise.all([
    persisting(mayWait && !wasPromised ? patienceS / 2 : recoveryS(site), async () => {
      if (!database.hasWrittenSince(began)) return `${DB} accepts no writes`;

      try {
        missing = await database.takeMissing();
        return undefined;
      } catch (error) {
        return `${DB} does not answer at its floating address (${error})`;
      }
    }),
    persisting(recoveryS(site), async () => {
      if (lastTickMs(rig) < began) return "tick.timer does not run its job";
      const problems = applicationsOf(site.setup).map((each) => applicationProblem(site, each, absent));
      return (await Promise.all(problems)).find(Boolean);
    }),
    judgeNeighbours(site, neighbours),
    isReplicated(site.setup) && judgeBlockedCommits(site, began),
  ]);

  const otherOutage = webOutage ?? neighbourOutage;
  if (!databaseOutage) await judgeWrites(site, missing, consent);
  else if (wasPromised) report("false_reports", `ready predicted a failover, but ${databaseOutage}`);

  for (const [overlap, count] of Object.entries(database.overlaps())) {
    if (count > 0) report("two_writers", `${overlap} at the same time`);
  }

  if (!databaseOutage && site.setup.engine === "sqlite") await judgeIntegrity(site, !absent);

  // A standby may still be rebuilding, which clients do not notice.
  if (!databaseOutage && !absent) await awaitStandbys(site);
  await judgeStatus(site, () => {
    if (databaseOutage && !database.hasWrittenSince(began)) return databaseOutage;
    return otherOutage ?? (absent && `${absent.name} is unreachable`);
  });

  for (const { rule, message, count } of site.traffic?.takeViolations() ?? []) report(rule, message, count);
  if (!databaseOutage) await judgeDiagnosis(site);
  if (site.traffic && !databaseOutage) await judgeSiteReports(site, otherOutage, absent);

  const outage = (mayWait ? undefined : databaseOutage) ?? otherOutage;
  if (outage) throw new Stuck(`${outage} after ${recoveryS(site)} s`);

  if (databaseOutage) site.operator.note(`# ${DB} waits for ${absent?.name}`);
  if (!database.isWatching()) throw new Error("the watch for two writers has seen no server process");
  return missing;
}

/** Every proxy must use all replicas, and no other process. */
async function applicationProblem(site: Site, application: Application, absent: Machine | undefined) {
  const processes = (await askReplicas(site, application)).map((replica) => replica?.process);
  const silent = processes.indexOf(undefined);
  if (silent >= 0) return `${application}@${silent + 1}.service does not answer`;

  const listed = (ids: Iterable<unknown>) => [...ids].sort().join(", ");
  for (const host of proxyHosts(site.rig).filter((machine) => machine !== absent)) {
    const reached = await askProxy(host, 6 * processes.length, application).then(listed, String);
    if (reached !== listed(processes)) {
      return `the proxy on ${host.name} does not reach exactly ${listed(processes)} (${reached})`;
    }
  }

  return undefined;
}

async function judgeWrites(site: Site, missing: readonly Ack[], consent: Consent) {
  const since = new Date(site.judgedMs).toISOString();
  site.judgedMs = Date.now();
  if (missing.length === 0) return;

  const problem = await persisting(consent.kind === "none" ? 0 : LAG_S, async () => {
    const { stdout } = await site.operator.ask(
      "events",
      "--json",
      "--since",
      since,
      ...(isReplicated(site.setup) ? [] : ["--unit", DB]),
    );

    const events = stdout.split("\n").flatMap((line) => (line ? [JSON.parse(line)] : []));
    return judgeLoss(missing, consent, events);
  });

  if (problem) site.report("lost_acks", problem, missing.length);
  else site.operator.note(`# ${missing.length} writes were lost with consent, and an event reports it`);

  if (!problem && consent.kind === "failover") site.alerts.expectLoss(Date.parse(since));
}

/** `trouble` returns the problem that clients observe, if any. */
async function judgeStatus(site: Site, trouble: () => string | undefined) {
  const { operator, report, defect, database } = site;
  const problem = await persisting(LAG_S, async () => {
    const askedMs = Date.now();
    const { stdout, stderr } = await operator.ask("cluster", "status", "--json");
    if (stdout === "") {
      const failure = `fails: ${stderr.split("\n")[0]}`;

      // An election explains the failure only if other commands fail too.
      if ((await operator.ask("list-machines")).code !== 0) return failure;
      if ((await operator.ask("cluster", "status")).stdout !== "") return failure;
      return void report("false_reports", `cluster status ${failure}`);
    }

    const { units, machines, members, problems, findings }: ClusterStatus = JSON.parse(stdout);
    const isGreen =
      findings.every(({ kind }) => kind === "writes-lost" || kind === "lease-tight") &&
      [units, machines, members].every(({ good, all }) => good === all);

    const observed = trouble();
    if (observed) return isGreen ? `reports no problem, but ${observed}` : undefined;

    // An interrupted command may have begun a move that stops the database only now.
    if (defect || units.good === units.all || !database.hasWrittenSince(askedMs)) return undefined;
    return `counts ${units.good} of ${units.all} units, but all services answer: ${problems.join("; ")}`;
  });

  if (problem) report("false_reports", `cluster status ${problem}`);
}
