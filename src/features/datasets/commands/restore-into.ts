// `flotillactl backup restore --into` gives one service the snapshot of another, for example to fill a staging
// database. The copy is first placed beside the target's directory while the target still runs. The target then stops,
// the two are swapped, and it starts. Any failure up to that start gives it its former data back.

import { ExplainedInterruption, tellOnInterrupt } from "../../../cli/exit.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { print, printJson, requireConsent, showProgress, tell } from "../../../cli/output/terminal.ts";
import { type Session, uninterruptible } from "../../../cli/session.ts";
import { describeError, FlotillaError, hasCode } from "../../../util/error.ts";
import { isInSync } from "../decisions/replica-set.ts";
import { chooseSnapshot } from "../decisions/restore.ts";
import type { BackupAnswer, RestoreIntoAnswer, RestoreIntoRequest } from "../routes/backup.ts";
import { requestBackup, requestRestoreInto } from "./backup-requests.ts";
import { warnBeforeRestore } from "./pool-problems.ts";
import { awaitInstances, findReplicaSet } from "./replica-set.ts";
import {
  bringToState,
  firstAfter,
  isInterruption,
  type RestoreOptions,
  tellPreviousData,
  unitsToStart,
} from "./restore.ts";

/** One run of the command. */
interface Attempt {
  readonly request: Omit<RestoreIntoRequest, "do">;
  readonly target: RestoreIntoAnswer;
  readonly timeoutMs: number;
}

/** Restores a snapshot of `unit` into another service, which runs until the copy is ready beside its directory. */
export async function restoreInto(
  session: Session,
  unit: string,
  into: string,
  options: RestoreOptions,
): Promise<void> {
  const { client } = session;
  const { time, timeout } = options;
  const limitS = Math.ceil(timeout);
  const common = { unit, into, time, limitS, attempt: crypto.randomUUID().slice(0, 8) };
  const target = await requestRestoreInto(client, { ...common, do: "check" });
  const source = await listSource(session, unit, options);

  const { id: snapshot, time: takenAt } = chooseSnapshot(
    source.snapshots,
    options.snapshot ?? (time === undefined ? "latest" : snapshotWith(source, time)),
  );

  const where = `on ${callMachine(target.machine)}`;
  const origin = `snapshot ${snapshot} of ${source.unit}`;
  await warnBeforeRestore(session, target);

  const question = `Replace the data of ${target.unit} ${where} with ${origin} as of ${time ?? takenAt}`;
  await requireConsent(question, options.yes, session.signal, { message: "nothing was restored" });

  const attempt = { request: { ...common, snapshot }, target, timeoutMs: timeout * 1000 };
  const set = await findReplicaSet(client, target.unit);
  await withMounts(session, attempt, async () => {
    showProgress(`Copying ${origin} to ${callMachine(target.machine)}`);
    await revertOnFailure(session, attempt, false, () => step(session, attempt, "stage"));
    showProgress(`Starting ${target.unit} with the copy`);

    const inSync = set?.instances.filter(isInSync).map(({ name }) => name);
    await (inSync ? swapInSet(session, attempt, inSync) : swapInService(session, attempt));
  });

  showProgress(`Backing up ${target.unit}`);
  await backUp(session, attempt);

  const outcome = { unit: source.unit, into: target.unit, snapshot, machine: target.machine, time };
  if (options.json) return printJson(outcome);

  print(`Restored ${origin}${time === undefined ? "" : ` as of ${time}`} into ${target.unit} ${where}`);
  if (time === undefined && !source.isStopped)
    tell(`It lacks what ${source.unit} has written since ${takenAt}.`);
  tellPreviousData();
}

/** Whoever stops a service before this command means to carry all of its data over, so those are saved first. */
async function listSource({ client }: Session, unit: string, options: RestoreOptions): Promise<BackupAnswer> {
  const limitS = Math.ceil(options.timeout);
  const list = () => requestBackup(client, { unit, do: "list", limitS });
  const listed = await list();
  if (!listed.isStopped || (options.snapshot ?? options.time) !== undefined) return listed;

  showProgress(`Backing up ${listed.unit}`);
  await requestBackup(client, { unit, do: "run", limitS }).catch((error) => {
    if (isInterruption(error)) throw error;

    // In a rebuilt cluster, the source may have nothing but its snapshots.
    if (hasCode(error, "backup-empty")) return;

    throw new FlotillaError(
      "restore-into-refused",
      `the present data of ${listed.unit} cannot be saved: ${describeError(error)}`,
      {
        hint: `nothing was restored; make flotillactl backup run ${listed.unit} succeed, or accept its latest snapshot with --snapshot latest`,
      },
    );
  });

  showProgress(undefined);
  return list();
}

