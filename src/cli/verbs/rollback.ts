import type { Command } from "commander";
import type { Client } from "../../api/client/client.ts";
import type { UnitView } from "../../api/contract/contract.ts";
import type { RevisionView } from "../../api/contract/revision.ts";
import { revisionNotFound } from "../../cluster/revisions.ts";
import { addWaitOptions, type WaitOptions } from "../arguments/change-options.ts";
import { differenceOfRevisions, isCurrent, revisionIn } from "../arguments/revision.ts";
import { tellOnInterrupt } from "../interruption.ts";
import { muffle, print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { selectUnits } from "../units/selection.ts";
import { followRestart } from "./restart.ts";

interface Options extends WaitOptions {
  readonly dryRun?: boolean;
  readonly json?: boolean;
}

/** A unit with its present contents, and those that it is to get. */
interface Return {
  readonly unit: UnitView;
  readonly from: RevisionView;
  readonly to: RevisionView;
}

async function rollback(
  given: string,
  revision: number | undefined,
  options: Options,
  command: Command,
): Promise<void> {
  const session = await openSession(command);
  const { client } = session;
  const { dryRun = false, json } = options;
  if (json) muffle();
  const units = await selectUnits(client, [given]);
  const found = await Promise.all(units.map((unit) => findReturn(client, unit, revision, dryRun)));
  for (const { unit, from, to } of found)
    if (from === to) print(`Unit ${unit.name} is already at revision ${from.number}`);
  const returns = found.filter(({ from, to }) => from !== to);
  if (dryRun) for (const each of returns) showReturn(each);
  const fresh = dryRun || returns.length === 0 ? new Map() : await goBack(session, returns, options);
  if (!json) return;
  const rows = returns.map(({ unit: { name }, from, to }) => ({
    unit: name,
    from: from.number,
    to: to.number,
    now: fresh.get(name) ?? null,
  }));
  process.stdout.write(`${JSON.stringify(rows, null, 2)}\n`);
}

/** Returns the new numbers of the contents, by unit. */
async function goBack(
  session: Session,
  returns: readonly Return[],
  options: Options,
): Promise<Map<string, number>> {
  const names = returns.map(({ unit }) => unit.name).join(", ");
  const request = session.client.rollback({
    units: returns.map(({ unit, to }) => ({ name: unit.name, to: to.number })),
  });
  const answer = await tellOnInterrupt(`the rollback of ${names} may already have been requested`, request);
  const fresh = new Map(answer.units.map(({ name, number }) => [name, number]));
  for (const { unit, from, to } of returns)
    print(
      `Rolling back ${unit.name} from revision ${from.number} to revision ${to.number} (recorded as new revision ${fresh.get(unit.name)})`,
    );
  const isRunning = ({ desired }: UnitView) => desired === "launched";
  const running = returns.map(({ unit }) => unit).filter(isRunning);
  for (const { unit } of returns)
    if (!isRunning(unit))
      tell(`Unit ${unit.name} remains stopped; to start it, run flotillactl start ${unit.name}`);
  if (running.length > 0) await followRestart(session, "rollback", running, options);
  return fresh;
}

/** @throws FlotillaError `revision-not-found` */
async function findReturn(
  client: Client,
  unit: UnitView,
  revision: number | undefined,
  withText: boolean,
): Promise<Return> {
  const { revisions, previous } = await client.revisions(unit.name, withText);
  const from = revisions.find(isCurrent);
  const to = revisions.find(({ number }) => number === (revision ?? previous));
  if (!from || !to) throw revisionNotFound(unit.name, revision, revisions);
  return { unit, from, to };
}

function showReturn({ unit, from, to }: Return): void {
  print(`Would roll back ${unit.name} from revision ${from.number} to revision ${to.number}`);
  for (const line of differenceOfRevisions(unit.name, from, to)) print(line);
}

export function define(command: Command): void {
  command
    .argument("<unit>", "unit name, or a quoted glob pattern such as 'app@*'")
    .argument(
      "[revision]",
      "revision number from history --contents (default: the previous revision)",
      revisionIn,
    )
    .option("--dry-run", "show the differences without rolling back")
    .option("--json", "print each unit with its old, restored and new revision numbers as JSON")
    .addHelpText(
      "after",
      `
Works like start --replace with the files of the earlier revision. The unit is
restarted once on its machine. If it fails to start, the rollback is undone
and the command fails. A stopped unit is rolled back and remains stopped.

A rollback is recorded as a new revision, so a second rollback undoes the
first. If several units match, either all or none are rolled back.`,
    );
  addWaitOptions(command).action(rollback);
}
