// `flotillactl rollback --data` undoes a release that has changed its data, such as one with a migration. The command
// stops the units, restores the snapshot and the definitions from the start of that release, and starts them again.

import { timeoutMsOf, type WaitOptions } from "../../../cli/arguments/change-options.ts";
import { ExplainedInterruption, usageError } from "../../../cli/exit.ts";
import {
  logProgress,
  print,
  printJson,
  requireConsent,
  showProgress,
  tell,
} from "../../../cli/output/terminal.ts";
import { type Session, uninterruptible } from "../../../cli/session.ts";
import { selectUnit } from "../../../cli/units/selection.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { requestBackup } from "../../datasets/commands/backup-requests.ts";
import { warnBeforeRestore } from "../../datasets/commands/pool-problems.ts";
import {
  bringToState,
  restoredSnapshot,
  saveRestoredData,
  tellPreviousData,
} from "../../datasets/commands/restore.ts";
import { chooseSnapshot } from "../../datasets/decisions/restore.ts";
import type { DataRollbackView } from "../routes/restore-points.ts";

export interface RollbackOptions extends WaitOptions {
  readonly data?: boolean;
  readonly yes?: boolean;
  readonly dryRun?: boolean;
  readonly json?: boolean;
}

/** A restore takes as long as the data require, and giving up would leave the service stopped. */
const DEFAULT_TIMEOUT_MS = 3_600_000;

/** Returns definitions and data to the start of a release. The units are stopped meanwhile, so neither meets the other's later form. */
export async function rollBackWithData(
  session: Session,
  given: string,
  to: number | undefined,
  options: RollbackOptions,
): Promise<void> {
  if (!options.block) throw usageError("--data cannot be combined with --no-block");

  const { client } = session;
  const { name: unit } = await selectUnit(client, given);
  logProgress();
  showProgress(`checking the snapshot for the rollback of ${unit}`);

  const plan = await client.call("POST /v1/restore-points/rollback", { body: { unit, to } });
  for (const { by, id } of plan.snapshots) {
    const found = await requestBackup(client, { unit: by, do: "list", snapshot: id });
    chooseSnapshot(found.snapshots, id);
    await warnBeforeRestore(session, found);
  }

  showProgress(undefined);
  for (const line of describePlan(plan)) (options.dryRun ? print : tell)(line);

  if (!options.dryRun) {
    await requireConsent(`Roll back ${given} with its data`, options.yes, session.signal);
    await restore(
      session,
      unit,
      plan,
      options.timeout === undefined ? DEFAULT_TIMEOUT_MS : timeoutMsOf(options),
    );

    for (const { unit: service, id } of plan.snapshots) print(`Rolled back ${service} to snapshot ${id}`);
    tellPreviousData();
    for (const { unit: service } of plan.snapshots) await saveRestoredData(session, service);
  }

  if (options.json) printJson(plan);
}

const describePlan = ({ snapshots, changed, added, destroyed }: DataRollbackView): string[] => [
  ...snapshots.map(
    ({ unit, id, time }) =>
      `This discards everything written to the data of ${unit} since ${time} (snapshot ${id}).`,
  ),
  ...changed.map((unit) => `${unit} returns to its definition of that time.`),
  ...added.map((unit) => `${unit} was added since, and remains stopped.`),
  ...destroyed.map((unit) => `${unit} was destroyed since, and does not return.`),
];

async function restore(
  session: Session,
  unit: string,
  plan: DataRollbackView,
  timeoutMs: number,
): Promise<void> {
  const { client } = session;
  let isRequested = false;
  try {
    await bringToState(session, plan.stop, "stopped", timeoutMs);
    showProgress(`preparing the restore of ${unit}`);
    await client.call("POST /v1/restore-points/rollback", { body: { unit, release: plan.release } });

    for (const { by, id } of plan.snapshots) {
      await requestBackup(client, { unit: by, do: "ask", snapshot: id });
    }

    isRequested = true;
    await bringToState(session, plan.start, "launched", timeoutMs);

    if (!(await isRestored(session, plan))) {
      throw new FlotillaError("restore-lost", "the service moved, or its machine rebooted");
    }
  } catch (error) {
    const lasting = uninterruptible(session);
    if (isRequested && (await isRestored(lasting, plan))) {
      tell(`The definitions and data of ${unit} were rolled back, but not all units are ready.`);
      throw error;
    }

    await lasting.client.desire({ names: [...new Set([...plan.stop, ...plan.start])], desired: "loaded" });
    await lasting.client
      .call("POST /v1/restore-points/rollback", { body: { unit, release: plan.release, isUnfinished: true } })
      .catch((cause) =>
        tell(`Warning: the cluster will not report the unfinished rollback: ${describeError(cause)}`),
      );

    for (const { by } of plan.snapshots) await requestBackup(lasting.client, { unit: by, do: "withdraw" });
    const state = `${unit} remains stopped, because its definitions and data may not match`;
    const hint = "repeat the command, or apply the later definitions again";
    if (session.signal.aborted) throw new ExplainedInterruption(state, hint);

    throw new FlotillaError("restore-failed", `${state}: ${describeError(error)}`, { hint });
  }
}

async function isRestored(session: Session, { snapshots }: DataRollbackView): Promise<boolean> {
  for (const { by, id } of snapshots) if ((await restoredSnapshot(session, by)) !== id) return false;
  return true;
}
