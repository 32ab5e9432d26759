// `flotillactl backup restore` replaces the data of a service by one of its snapshots. The command stops the service,
// leaves a request for its restore unit, and starts it again. After a failure or Ctrl-C it withdraws the request, so
// that the service starts with the data that it had. restore-into.ts restores into another service.

import type { UnitView } from "../../../api/contract/unit.ts";
import { ExplainedInterruption, tellIfUnfinished, tellOnInterrupt } from "../../../cli/exit.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { print, printJson, requireConsent, showProgress, tell } from "../../../cli/output/terminal.ts";
import { type Session, uninterruptible } from "../../../cli/session.ts";
import { expandProjects, shortUnitName } from "../../../cli/units/selection.ts";
import { isStartedBySystemd } from "../../../cli/units/verdict.ts";
import { expectGoal } from "../../../cli/units/wait.ts";
import { describeError, FlotillaError, hasCode } from "../../../util/error.ts";
import { isInSync } from "../decisions/replica-set.ts";
import { chooseSnapshot, SET_ASIDE } from "../decisions/restore.ts";
import type { BackupAnswer } from "../routes/backup.ts";
import { DEFAULT_S, requestBackup } from "./backup-requests.ts";
import { warnBeforeRestore } from "./pool-problems.ts";
import { awaitInstances, findReplicaSet, type NamedSet } from "./replica-set.ts";

export interface RestoreOptions {
  readonly timeout: number;
  readonly snapshot?: string;
  /** ISO 8601. */
  readonly time?: string;
  readonly yes?: boolean;
  readonly json?: boolean;
}

/**
 * Restores a snapshot. The unit's own restore unit does the work at the unit's next start. It is exclusive, so no other copy
 * runs meanwhile, and it moves the present data aside only when the snapshot has arrived completely.
 */
export async function restoreBackup(session: Session, unit: string, options: RestoreOptions): Promise<void> {
  const { client } = session;
  const limitS = Math.ceil(options.timeout);
  const { time } = options;
  const isSetAside = options.snapshot === SET_ASIDE;
  const found = await requestBackup(client, {
    unit,
    do: "list",
    limitS,
    time,
    ...(isSetAside && { snapshot: SET_ASIDE }),
  });

  const snapshot =
    options.snapshot ?? (time === undefined ? undefined : await snapshotFor(session, found, time, limitS));

  const chosen = isSetAside ? undefined : chooseSnapshot(found.snapshots, options.snapshot ?? "latest");
  const asOf = time === undefined ? "" : ` as of ${time}`;
  await warnBeforeRestore(session, found);

  const question = `Restore ${found.unit} on ${callMachine(found.machine)} to ${snapshot ?? `the latest snapshot (${chosen?.time})`}${asOf}`;
  await requireConsent(question, options.yes, session.signal, { message: "nothing was restored" });

  const set = await findReplicaSet(client, found.unit);

  // After the stop, the latest snapshot may be that of the present data.
  const wanted = { ...options, snapshot: snapshot ?? (set ? "latest" : chosen?.id) ?? "latest" };
  const outcome = await (set
    ? restoreSet(session, set, wanted)
    : restartWithSnapshot(session, found, wanted));

  if (!set) await saveRestoredData(session, unit, limitS);
  if (options.json) return printJson(outcome);

  print(`Restored ${found.unit} from snapshot ${outcome.snapshot}${asOf} on ${callMachine(outcome.machine)}`);
  tellPreviousData();
}

/** Makes the restored data the latest snapshot. The restore has succeeded even if this fails. */
export async function saveRestoredData({ client }: Session, unit: string, limitS = DEFAULT_S): Promise<void> {
  showProgress(`backing up ${unit}`);
  await requestBackup(client, { unit, do: "run", limitS }).catch((error) =>
    tell(
      `Warning: until the next backup of ${unit}, a failover can bring the previous data back: ${describeError(error)}`,
    ),
  );

  showProgress(undefined);
}

export const tellPreviousData = (): void =>
  tell("The previous data is kept next to the data directory, with the suffix .before-TIMESTAMP.");

/** The first snapshot after `time` has the WAL for it. */
export const firstAfter = ({ snapshots }: BackupAnswer, time: string): string | undefined =>
  snapshots.find((snapshot) => !snapshot.isForeign && Date.parse(snapshot.time) > Date.parse(time))?.id;

/** If no snapshot covers `time` yet, this takes one. */
async function snapshotFor(
  { client }: Session,
  found: BackupAnswer,
  time: string,
  limitS: number,
): Promise<string> {
  const { unit, by } = found;
  const known = firstAfter(found, time);
  if (known !== undefined) return known;

  tell(`No snapshot covers ${time} yet; backing up ${unit} first`);
  await requestBackup(client, { unit: by, do: "run", limitS });

  const taken = firstAfter(await requestBackup(client, { unit: by, do: "list", limitS }), time);
  if (taken !== undefined) return taken;

  throw new FlotillaError("restore-time-invalid", `${time} is in the future: nothing was restored`, {
    at: callMachine(found.machine),
    hint: "check the time zone, and the clock of that machine",
  });
}

