// `flotillactl rollback` returns units to an earlier revision. Most of this file works out which revision of which
// units the user means, because the instances of a template and the units of a Compose project must go back together.
// rollback-data.ts also restores the data.

import type { Command } from "commander";
import type { Client } from "../../../api/client/client.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { isLaunched } from "../../../api/contract/unit-status.ts";
import { addWaitOptions, timeoutMsOf } from "../../../cli/arguments/change-options.ts";
import { followRestart } from "../../../cli/commands/restart.ts";
import { tellOnInterrupt } from "../../../cli/exit.ts";
import { addShowValuesOption } from "../../../cli/output/diff.ts";
import { print, printJson, printLines, reserveStdoutForJson, tell } from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { awaitDependents, failedDependents } from "../../../cli/units/dependents.ts";
import { throwOnFailures } from "../../../cli/units/failures.ts";
import { definitionsOf } from "../../../cli/units/request.ts";
import { selectUnits } from "../../../cli/units/selection.ts";
import { isRestartedByRelease, isStartedBySystemd } from "../../../cli/units/verdict.ts";
import { expectGoal } from "../../../cli/units/wait.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { FlotillaError } from "../../../util/error.ts";
import { otherMembersOf } from "../../containers/commands/compose-project.ts";
import { isProject } from "../../containers/decisions/project-units.ts";
import type { RevisionsAnswer, RevisionView } from "../routes/hooks.ts";
import { revisionNotFound } from "../state/revisions.ts";
import { completeReversal, completeRollout, rolloutsOver } from "./follow.ts";
import { differenceOfRevisions, isCurrent, revisionIn } from "./revision.ts";
import { type RollbackOptions, rollBackWithData } from "./rollback-data.ts";

interface UnitHistory extends Pick<RevisionsAnswer, "revisions" | "previous"> {
  readonly unit: UnitView;
}

/** A unit with its current revision and the one to restore. */
interface UnitRollback {
  readonly unit: UnitView;
  readonly from: RevisionView;
  readonly to: RevisionView;
  /** The number that the restored revision gets. */
  readonly next: number;
  /** The unit that has the revision `to`, if that is another one. */
  readonly of?: string;
}

async function rollback(
  given: string,
  revision: number | undefined,
  options: RollbackOptions,
  command: Command,
): Promise<void> {
  const session = await openSession(command);
  const { client } = session;
  const { dryRun = false, json } = options;
  if (json) reserveStdoutForJson();
  if (options.data) return rollBackWithData(session, given, revision, options);

  const named = await selectUnits(client, [given]);
  const isOfProject = named.length === 1 && revision === undefined && named.some(isProject);
  const units = isOfProject ? await lastReleaseOf(client, named) : named;
  const isReverted = revision === undefined && (await revertRollouts(session, units, options));

  const found = isReverted ? [] : await planRollbacks(client, units, revision, { withText: dryRun });

  for (const { unit, from, to } of found) {
    if (from === to) print(`Unit ${unit.name} is already at revision ${from.number}`);
  }

  const rollbacks = found.filter(({ from, to }) => from !== to);
  if (dryRun) for (const each of rollbacks) showRollback(each);
  else if (rollbacks.length > 0) await performRollbacks(session, rollbacks, options);

  if (!json) return;

  const rows = rollbacks
    .filter(({ unit }) => !unit.isTemplate)
    .map(({ unit: { name }, from, to, next }) => ({
      unit: name,
      from: from.number,
      to: to.number,
      now: dryRun ? null : next,
    }));

  printJson(rows);
}

/**
 * The units of a Compose project's group that changed last. `apply` changes them in one request, so their times are equal.
 * @throws FlotillaError `revision-not-found` if another part of the project has changed since
 */
async function lastReleaseOf(client: Client, project: readonly UnitView[]): Promise<readonly UnitView[]> {
  const members = [...project, ...(await otherMembersOf(client, project))];
  const changes = await Promise.all(
    members.map(async (unit) => {
      const { revisions, previous } = await client.call("GET /v1/units/:name/revisions", {
        path: { name: unit.name },
      });
      return { unit, isNew: !previous, since: revisions.find(isCurrent)?.since ?? "" };
    }),
  );

  const changed = changes.filter(({ unit, isNew }) => !isNew && !unit.name.includes("@"));
  const last = changed
    .map(({ since }) => since)
    .sort()
    .at(-1);

  const units = last ? changed.filter(({ since }) => since === last).map(({ unit }) => unit) : project;
  const later = changes.filter(({ unit, since }) => last && since > last && !unit.isTemplate);
  if (later.length > 0) {
    const commands = later.map(({ unit: { name }, isNew }) =>
      isNew ? `flotillactl destroy ${name}` : `flotillactl rollback ${parseUnitName(name).template}`,
    );

    const earlier = units.map(({ name }) => name).join(", ");
    throw new FlotillaError(
      "revision-not-found",
      "the project's latest change added units or changed replicas, which a rollback of its group does not undo",
      {
        hint: `nothing was changed; apply the former Compose file, or run ${[...new Set(commands)].join("; ")}. To undo the change before that, of ${earlier}, roll back each by its name`,
      },
    );
  }

  for (const { name, isTemplate } of members) {
    if (isTemplate) tell(`Note: ${name} is not part of the group; roll it back separately`);
  }

  return units;
}

