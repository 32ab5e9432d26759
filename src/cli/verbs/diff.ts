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
    .argument("<directory>", "what `flotillactl apply` takes")
    .option("--prune", "also show units that the directory does not have")
    .option("--json", "print one JSON object")
    .addHelpText(
      "after",
      "\nShows what `apply` would change, and asks the machines what is not there as the cluster has left it: changed files,\n" +
        "drop-ins and unit files of their own, masked units, units that were stopped or started by hand.\n" +
        "Exit status 7 if there is any difference. Nothing is changed.",
    )
    .action(diff);
}