/** Unlike a restore of the source itself, this takes no backup of a running source. */
function snapshotWith(source: BackupAnswer, time: string): string {
  const id = firstAfter(source, time);
  if (id !== undefined) return id;

  throw new FlotillaError("restore-time-invalid", `no snapshot of ${source.unit} covers ${time} yet`, {
    hint: `check the time zone; if the time is past, run flotillactl backup run ${source.by}, and repeat the command`,
  });
}

const step = ({ client }: Session, { request }: Attempt, action: RestoreIntoRequest["do"]) =>
  requestRestoreInto(client, { ...request, do: action });

const stop = (session: Session, { target, timeoutMs }: Attempt): Promise<void> =>
  bringToState(session, [...new Set([target.unit, ...target.launched])], "stopped", timeoutMs);

/** The directory must stay mounted while the target is stopped. */
async function withMounts(session: Session, attempt: Attempt, work: () => Promise<void>): Promise<void> {
  const { mounts } = attempt.target;
  try {
    for (const { name } of mounts) await bringToState(session, [name], "launched", attempt.timeoutMs);
    await work();
  } finally {
    for (const { name, desired } of mounts) {
      await uninterruptible(session)
        .client.desire({ names: [name], desired })
        .catch((error) => tell(`Warning: ${name} remains launched: ${describeError(error)}`));
    }
  }
}

async function swapInService(session: Session, attempt: Attempt): Promise<void> {
  const { target, timeoutMs } = attempt;
  await revertOnFailure(session, attempt, true, async () => {
    await stop(session, attempt);
    await step(session, attempt, "swap");
    await bringToState(session, await unitsToStart(session, target), "launched", timeoutMs);
  });

  await step(uninterruptible(session), attempt, "keep").catch((error) => {
    throw hasCode(error, "restore-lost") ? error : notSaved(attempt, error);
  });
}

/** The cluster performs the swap, and clones the standbys afterwards. */
async function swapInSet(session: Session, attempt: Attempt, instances: readonly string[]): Promise<void> {
  const swapped = step(session, attempt, "swap").then(() =>
    awaitInstances(session, instances, attempt.timeoutMs),
  );

  await tellOnInterrupt(
    `if the restore of ${attempt.target.unit} has begun, it continues in the background`,
    swapped,
  );
}

/** Until this backup, a failover would bring the previous data back. */
async function backUp({ client }: Session, attempt: Attempt): Promise<void> {
  const { into: unit, limitS } = attempt.request;
  await requestBackup(client, { unit, do: "run", limitS }).catch((error) => {
    throw notSaved(attempt, error);
  });
}

function notSaved({ target, request }: Attempt, error: unknown): FlotillaError {
  const state = `${target.unit} is running with the restored data, which is not backed up yet`;
  const hint = `run flotillactl backup run ${request.into}; until then, a failover restores the previous data`;
  if (isInterruption(error)) return new ExplainedInterruption(state, hint);

  return new FlotillaError("restore-not-saved", `${state}: ${describeError(error)}`, { hint });
}

/** After a failure or Ctrl-C in `work`, gives the target its data and its state back. `stops`: the work stops the target. */
async function revertOnFailure(
  session: Session,
  attempt: Attempt,
  stops: boolean,
  work: () => Promise<unknown>,
): Promise<void> {
  const { unit, launched } = attempt.target;
  try {
    await work();
  } catch (error) {
    if (isInterruption(error)) tell(`Reverting the restore into ${unit}; press Ctrl-C again to exit now`);
    const lasting = uninterruptible(session);
    try {
      if (stops) await stop(lasting, attempt);
      await step(lasting, attempt, "revert");
      if (stops && launched.length > 0) await bringToState(lasting, launched, "launched", attempt.timeoutMs);
    } catch (problem) {
      if (stops) {
        throw new FlotillaError(
          "restore-failed",
          `the restore into ${unit} failed (${describeError(error)}), and so did reverting it: ${describeError(problem)}`,
          {
            hint: `${unit} may be stopped; if its directory was replaced, the previous data is next to it, with the suffix .before-TIMESTAMP`,
          },
        );
      }

      tell(`Warning: a partial copy may remain until the next restore: ${describeError(problem)}`);
    }

    const unchanged = `${unit} has its previous data`;
    if (isInterruption(error)) throw new ExplainedInterruption(unchanged, "run the command again to restore");
    if (!stops) throw error;

    throw new FlotillaError("restore-failed", `the restore into ${unit} failed: ${describeError(error)}`, {
      hint: `${unchanged}; a copy that did not start is kept next to its directory, with the suffix .failed-restore`,
    });
  }
}
