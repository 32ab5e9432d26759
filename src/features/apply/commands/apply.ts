// The sequence of `flotillactl apply`: wait until no other apply changes the same units (admission.ts), compare the
// directory with the cluster (survey.ts), check and show the plan (review.ts), and carry it out (execute.ts).

import { type Command, Option } from "commander";
import { isHealthy } from "../../../api/contract/run-problem.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { isLaunched, statusOn } from "../../../api/contract/unit-status.ts";
import { timeoutMsOf } from "../../../cli/arguments/change-options.ts";
import { spanIn } from "../../../cli/arguments/span.ts";
import { exitCodeOf, exitCodes, tellOnInterrupt } from "../../../cli/exit.ts";
import { addShowValuesOption } from "../../../cli/output/diff.ts";
import {
  logProgress,
  printLines,
  printWithDifferences,
  requireConsent,
  reserveStdoutForJson,
  tell,
  tellError,
} from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { tellingOtherStops } from "../../../cli/units/other-stops.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import { FlotillaError, hasCode } from "../../../util/error.ts";
import { confirmAdoptions, enabledAndRunning, undoFailedAdoptions } from "../../adoption/commands/adopt.ts";
import { deliverArtifacts } from "../../artifacts/commands/deliver.ts";
import { rethrowFor } from "../../containers/decisions/compose/hints.ts";
import { tellFindings } from "../../replica-sets/commands/replica-set.ts";
import { snapshotBeforeRelease } from "../../rollouts/commands/release-snapshot.ts";
import { describeMissingBackups } from "./backups.ts";
import { isDifferent } from "./describe.ts";
import { awaitEarlierStarts } from "./earlier-starts.ts";
import { describeEndpoints, tellPublicPorts } from "./endpoints.ts";
import { execute } from "./execute.ts";
import { isFallback, replacesFallback } from "./fallback-proxy.ts";
import type { Plan } from "./plan.ts";
import { type PruneConsent, refuseBlocked } from "./prune-guards.ts";
import { recordRenderings } from "./renderings.ts";
import { driftOf, repair } from "./repair.ts";
import { review } from "./review.ts";
import { describeReview, printAsJson, refuseSurvey, tellWarnings } from "./review-output.ts";
import { addReadOptions, type ReadOptions } from "./sources.ts";
import { catalogOf } from "./succession.ts";
import { type DirectorySurvey, survey } from "./survey.ts";
import { takeTurn } from "./turn.ts";
import { reach } from "./unit-states.ts";

interface Options extends ReadOptions, PruneConsent {
  readonly adopt?: boolean;
  readonly dryRun?: boolean;
  readonly prune?: boolean;
  readonly repair?: boolean;
  readonly retry: boolean;
  readonly takeOver?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
  readonly timeout?: number;
}

async function apply(directory: string, options: Options, command: Command): Promise<void> {
  const session = await openSession(command);
  if (options.json) reserveStdoutForJson();

  const how = { isPruning: options.prune ?? false, isRetrying: options.retry };

  const takeSurvey = () =>
    survey(session, directory, how, options).catch(explainRole(options)).catch(refuseSurvey(options));

  if (options.dryRun) return applySurvey(session, await takeSurvey(), directory, options);

  const turn = { directory, timeoutMs: timeoutMsOf(options), isTakingOver: options.takeOver ?? false };
  await takeTurn(session, turn, takeSurvey, (admitted, found) =>
    tellingOtherStops(admitted.client, () => applySurvey(admitted, found, directory, options)),
  );
}

/** The plain refusal would suggest giving root on all machines to a job that checks untrusted changes. */
const explainRole =
  ({ dryRun }: Options) =>
  (error: unknown): never => {
    if (!dryRun || !hasCode(error, "forbidden")) throw error;

    throw new FlotillaError(error.code, error.message, {
      hint: "a dry run of containers runs Podman on the machines; check an untrusted Compose file with flotillactl render compose.yaml, which needs no token",
    });
  };

