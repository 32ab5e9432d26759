// A new revision may migrate its data, and returning to the old definition does not undo that. flotillactl therefore
// has a snapshot taken before it releases such a revision, and says afterwards how to restore it.

import { readFormat } from "../../../api/client/format.ts";
import { tellOnInterrupt } from "../../../cli/exit.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { showProgress, tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import type { Candidate } from "../../../cli/units/resolve.ts";
import { supports } from "../../../core/format.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { every } from "../../../util/clock.ts";
import { describeError } from "../../../util/error.ts";
import { projectOf } from "../../containers/options/compose.ts";
import { describePoolProblems } from "../../datasets/commands/pool-problems.ts";
import type { ReleasedUnit } from "../decisions/restore-points.ts";

/** The limit for each step of a snapshot. A shorter --timeout is meant for the start of units. */
const LIMIT_S = 600;

/** A run and a listing, on the standby and then in the repository. */
const STEPS_MAX = 4;
const EXPLAIN_MS = 5_000;

/** A job with After= on a database is taken for its migration. Other clients of a database do not own its data. */
export function describeRelease(units: readonly Unit[]): ReleasedUnit[] {
  const jobs = new Set(units.filter(({ isOneshot }) => isOneshot).map(({ name }) => name));
  return units.map((unit) => {
    const { name, requires, fleet, flotilla, isOneshot } = unit;
    const project = projectOf(unit);
    const awaited = flotilla.after.filter((other) => isOneshot || jobs.has(other));

    return {
      name,
      uses: [...requires, ...fleet.machineOf, ...awaited, ...(project ? [`${project}.service`] : [])],
    };
  });
}

/** Says what slow snapshots wait for, until the returned function is called. A pool may fill up meanwhile. */
function explainWait(session: Session, released: readonly ReleasedUnit[]): () => void {
  const names = [...new Set(released.flatMap(({ name, uses }) => [name, ...uses]))];
  const reported = new Set<string>();
  let isWaiting = true;

  const explain = async (): Promise<void> => {
    const services = (await session.client.units({ names })).units.filter(({ backup }) => backup);
    const machines = services.flatMap(({ machine, backup }) =>
      [machine?.id ?? [], backup?.copiedTo?.id ?? []].flat(),
    );

    const problems = await describePoolProblems(session, machines);
    if (!isWaiting || services.length === 0) return;

    for (const [machine, problem] of problems) {
      if (!reported.has(machine)) tell(`Warning: the snapshot may fail, because ${problem}`);
      reported.add(machine);
    }

    const copies = services.map(({ name, backup }) =>
      backup?.copiedTo ? `${name} to ${callMachine(backup.copiedTo)}` : name,
    );
    showProgress(`copying a snapshot of ${copies.join(", ")} before the release`);
  };

  const cancel = every(session.clock, EXPLAIN_MS, () => {
    explain().catch((error) => isWaiting && showProgress(`waiting for snapshots: ${describeError(error)}`));
  });

  return () => {
    isWaiting = false;
    cancel();
    showProgress(undefined);
  };
}

/** The options that say where a service runs and how its data are protected. */
const SETTING = /^\s*(Data\w*|MaxDataLoss|FailoverDelay|Secret|Machine(ID|Metadata))\s*=.*\n?/gm;

/** Whether the service runs the same program afterwards. Such a release may be the one that repairs its backups. */
export function keepsProgram({ known, local }: Candidate): boolean {
  const programOf = (
    text: string,
    files: readonly { name: string; text?: string | undefined; isSecret: boolean }[],
  ) =>
    [text, ...files.flatMap((file) => (file.isSecret ? [] : `${file.name}\n${file.text}`)).sort()]
      .map((one) => one.replace(SETTING, ""))
      .join("\0");

  if (!known || !local) return false;
  return programOf(known.text, known.files ?? []) === programOf(local.unit.text, local.unit.attachments);
}

/**
 * Takes a snapshot of each dataset that these new definitions may change.
 * @throws FlotillaError `release-unsaved` if that fails, unless `acceptsDataLoss`
 */
export async function snapshotBeforeRelease(
  session: Session,
  changes: readonly Candidate[],
  acceptsDataLoss = false,
): Promise<void> {
  const { client } = session;
  const units = changes.flatMap(({ local }) => local?.unit ?? []);
  if (units.length === 0) return;

  showProgress("taking snapshots of the data that the release may change");
  const optional = new Set(
    changes.filter((one) => acceptsDataLoss || keepsProgram(one)).map(({ name }) => name),
  );
  const mayRefuse = optional.size > 0 && supports(await readFormat(client), "stopped-backups");
  const release = describeRelease(units).map((one) =>
    mayRefuse && optional.has(one.name) ? { ...one, isOptional: true } : one,
  );

  const request = client.call("POST /v1/restore-points", {
    body: { units: release, limitS: LIMIT_S },
    serverWaitMs: STEPS_MAX * LIMIT_S * 1_000,
  });

  const stopExplaining = explainWait(session, release);
  const { datasets } = await tellOnInterrupt("no unit was changed", request).finally(stopExplaining);
  for (const { unit, snapshot, problem, warning } of datasets) {
    const name = unit.replace(/\.service$/, "");
    if (problem !== null) tell(`Warning: the release begins without a new snapshot of ${name}: ${problem}`);

    const released = units.find((one) => one.name === unit);
    if (snapshot) tell(describeKept(name, snapshot, released));
    if (snapshot && warning) tell(`Warning: ${warning}`);
  }
}

export function describeKept(
  name: string,
  { id, time }: { id: string; time: string },
  released?: Unit,
): string {
  const { volumeBytes, secret } = released?.flotilla.data ?? {};
  const kept = `Keeping snapshot ${id} of ${time}`;

  // A synchronous volume without a backup has no unit that could restore it.
  return volumeBytes && secret === undefined
    ? kept
    : `${kept}; to return to it, run flotillactl rollback ${name} --data`;
}
