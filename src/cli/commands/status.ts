// `flotillactl status` prints what `systemctl status` says about units on their machines, with what only the cluster
// knows, such as their health.

import type { Command } from "commander";
import pLimit from "p-limit";
import type { StatusAnswer, UnitView } from "../../api/contract/unit.ts";
import { formatFailoverDelay } from "../../core/unit/values.ts";
import { isProjectService } from "../../features/containers/decisions/project-units.ts";
import { formatBackup, formatVerified } from "../../features/datasets/commands/backup-age.ts";
import { systemClock } from "../../util/clock.ts";
import { exitCodes, usageError } from "../exit.ts";
import { callMachine } from "../machines/names.ts";
import { print, show, tell } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { describeReason } from "../units/failures.ts";
import { expandProjects, namesProjectOf, selectUnits } from "../units/selection.ts";

/** Prints the output of systemctl from each machine. Returns its first exit status that is not 0. */
function printStatus(unit: UnitView, { outputs }: StatusAnswer): number {
  for (const [index, { machine, stdout, problem }] of outputs.entries()) {
    if (index > 0) print("");
    if (unit.isGlobal) print(`${unit.name} on ${callMachine(machine)}`);

    if (problem !== undefined) {
      tell(`Error: cannot get the status of ${unit.name} from ${callMachine(machine)}: ${problem}`);
      continue;
    }

    show(stdout.endsWith("\n") ? stdout : `${stdout}\n`);
  }

  if (unit.failoverDelayMs) {
    print(`  Failover: delayed by ${formatFailoverDelay(unit.failoverDelayMs, " s")}`);
  }

  if (outputs.some(({ problem }) => problem !== undefined) && unit.pending !== null) {
    tell(`  waiting: ${unit.pending}`);
  }

  for (const backup of [unit.backup ?? [], unit.archive ?? []].flat()) {
    const nowMs = systemClock.wall();
    const verified = formatVerified(backup, nowMs);
    print(
      `${backup.copiedTo ? "      Copy" : "    Backup"}: ${formatBackup(backup, nowMs)}, by ${backup.by}; verified: ${verified}`,
    );
  }

  if (outputs.length === 0) {
    tell(`Unit ${unit.name} does not appear to be loaded.`);
    for (const reason of unit.reasons) tell(`  ${describeReason(reason, unit)}`);
    if (unit.pending !== null) tell(`  waiting: ${unit.pending}`);
  } else if (unit.observed.every(({ active }) => active !== "active")) {
    for (const reason of unit.reasons) tell(`  ${describeReason(reason, unit)}`);
  }

  if (outputs.length > 0 && unit.health) print(describeHealth(unit.health));
  if (outputs.length === 0) return exitCodes.notActive;

  // Between two crashes, systemctl finds the unit active.
  const otherwise = unit.health?.code === "crash-loop" ? exitCodes.notActive : exitCodes.ok;
  return outputs.find(({ exitCode }) => exitCode !== 0)?.exitCode ?? otherwise;
}

function describeHealth({ status, reason, since }: NonNullable<UnitView["health"]>): string {
  const from = since === null ? "" : ` since ${since}`;
  return `     Health: ${status}${from}${reason === null ? "" : `: ${reason}`}`;
}

/** Each request is an SSH login, and sshd drops some if more than ten are under way. */
const REQUESTS_AT_ONCE = 8;

export function define(command: Command): void {
  command
    .argument("[unit...]", "units, Compose projects, or quoted glob patterns such as 'app@*'")
    .option("--no-block", "ignored; accepted for compatibility with fleetctl")
    .option("--ssh-port <port>", "ignored; accepted for compatibility with fleetctl")
    .addHelpText("after", "\nExits with status 3 if a unit is not active, or keeps crashing.")
    .action(async (given: string[], _options: unknown, self: Command) => {
      if (given.length === 0) {
        throw usageError(
          "no units given",
          "flotillactl cluster status shows the cluster, and flotillactl ps its services",
        );
      }

      const session = await openSession(self);
      const names = await expandProjects(session.client, given, isProjectService);
      const units = await selectUnits(session.client, names, { withDestroyed: true });
      const inTurn = pLimit(REQUESTS_AT_ONCE);

      const answers = units.map(async (unit) => ({
        unit,
        answer: await inTurn(() => session.client.call("POST /v1/status", { body: { name: unit.name } })),
      }));

      for (const [index, { unit, answer }] of (await Promise.all(answers)).entries()) {
        if (index > 0) print("");
        const exitCode = printStatus(unit, answer);
        const isFinishedPart = unit.rests === "done" && given.some((one) => namesProjectOf(one, unit));
        if (exitCode !== exitCodes.ok && !isFinishedPart) process.exitCode ??= exitCode;
      }
    });
}