/** The primary serves until the snapshot is ready beside its directory. The standbys are cloned afterwards. */
async function restoreSet(
  session: Session,
  { template: unit, instances }: NamedSet,
  options: RestoreOptions,
) {
  const { snapshot, time, timeout } = options;
  showProgress(`copying the snapshot of ${unit}`);

  const staged = requestBackup(session.client, {
    unit,
    do: "ask",
    limitS: Math.ceil(timeout),
    snapshot,
    time,
  });

  const { output, machine } = await tellOnInterrupt(
    `${unit} keeps its data, unless the copy had just completed`,
    staged,
  );

  const names = instances.filter(isInSync).map(({ name }) => name);
  await tellIfUnfinished(
    `the restore of ${unit} continues in the background`,
    awaitInstances(session, names, timeout * 1000),
  );

  return { unit, snapshot: output, machine, time };
}

/** What was launched before, or else the service. The unit of a Compose project runs no container, so it stands for all of them. */
export async function unitsToStart(
  { client }: Session,
  { unit, launched }: Pick<BackupAnswer, "unit" | "launched">,
): Promise<readonly string[]> {
  if (launched.some((one) => one !== unit)) return launched;

  const isLoaded = ({ isTemplate, desired }: UnitView) => !isTemplate && desired !== "inactive";
  const [, ...members] = await expandProjects(client, [shortUnitName(unit)], isLoaded);
  return [unit, ...members];
}

async function restartWithSnapshot(
  session: Session,
  found: BackupAnswer,
  { snapshot: given = "latest", timeout, time }: RestoreOptions,
) {
  const { client } = session;
  const { unit, launched } = found;
  const started = await unitsToStart(session, found);
  let { machine } = found;
  let snapshot = given;
  let isRequested = false;

  try {
    await bringToState(session, [...new Set([unit, ...launched])], "stopped", timeout * 1000);

    // Only once the unit is down. If this command were cut off earlier, the unit would go on writing, perhaps for months, and
    // lose all of that at its next start.
    showProgress(`preparing the restore of ${unit}`);

    const asked = await requestBackup(client, {
      unit: found.by,
      do: "ask",
      limitS: Math.ceil(timeout),
      snapshot: given,
      time,
    });

    ({ output: snapshot, machine } = asked);
    isRequested = true;
    await bringToState(session, started, "launched", timeout * 1000);
  } catch (error) {
    if (isInterruption(error)) tell(`Cancelling the restore of ${unit}; press Ctrl-C again to exit now`);
    const lasting = session.signal.aborted ? uninterruptible(session) : session;
    await cancelRestore(lasting, unit, started);

    if (isRequested && (await restoredSnapshot(lasting, unit)) === snapshot) {
      throw new FlotillaError(
        isInterruption(error) ? "interrupted" : "restore-failed",
        `snapshot ${snapshot} was restored, but ${unit} is not ready: ${describeError(error)}`,
        { hint: "the previous data is next to the data directory, with the suffix .before-TIMESTAMP" },
      );
    }

    if (isInterruption(error)) {
      throw new ExplainedInterruption(
        `${unit} restarts with its previous data`,
        "run the command again to restore",
      );
    }

    throw new FlotillaError(
      "restore-failed",
      `snapshot ${snapshot} was not restored: ${describeError(error)}`,
      {
        hint: `${unit} restarts with its previous data; for the cause, run flotillactl journal on its restore unit`,
      },
    );
  }

  if ((await restoredSnapshot(session, unit)) === snapshot) return { unit, snapshot, machine, time };

  await withdraw(session, unit);
  throw new FlotillaError("restore-lost", `${unit} is running, but snapshot ${snapshot} was not restored`, {
    at: callMachine(machine),
    hint: "the request was lost because the unit moved or its machine rebooted; run the command again",
  });
}

export const restoredSnapshot = async ({ client }: Session, unit: string): Promise<string> =>
  (await requestBackup(client, { unit, do: "asked" })).output.trim();

/** Withdraws the request, so that the unit starts with the data that it had. The cluster may be trying to start it already. */
async function cancelRestore(session: Session, unit: string, started: readonly string[]): Promise<void> {
  await withdraw(session, unit);

  await session.client
    .desire({ names: [...started], desired: "launched" })
    .catch((error) => tell(`Warning: cannot start ${unit}: ${describeError(error)}`));
}

const withdraw = async ({ client }: Session, unit: string): Promise<unknown> =>
  requestBackup(client, { unit, do: "withdraw" }).catch((error) =>
    tell(`Warning: cannot cancel the restore request: ${describeError(error)}`),
  );

export async function bringToState(
  session: Session,
  names: readonly string[],
  goal: "stopped" | "launched",
  timeoutMs: number,
): Promise<void> {
  const { client } = session;
  showProgress(`${goal === "stopped" ? "stopping" : "starting"} ${names.join(", ")}`);
  await (goal === "stopped" ? client.stop(names) : client.desire({ names: [...names], desired: goal }));
  await expectGoal(session, { names, goal, timeoutMs, isPatient: true });

  const restarted = goal === "stopped" && (await client.units({ names })).units.find(isStartedBySystemd);
  if (restarted) {
    throw new FlotillaError("unit-not-stopped", `systemd started ${restarted.name} again after its stop`, {
      hint: "first stop the socket, timer or other unit that starts it",
    });
  }
}

export const isInterruption = (error: unknown): boolean => hasCode(error, "interrupted");
