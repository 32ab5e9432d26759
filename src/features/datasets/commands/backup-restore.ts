import { InvalidArgumentError } from "commander";
import { tellOnInterrupt } from "../../../cli/exit.ts";
import { callMachine } from "../../../cli/output/machine-name.ts";
import { print, printJson, requireConsent, tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { expectGoal } from "../../../cli/units/wait.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { awaitInstances, findReplicaSet, type NamedSet } from "../../replica-sets/commands/replica-set.ts";
import { isInSync } from "../../replica-sets/decisions/problems.ts";
import { chooseSnapshot } from "../decisions/choose-snapshot.ts";
import type { BackupAnswer } from "../routes/backup.ts";
import { requestBackup } from "./client.ts";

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
  const found = await requestBackup(client, { unit, do: "list", limitS, time });
  const snapshot =
    options.snapshot ?? (time === undefined ? undefined : await snapshotFor(session, found, time, limitS));
  const chosen = chooseSnapshot(found.snapshots, options.snapshot ?? "latest");
  const asOf = time === undefined ? "" : ` as of ${time}`;
  const question = `Restore ${found.unit} on ${callMachine(found.machine)} to ${snapshot ?? `the latest snapshot (${chosen.time})`}${asOf}`;
  await requireConsent(question, options.yes, session.signal, { message: "nothing was restored" });
  const wanted = { ...options, snapshot: snapshot ?? "latest" };
  const set = await findReplicaSet(client, found.unit);
  const start = `flotillactl start ${launchedIn(found).join(" ")}`;
  const outcome = await (set
    ? tellOnInterrupt(
        `the restore of ${found.unit} continues in the background`,
        restoreSet(session, set, wanted),
      )
    : tellOnInterrupt(
        `${found.unit} is stopped; if the restore was already requested, it runs at the next start: ${start}`,
        startAnew(session, found, wanted),
      ));
  if (options.json) return printJson(outcome);
  print(`Restored ${found.unit} from snapshot ${outcome.snapshot}${asOf} on ${callMachine(outcome.machine)}`);
  tellPreviousData();
}

export const tellPreviousData = (): void =>
  tell("The previous data is kept next to the data directory, with the suffix .before-TIMESTAMP.");

/** The first snapshot after `time` has the WAL for it. */
export const firstAfter = ({ snapshots }: BackupAnswer, time: string): string | undefined =>
  snapshots.find((snapshot) => Date.parse(snapshot.time) > Date.parse(time))?.id;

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
  const { output, machine } = await requestBackup(session.client, {
    unit,
    do: "ask",
    limitS: Math.ceil(timeout),
    snapshot,
    time,
  });
  await awaitInstances(
    session,
    instances.filter(isInSync).map(({ name }) => name),
    timeout * 1000,
  );
  return { unit, snapshot: output, machine, time };
}

export const launchedIn = ({ unit, launched }: Pick<BackupAnswer, "unit" | "launched">): readonly string[] =>
  launched.length > 0 ? launched : [unit];

async function startAnew(
  session: Session,
  found: BackupAnswer,
  { snapshot: given = "latest", timeout, time }: RestoreOptions,
) {
  const { client } = session;
  const { unit, launched } = found;
  let { machine } = found;
  let snapshot = given;
  try {
    await bring(session, [...new Set([unit, ...launched])], "stopped", timeout * 1000);
    // Only once the unit is down. If this command were cut off earlier, the unit would go on writing, perhaps for months, and
    // lose all of that at its next start.
    const asked = await requestBackup(client, {
      unit: found.by,
      do: "ask",
      limitS: Math.ceil(timeout),
      snapshot: given,
      time,
    });
    ({ output: snapshot, machine } = asked);
    await bring(session, launchedIn(found), "launched", timeout * 1000);
  } catch (error) {
    if (error instanceof FlotillaError && error.code === "interrupted") throw error;
    await goBack(session, found);
    throw new FlotillaError(
      "restore-failed",
      `snapshot ${snapshot} was not restored: ${describeError(error)}`,
      {
        hint: `${unit} restarts with its previous data; for the cause, run flotillactl journal on its restore unit`,
      },
    );
  }
  const { output } = await requestBackup(client, { unit, do: "asked" });
  if (output.trim() === snapshot) return { unit, snapshot, machine, time };
  await withdraw(session, unit);
  throw new FlotillaError("restore-lost", `${unit} is running, but snapshot ${snapshot} was not restored`, {
    at: callMachine(machine),
    hint: "the request was lost because the unit moved or its machine rebooted; run the command again",
  });
}

/** Withdraws the request, so that the unit starts with the data that it had. The cluster may be trying to start it already. */
async function goBack(session: Session, found: BackupAnswer): Promise<void> {
  const { unit } = found;
  await withdraw(session, unit);
  await session.client
    .desire({ names: [...launchedIn(found)], desired: "launched" })
    .catch((error) => tell(`Warning: cannot start ${unit}: ${describeError(error)}`));
}

const withdraw = async ({ client }: Session, unit: string): Promise<unknown> =>
  requestBackup(client, { unit, do: "withdraw" }).catch((error) =>
    tell(`Warning: cannot cancel the restore request: ${describeError(error)}`),
  );

export async function bring(
  session: Session,
  names: readonly string[],
  goal: "stopped" | "launched",
  timeoutMs: number,
): Promise<void> {
  const desired = goal === "stopped" ? "loaded" : goal;
  await session.client.desire({ names: [...names], desired });
  await expectGoal(session, { names, goal, timeoutMs, isPatient: true });
}

/** Reads a time as PostgreSQL or ISO 8601 writes it, into ISO 8601. The zone is required: client and server may differ in theirs. */
export function parseRestoreTime(text: string): string {
  const [, day, minute, second = ":00", hours = "+00", minutes = "00"] =
    /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(?:\.\d{1,9})?)? ?(?:Z|UTC|([+-]\d\d)(?::?(\d\d))?)$/.exec(
      text,
    ) ?? [];
  const time = `${day}T${minute}${second}${hours}:${minutes}`;
  // Date takes February 30 for a day in March.
  if (day && !Number.isNaN(Date.parse(time)) && new Date(day).toISOString().startsWith(day)) return time;
  throw new InvalidArgumentError(
    "Expected a date and time with a time zone, such as '2026-01-31 12:00:00+00'.",
  );
}
