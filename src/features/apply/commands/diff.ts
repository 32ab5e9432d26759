// `flotillactl diff` shows what an apply of a directory would change, and changes nothing. survey.ts makes the plan.

import type { Command } from "commander";
import { exitCodes } from "../../../cli/exit.ts";
import { addShowValuesOption } from "../../../cli/output/diff.ts";
import { printWithDifferences } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { isDifferent } from "./describe.ts";
import { driftOf } from "./repair.ts";
import { review } from "./review.ts";
import { describeReview, printAsJson, refuseSurvey, tellWarnings } from "./review-output.ts";
import { addReadOptions, type ReadOptions } from "./sources.ts";
import { survey } from "./survey.ts";

interface Options extends ReadOptions {
  readonly prune?: boolean;
  readonly json?: boolean;
}

async function diff(directory: string, options: Options, command: Command): Promise<void> {
  const session = await openSession(command);
  const how = { isPruning: options.prune ?? false, isRetrying: true };
  const found = await survey(session, directory, how, { ...options, dryRun: true }).catch(
    refuseSurvey(options),
  );

  const reviewed = await review(session, found, { dryRun: true });
  const { plan, units, refusal } = reviewed;
  const drifts = await driftOf(
    session,
    units.map(({ unit }) => unit.name),
  );

  if (options.json) printAsJson(reviewed, drifts);
  else printWithDifferences(describeReview(reviewed, drifts));

  tellWarnings(reviewed, true);
  if (refusal) throw refusal;
  if (drifts.length + plan.down.length > 0 || isDifferent(plan)) process.exitCode = exitCodes.differs;
}

export function define(command: Command): void {
  addShowValuesOption(addReadOptions(command))
    .argument("<directory>", "directory of a Compose project or of units, as for apply")
    .option("--prune", "also show units that are not in the directory")
    .option("--json", "print the result as JSON")
    .addHelpText(
      "after",
      `
Shows the changes that apply would make, with its warnings, and checks the
machines for drift: modified files, local drop-ins and unit files, masked
units, launched units that were stopped, and units that run although they must
not. Changes nothing. Exits with status 7 if there are differences, and 1 if
apply would be refused.`,
    )
    .action(diff);
}