async function applySurvey(
  session: Session,
  found: DirectorySurvey,
  directory: string,
  options: Options,
): Promise<void> {
  const timeoutMs = timeoutMsOf(options);
  const reviewed = await review(session, found, options);
  const { plan, units, stages, warnings, blocked, adoptions, refusal } = reviewed;
  const names = units.map(({ unit }) => unit.name);
  const drifts = options.repair ? await driftOf(session, names) : [];

  printWithDifferences(describeReview(reviewed, drifts));
  tellWarnings(reviewed, options.dryRun ?? false);

  if (!options.dryRun && !refusal) {
    refuseBlocked(blocked);
    await confirmRemoval(plan, options, session);
    await confirmAdoptions(session, adoptions, options.adopt);
  }

  if (options.json) printAsJson(reviewed, options.repair ? drifts : undefined);
  if (refusal) throw refusal;

  if (options.dryRun) {
    if (isDifferent(plan) || drifts.length > 0) process.exitCode = exitCodes.differs;
    return;
  }

  const down = plan.down.filter((name) => !plan.prerequisites.some((change) => change.name === name));
  const known = new Map(found.known.map((unit) => [unit.name, unit]));
  await deliverArtifacts(
    session,
    units.map((local) => ({ name: local.unit.name, known: known.get(local.unit.name), local })),
  ).catch(rethrowFor(units));

  const released = plan.changes.filter(
    ({ contents, isLive }) => contents === "new" || (contents === "changed" && !isLive),
  );
  tellPublicPorts(released.map(({ local }) => local.unit));
  for (const note of describeMissingBackups(released)) tell(note);
  warnOfStoppedParts(found, plan);
  warnOfEndedServices(found, plan);
  logProgress();

  await snapshotBeforeRelease(session, released);

  await recordRenderings(session.client, units);

  const executeAndResume = async (): Promise<void> => {
    await execute(session, plan, stages, timeoutMs, warnings);
    const idle = enabledAndRunning(adoptions).filter((name) =>
      plan.changes.some((one) => one.name === name && one.desired === "loaded" && one.whyLoaded),
    );
    if (idle.length === 0) return;

    await session.client.desire({ names: idle, desired: "launched" });
    await reach(session, idle, "launched", timeoutMs);
  };

  await tryEach([
    () => {
      const work = executeAndResume().catch(async (error) => {
        // After a timeout, the service may still be importing its data.
        if (exitCodeOf(error) === exitCodes.failed) {
          const { group } = catalogOf(units.map(({ unit }) => unit));
          await undoFailedAdoptions(session, adoptions, group).catch(tellError);
        }

        throw error;
      });
      return tellOnInterrupt(`${directory} is partly applied; run apply again to finish`, work);
    },
    async () => drifts.length > 0 && (await repair(session, drifts, timeoutMs)),
    async () => refuseStuck(plan),
    // They may be running by now, because the changes may have supplied what they lacked.
    () => reach(session, down, "launched", timeoutMs),
    () => awaitEarlierStarts(session, found, plan, timeoutMs),
    () => tellFindings(session, [...plan.prerequisites, ...plan.changes]),
  ]);

  await clearRollbacks(session, found);
  const applied = units.map(({ unit }) => unit);
  if (found.isProject) printLines(await describeEndpoints(session, applied, timeoutMs));
}

/** A service may end successfully, so this is no failure. It may also have been stopped through BindsTo=. */
function warnOfEndedServices({ units, known }: DirectorySurvey, { changes }: Plan): void {
  // A change may start it again.
  if (changes.length > 0) return;

  const own = new Set(units.map(({ unit }) => unit.name));
  const ended = known
    .filter((unit) => own.has(unit.name) && unit.type === "service" && isLaunched(unit) && !unit.runsOnce)
    .filter((unit) => unit.observed.some((on) => statusOn(unit, on).code === "exited"))
    .map(({ name }) => name);

  if (ended.length > 0) {
    tell(`Warning: launched, but not running: ${ended.join(", ")}; apply --repair starts such services`);
  }
}

/** systemd passes a stop on through PartOf=, even to units that stay launched. */
function warnOfStoppedParts({ units, known }: DirectorySurvey, { changes }: Plan): void {
  const stopped = changes.filter((one) => one.known?.desired === "launched" && one.desired !== "launched");
  if (stopped.length === 0) return;

  const catalog = catalogOf(units.map(({ unit }) => unit));
  const desired = new Map([...known, ...changes].map((one) => [one.name, one.desired]));
  const staysLaunched = (name: string): boolean => desired.get(name) === "launched";

  for (const { name } of stopped) {
    const parts = closureOf(name, catalog.components).filter(staysLaunched).join(" ");

    if (parts !== "" && !closureOf(name, catalog.requirers).some(staysLaunched)) {
      tell(`Warning: the stop of ${name} also stops ${parts}; to undo that, run flotillactl start ${parts}`);
    }
  }
}

