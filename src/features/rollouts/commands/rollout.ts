// `flotillactl rollout` shows and cancels rollouts. It does not begin them: commands such as `apply` and `restart` do.

import type { Command } from "commander";
import { addWaitOptions, timeoutMsOf, type WaitOptions } from "../../../cli/arguments/change-options.ts";
import { parseUnitArgument } from "../../../cli/arguments/unit-args.ts";
import { exitCodes } from "../../../cli/exit.ts";
import { formatTable } from "../../../cli/output/table.ts";
import { print, printJson, reserveStdoutForJson, tell } from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { expandProjects, unitsToCheck } from "../../../cli/units/selection.ts";
import type { RolloutView } from "../routes/hooks.ts";
import { completeReversal, describeActivity, followRollout, isInProgress } from "./follow.ts";

interface StatusOptions {
  readonly wait?: boolean;
  readonly json?: boolean;
}

/** `web`, `web@` and `web@1` all name the rollout of `web@.service`. */
async function findRollouts({ client }: Session, given: string | undefined): Promise<RolloutView[]> {
  const { rollouts } = await client.call("GET /v1/rollouts");
  if (given === undefined) return [...rollouts];

  const names = (await expandProjects(client, [given])).map((one) => parseUnitArgument(one).name);
  return rollouts.filter((one) =>
    names.some(
      (name) => [name, name.replace(/@?\*?(\.\w+)$/, "@$1")].includes(one.name) || one.units.includes(name),
    ),
  );
}

function rowOf(rollout: RolloutView): string[] {
  const { name, kind, status, steps, startedAt, reason } = rollout;
  const done = steps.filter((step) => step.status === "done").length;
  const detail = [describeActivity(rollout), reason].filter(Boolean).join(": ") || "-";
  return [name, kind, status, `${done}/${steps.length}`, `${startedAt.slice(0, 19)}Z`, detail];
}

async function status(given: string | undefined, options: StatusOptions, command: Command): Promise<void> {
  const session = await openSession(command);
  if (options.json) reserveStdoutForJson();

  const rollouts: RolloutView[] = [];
  for (const found of await findRollouts(session, given)) {
    const isAwaited = options.wait && isInProgress(found);
    const rollout = isAwaited ? await followRollout(session, found, Number.POSITIVE_INFINITY) : found;
    if (options.wait && rollout.status === "failed" && (isAwaited || given !== undefined)) {
      process.exitCode = exitCodes.failed;
    }

    rollouts.push(rollout);
  }

  // A misspelt name or subcommand must not pass for a rollout that has succeeded, or for its cancellation.
  if (given !== undefined && rollouts.length === 0) await unitsToCheck(session.client, [given]);

  if (options.json) return printJson(rollouts);
  if (rollouts.length === 0) return tell(`No rollouts${given === undefined ? "" : ` of ${given}`}`);

  print(
    formatTable([["NAME", "KIND", "STATUS", "STEPS", "STARTED", "DETAIL"], ...rollouts.map(rowOf)]).join(
      "\n",
    ),
  );
}

async function cancel(given: string, options: WaitOptions, command: Command): Promise<void> {
  const session = await openSession(command);
  const running = (await findRollouts(session, given)).filter(isInProgress);

  // If there is none, the leader explains that.
  const names = running.length > 0 ? running.map(({ name }) => name) : [given];
  for (const name of names) await session.client.call("DELETE /v1/rollouts/:name", { path: { name } });

  if (options.block) {
    for (const rollout of running) {
      const isReverted = rollout.kind === "release" && rollout.status === "updating";
      await (isReverted ? completeReversal : followRollout)(session, rollout, timeoutMsOf(options));
    }
  }

  for (const name of names) print(`Cancelled the rollout of ${name}`);
}

export function define(rollout: Command): void {
  rollout
    .command("status", { isDefault: true })
    .description("show the current and the most recent rollouts")
    .argument("[unit]", "a template, unit or project (default: all)")
    .option("--wait", "wait for the rollouts in progress; exit with status 1 if one fails")
    .option("--json", "print the rollouts as JSON")
    .action(status);

  addWaitOptions(
    rollout
      .command("cancel")
      .description("stop a rollout and roll back the units that it has changed")
      .argument("<unit>", "a template, unit or project")
      .addHelpText("after", "\nA second cancel also stops the rollback, and leaves the units as they are."),
  ).action(cancel);
}