async function performRollbacks(
  session: Session,
  rollbacks: readonly UnitRollback[],
  options: RollbackOptions,
): Promise<void> {
  const { client } = session;
  const asked = `the rollback of ${rollbacks.map(({ unit }) => unit.name).join(", ")} may already have been requested`;
  const units = rollbacks.map(({ unit, to, of }) => ({ name: unit.name, to: to.number, ...(of && { of }) }));

  const isRolled =
    rollbacks.length > 1 || rollbacks.some(({ unit }) => unit.isGlobal && unit.type === "service");

  const request = async () =>
    isRolled
      ? client.call("POST /v1/rollouts", { body: { rollback: units } })
      : { ...(await client.call("POST /v1/rollback", { body: { units } })), rollout: null };

  const others = rollbacks.filter(({ unit }) => !unit.isTemplate);
  const changed = others.map(({ unit }) => unit);
  const failedBefore = await failedDependents(session, changed);

  const answer = await tellOnInterrupt(asked, request());
  for (const { unit, from, to, of, next } of others) {
    print(
      `Rolling back ${unit.name} from revision ${from.number} to revision ${to.number}${of ? ` of ${of}` : ""} (recorded as new revision ${next})`,
    );
  }

  const running = changed.filter(isLaunched);
  const timeoutMs = timeoutMsOf(options);
  const restored = others.map(({ unit, to }) => ({ name: unit.name, hash: to.hash }));
  const definitions = definitionsOf(restored, answer.units);

  if (options.block) {
    await completeRollout(session, answer.rollout, timeoutMs, running.map(nameOf));

    const names = changed.filter(isRestartedByRelease).map(nameOf);
    await expectGoal(session, {
      names,
      implied: names,
      definitions,
      goal: "replaced",
      timeoutMs,
      isPatient: false,
    });
  }

  for (const unit of changed) {
    if (!isLaunched(unit) && !isStartedBySystemd(unit)) {
      tell(`Unit ${unit.name} remains stopped; to start it, run flotillactl start ${unit.name}`);
    }
  }

  if (running.length > 0) await followRestart(session, "rollback", running, options, definitions);

  if (options.block) {
    const failures = await awaitDependents(session, changed, failedBefore, running.map(nameOf), timeoutMs);
    await throwOnFailures(session, failures, timeoutMs);
  }
}

const nameOf = ({ name }: UnitView): string => name;

/** The instances of a template are rolled back as one release. */
async function planRollbacks(
  client: Client,
  units: readonly UnitView[],
  revision: number | undefined,
  { withText }: { readonly withText: boolean },
): Promise<UnitRollback[]> {
  const historyOf = async (unit: UnitView): Promise<UnitHistory> => ({
    ...(await client.call("GET /v1/units/:name/revisions", {
      path: { name: unit.name },
      query: { text: withText || undefined },
    })),
    unit,
  });

  const releases = releasesIn(units, (await client.units()).units);
  const rollbacks = releases.map(async (members) =>
    releaseRollbacks(await Promise.all(members.map(historyOf)), revision),
  );
  return (await Promise.all(rollbacks)).flat();
}

/** A rollback during a rollout reverts that rollout. Returns whether there was one. */
async function revertRollouts(
  session: Session,
  units: readonly UnitView[],
  options: RollbackOptions,
): Promise<boolean> {
  const rollouts = (
    await rolloutsOver(
      session.client,
      units.map(({ name }) => name),
    )
  ).filter(({ kind }) => kind === "release");

  for (const rollout of rollouts) {
    print(
      `${options.dryRun ? "Would revert" : "Reverting"} the rollout of ${rollout.name}, which is in progress`,
    );

    if (options.dryRun) continue;

    if (rollout.status === "updating") {
      await session.client.call("DELETE /v1/rollouts/:name", { path: { name: rollout.name } });
    }

    if (!options.block) continue;

    const timeoutMs = timeoutMsOf(options);
    await completeReversal(session, rollout, timeoutMs);

    // The reversal also ends if the previous revision fails.
    const { units: reverted } = await session.client.units({ names: rollout.units });
    const names = reverted.filter((unit) => isLaunched(unit) && unit.undone).map(nameOf);
    await expectGoal(session, { names, goal: "launched", timeoutMs, isPatient: false });
  }

  return rollouts.length > 0;
}