/** A rollback is no longer a problem once the directory has the revision that runs. A request for the same state ends it. */
async function clearRollbacks({ client }: Session, { units, known }: DirectorySurvey): Promise<void> {
  const hashes = new Map(units.map(({ unit }) => [unit.name, unit.hash]));

  const isReverted = ({ name, hash, undone }: UnitView): boolean =>
    undone !== undefined && hashes.get(name) === hash;

  const candidates = known.filter(isReverted).map(({ name }) => name);
  if (candidates.length === 0) return;

  // The request would start a unit that has failed or was stopped meanwhile.
  const names = (await client.units({ names: candidates })).units
    .filter((unit) => isReverted(unit) && isLaunched(unit) && isHealthy(unit) && !unit.runsOnce)
    .map(({ name }) => name);
  if (names.length > 0) await client.desire({ names, desired: "launched" });
}

/**
 * Runs every part, even after units have failed. Any other error, such as an unreachable cluster, stops it. Throws the
 * first error.
 */
async function tryEach(parts: readonly (() => Promise<unknown>)[]): Promise<void> {
  const errors: unknown[] = [];

  const isOfUnits = (error: unknown) =>
    exitCodeOf(error) === exitCodes.failed || exitCodeOf(error) === exitCodes.timedOut;

  for (const part of parts) {
    if (!errors.every(isOfUnits)) break;
    await part().catch((error) => errors.push(error));
  }

  const [first, ...others] = errors;
  for (const error of others) tellError(error);
  if (first !== undefined) throw first;
}

/** @throws FlotillaError `not-confirmed` if units would be removed, and the user does not agree */
async function confirmRemoval(
  { removed, scaledAway, changes }: Plan,
  { yes }: Options,
  { signal }: Session,
): Promise<void> {
  const addsProxy = changes.some(({ local }) => replacesFallback(local.unit));
  if (removed.every((unit) => scaledAway.includes(unit) || (addsProxy && isFallback(unit.text)))) return;

  const question =
    removed.length === 1 ? `Remove ${removed[0]?.name}` : `Remove these ${removed.length} units`;
  await requireConsent(question, yes, signal, { advice: "omit --prune to keep the units" });
}

/** @throws FlotillaError `replace-undone` */
function refuseStuck({ stuck }: Plan): void {
  if (stuck.length === 0) return;

  throw new FlotillaError(
    "replace-undone",
    stuck.map(({ name, reason }) => `${name} stays at its previous revision: ${reason}`).join("\n"),
    { hint: "fix the unit files, or omit --no-retry to try them again" },
  );
}

export function define(command: Command): void {
  addShowValuesOption(addReadOptions(command))
    .argument(
      "<directory>",
      "directory of a Compose project, or of unit files, drop-ins, attached files and unit templates (.njk); read recursively",
    )
    .option(
      "--dry-run",
      "show the plan and its warnings without applying it; exit with status 7 if there are changes",
    )
    .option("--adopt", "take over the services of packages that run or are enabled, without asking")
    .option("--prune", "also remove units that are not in the directory")
    .option("--prune-all", "allow --prune to remove all units that the directory owns")
    .option(
      "--prune-data",
      "allow --prune to remove units that are exclusive or have backups, and a project to replace a volume",
    )
    .option("--prune-secrets", "allow --prune to remove units whose secrets are not in the directory")
    .option("--repair", "also revert manual changes on the machines, as reported by diff")
    .option("-y, --yes", "prune without asking for confirmation")
    .option("--no-retry", "do not retry revisions that previously failed to start")
    .option("--take-over", "interrupt another apply, rollout or migration of these units instead of waiting")
    .option("--json", "print the plan as JSON")
    .addOption(
      new Option("--timeout <seconds>", "timeout for each step (default 300)").argParser(
        spanIn("seconds", 0),
      ),
    )
    .addHelpText(
      "after",
      `
All units are started, except handlers and those that a socket or timer starts,
unless flotilla.toml sets another state; see docs/reference/flotilla-toml.md.

Drop-ins without a unit file get the unit from its package on the machines. If
that service runs or is enabled, it is adopted: it restarts once where it runs,
and its package no longer starts it anywhere. If it fails, the adoption is
undone. See docs/guides/adopt-and-leave.md.

A running unit that has changed is restarted on its machine. If it is launched
and fails to start, it is rolled back. Dependencies are updated first. The
instances of a template are updated one at a time, and a global service one
machine at a time; if one fails, all are rolled back. After a failure, the
units that depend on the failed unit are not changed.

If a container engine or a registry does not answer, a unit keeps its image,
and apply warns but succeeds. --json lists such images under staleImages, so a
pipeline can fail instead, in two steps:

  flotillactl apply shop --json >plan.json
  jq -e '.staleImages == []' plan.json`,
    )
    .action(apply);
}
