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
    if (from === to) print(`Unit ${unit.name} has revision ${from.number} already`);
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
  const answer = await tellOnInterrupt(`rollback of ${names} may have been asked for`, request);
  const fresh = new Map(answer.units.map(({ name, number }) => [name, number]));
  for (const { unit, from, to } of returns)
    print(
      `Unit ${unit.name} goes back from revision ${from.number} to ${to.number}, which is ${fresh.get(unit.name)} now`,
    );
  const isRunning = ({ desired }: UnitView) => desired === "launched";
  const running = returns.map(({ unit }) => unit).filter(isRunning);
  for (const { unit } of returns)
    if (!isRunning(unit)) tell(`Unit ${unit.name} stays stopped: flotillactl start ${unit.name}`);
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
  print(`Unit ${unit.name} would go back from revision ${from.number} to ${to.number}`);
  for (const line of differenceOfRevisions(unit.name, from, to)) print(line);
}

export function define(command: Command): void {
  command
    .argument("<unit>", "name of a unit, or a quoted pattern of several: 'app@*'")
    .argument("[revision]", "as history --contents lists them; left out: what it ran with before", revisionIn)
    .option("--dry-run", "print the difference, and change nothing")
    .option(
      "--json",
      "print a JSON array: each unit, the revisions that it goes from and to, and the new number",
    )
    .addHelpText(
      "after",
      "\nWorks as start --replace with the former contents: one restart where the unit is, and if it does not start with\n" +
        "them, it gets back what it had, and the command fails. The contents get a new number, so another rollback takes\n" +
        "this one back. A unit that is stopped gets the contents, and stays stopped. Several units go back together or\n" +
        "not at all.",
    );
  addWaitOptions(command).action(rollback);
}
