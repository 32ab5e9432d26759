// `flotillactl ready` reports whether every service would survive the loss of a machine. The leader simulates the
// losses (../routes.ts), and report.ts judges and words its answer.

import type { Command } from "commander";
import { exitCodes } from "../../../cli/exit.ts";
import { askForMachine } from "../../../cli/machines/names.ts";
import { output, showProgress, tell } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { matchesUnit, unitsToCheck } from "../../../cli/units/selection.ts";
import { describeReady, isReady, restrictTo } from "./report.ts";

interface Options {
  readonly unit?: readonly string[];
  readonly look: boolean;
  readonly json?: boolean;
}

async function ready(given: string | undefined, { unit, look, json }: Options, self: Command): Promise<void> {
  const { client, clock } = await openSession(self);
  const machine = given === undefined ? undefined : await askForMachine(client, given);
  const patterns = unit && (await unitsToCheck(client, unit));
  showProgress("simulating machine failures");

  const whole = await client.call("GET /v1/ready", { query: { machine: machine?.id, look } });
  const answer = patterns
    ? restrictTo(whole, (name) => patterns.some((pattern) => matchesUnit(pattern, name)))
    : whole;
  output({ json }, answer, () => describeReady(answer, clock.wall(), unit !== undefined));

  if (!look && !json) {
    tell("Not checked, because of --no-look: programs, users, mounts and free space on the machines");
  }

  if (!isReady(answer)) process.exitCode = exitCodes.failed;
}

function defineReady(command: Command): void {
  command
    .argument("[machine]", "simulate only the failure of this machine (name, address, ID or ID prefix)")
    .option("--unit <name...>", "check only these units, projects or quoted glob patterns")
    .option("--no-look", "skip the checks of programs, users, mounts and free space on the failover targets")
    .option("--json", "print the result as JSON")
    .addHelpText(
      "after",
      `
Simulates the failure of each machine in turn, without changing anything.
Exits with status 0 if every service is running and could fail over with its
data. Exits with status 1 otherwise, and also if a backup is overdue or failed
verification, or if the cluster has a critical problem.

With --unit, an unknown name is an error. A pattern that matches nothing only
draws a warning, unless that leaves no unit to check.`,
    )
    .action(ready);
}

export const define = { ready: defineReady };
