import type { Command } from "commander";
import { exitCodes } from "../../../cli/exit.ts";
import { askForMachine } from "../../../cli/machines/find-machine.ts";
import { print, showProgress, tell } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { matchesUnit } from "../../../cli/units/selection.ts";
import type { ReadyAnswer } from "../routes/ready.ts";
import { describeReady, lostIn } from "./ready-report.ts";

interface Options {
  readonly unit?: readonly string[];
  readonly look: boolean;
  readonly json?: boolean;
}

/** What members of older versions do not send. */
const missingBefore: Partial<ReadyAnswer> = { failing: [], badBackups: [], problems: [] };

/** Only what concerns these units. */
function about(answer: ReadyAnswer, patterns: readonly string[]): ReadyAnswer {
  const isMeant = (unit: string) => patterns.some((pattern) => matchesUnit(pattern, unit));
  const has = ({ units }: { readonly units: readonly string[] }) => units.some(isMeant);
  return {
    ...answer,
    machines: answer.machines.map((machine) => ({
      ...machine,
      groups: machine.groups.filter(has),
      stops: machine.stops.filter(isMeant),
    })),
    problems: answer.problems.filter(({ unit }) => unit === undefined || isMeant(unit)),
    waiting: answer.waiting.filter(has),
    failing: answer.failing.filter(has),
    lateBackups: answer.lateBackups.filter(({ unit }) => isMeant(unit)),
    badBackups: answer.badBackups.filter(({ unit }) => isMeant(unit)),
  };
}

async function ready(given: string | undefined, { unit, look, json }: Options, self: Command): Promise<void> {
  const { client, clock } = await openSession(self);
  const machine = given === undefined ? undefined : await askForMachine(client, given);
  showProgress("simulating machine failures");
  const whole = {
    ...missingBefore,
    ...(await client.call("GET /v1/ready", { query: { machine: machine?.id, look } })),
  };
  const answer = unit === undefined ? whole : about(whole, unit);
  if (json) print(JSON.stringify(answer, null, 2));
  else print(describeReady(answer, clock.wall()).join("\n"));
  if (!look && !json)
    tell("Not checked, because of --no-look: programs, users, mounts and free space on the machines");
  const { lateBackups, badBackups, problems } = answer;
  if (
    problems.some(({ severity }) => severity === "critical") ||
    lostIn(answer).size + lateBackups.length + badBackups.length > 0
  )
    process.exitCode = exitCodes.failed;
}

export function define(command: Command): void {
  command
    .argument("[machine]", "simulate only the failure of this machine (name, address, ID or ID prefix)")
    .option("--unit <name...>", "check only these unit names or quoted glob patterns")
    .option("--no-look", "skip the checks of programs, users, mounts and free space on the failover targets")
    .option("--json", "print the result as JSON")
    .addHelpText(
      "after",
      `
Simulates the failure of each machine in turn, without changing anything.
Exits with status 0 if every service is running and could fail over with its
data. Exits with status 1 otherwise, and also if a backup is overdue or failed
verification, or if the cluster has a critical problem.`,
    )
    .action(ready);
}