function showRollback({ unit, from, to, of }: UnitRollback): void {
  const origin = unit.isTemplate ? "" : ` from revision ${from.number}`;
  print(`Would roll back ${unit.name}${origin} to revision ${to.number}${of ? ` of ${of}` : ""}`);
  printLines(differenceOfRevisions(unit.name, from, to));
}

const nextOf = (revisions: readonly RevisionView[]): number =>
  1 + Math.max(...revisions.map(({ number }) => number));

/** @throws FlotillaError `revision-not-found` */
function ownRollback({ unit, revisions, previous }: UnitHistory, revision: number | undefined): UnitRollback {
  const from = revisions.find(isCurrent);
  const to = revisions.find(({ number }) => number === (revision ?? previous));
  if (!from || !to) throw revisionNotFound(unit.name, revision, revisions);

  return { unit, from, to, next: nextOf(revisions) };
}

/**
 * Rolls all instances of a template back to the same release, together with the template. The instance that changed last defines
 * that release. An instance with a definition of its own gets its own earlier revision.
 */
function releaseRollbacks(histories: readonly UnitHistory[], revision: number | undefined): UnitRollback[] {
  const template = histories.find(({ unit }) => unit.isTemplate);
  const instances = histories.filter((history) => history !== template);
  const sinceOf = ({ revisions }: UnitHistory): string => revisions.find(isCurrent)?.since ?? "";
  const matchesTemplate = ({ unit }: UnitHistory): boolean => unit.hash === template?.unit.hash;

  const hasTarget = ({ revisions, previous }: UnitHistory): boolean =>
    revisions.some(({ number }) => number === (revision ?? previous));

  // Instances with the template's definition come first, and among them the one that changed last.
  const [latest] = instances
    .filter(hasTarget)
    .sort(
      (a, b) =>
        Number(matchesTemplate(b)) - Number(matchesTemplate(a)) || sinceOf(b).localeCompare(sinceOf(a)),
    );
  if (!latest) {
    return (instances.length > 0 ? instances : histories).map((history) => ownRollback(history, revision));
  }

  const lead = ownRollback(latest, revision);
  return histories.flatMap((history): UnitRollback | [] => {
    const { unit, revisions } = history;
    const from = revisions.find(isCurrent);
    const next = nextOf(revisions);
    const isLikeLead = unit.hash === lead.from.hash;
    if (!from || (history === template && (!isLikeLead || lead.from === lead.to))) return [];
    if (revision === undefined && !isLikeLead && unit.hash === lead.to.hash) {
      return { unit, from, to: from, next };
    }

    const own = hasTarget(history) ? ownRollback(history, revision) : undefined;

    // A template numbers its revisions differently, so it follows its instances.
    if (history === template && (own?.to === from || own?.to.hash !== lead.to.hash)) {
      return { unit, from, to: lead.to, next, of: lead.unit.name };
    }

    if (own && (!isLikeLead || revision !== undefined || own.to.hash === lead.to.hash)) return own;

    return isLikeLead
      ? { unit, from, to: lead.to, next, of: lead.unit.name }
      : ownRollback(history, revision);
  });
}

/** Splits a selection into whole releases, each with its template if there is one, and single units. */
function releasesIn(selected: readonly UnitView[], all: readonly UnitView[]): UnitView[][] {
  const templateOf = ({ name }: UnitView): string => parseUnitName(name).template ?? name;
  const isSelected = ({ name }: UnitView): boolean => selected.some((unit) => unit.name === name);
  return [...new Set(selected.map(templateOf))].flatMap((template) => {
    const members = all.filter((unit) => !unit.isDestroyed && templateOf(unit) === template);
    const isWhole =
      members.some((unit) => unit.isTemplate && isSelected(unit)) ||
      members.every((unit) => unit.isTemplate || isSelected(unit));
    return isWhole ? [members] : members.filter(isSelected).map((unit) => [unit]);
  });
}

export function define(command: Command): void {
  command
    .argument("<unit>", "unit or Compose project, or a quoted glob pattern such as 'app@*'")
    .argument(
      "[revision]",
      "revision number from history --contents (default: the previous revision)",
      revisionIn,
    )
    .option("--data", "also restore the snapshot that was taken before the release, discarding later writes")
    .option("-y, --yes", "with --data: do not ask for confirmation")
    .option("--dry-run", "show the differences without rolling back")
    .option("--json", "print each unit with its old, restored and new revision numbers as JSON")
    .addHelpText(
      "after",
      `
Works like start --replace with the files of the earlier revision. The unit is
restarted once on its machine. If it fails to start, the rollback is undone
and the command fails. A stopped unit is rolled back and remains stopped.

A rollback is recorded as a new revision, so a second rollback undoes the
first. If several units match, they change one at a time, and either all or
none are rolled back. All instances of a template go back to the same release,
together with the template. A rollout that is in progress is reverted instead.`,
    );

  addWaitOptions(addShowValuesOption(command)).action(rollback);
}
