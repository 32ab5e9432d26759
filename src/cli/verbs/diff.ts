import type { Command } from "commander";
import { describePlan, isDifferent, planAsJson } from "../apply/describe.ts";
import { describeDrift } from "../apply/describe-drift.ts";
import { driftOf } from "../apply/repair.ts";
import { addReadOptions, type ReadOptions, survey } from "../apply/survey.ts";
import { exitCodes } from "../exit.ts";
import { callMachine } from "../output/machine-name.ts";
import { print, printWithDifferences } from "../output/terminal.ts";
import { openSession } from "../session.ts";

interface Options extends ReadOptions {
  readonly prune?: boolean;
  readonly json?: boolean;
}

async function diff(directory: string, options: Options, command: Command): Promise<void> {
  const session = await openSession(command);
  const how = { isPruning: options.prune ?? false, isRetrying: true };
  const { plan, units } = await survey(session, directory, how, options);
  const drifts = await driftOf(
    session,
    units.map(({ unit }) => unit.name),
  );
  if (options.json) print(JSON.stringify({ ...planAsJson(plan), drifts }, null, 2));
  else printWithDifferences([...drifts.flatMap(describeDrift), ...describePlan(plan, callMachine)]);
  if (drifts.length + plan.down.length > 0 || isDifferent(plan)) process.exitCode = exitCodes.differs;
}

export function define(command: Command): void {
  addReadOptions(command)
    .argument("<directory>", "directory of units, as for apply")
    .option("--prune", "also show units that are not in the directory")
    .option("--json", "print the result as JSON")
    .addHelpText(
      "after",
      `
Shows the changes that apply would make, and checks the machines for drift:
modified files, local drop-ins and unit files, masked units, and units that
were started or stopped manually. Changes nothing. Exits with status 7 if
there are differences.`,
    )
    .action(diff);
}
