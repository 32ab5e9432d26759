// The cluster backs a service up after its stop. `flotillactl stop` waits for that, because its user may be about to
// switch the machine off.

import { readFormat } from "../../../api/client/format.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { tellOnInterrupt } from "../../../cli/exit.ts";
import { showProgress, tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { supports } from "../../../core/format.ts";
import { describeError, hasCode } from "../../../util/error.ts";
import { requestBackup } from "./backup-requests.ts";

/** The cluster continues with a run that takes longer. */
const WAIT_S = 60;

/** The services have stopped in any case, so a failure is only a warning. */
export async function awaitFinalBackups({ client }: Session, stopped: readonly UnitView[]): Promise<void> {
  const services = stopped.filter(({ isExclusive, partOf }) => isExclusive && partOf === undefined);
  if (services.length === 0 || !supports(await readFormat(client), "stopped-backups")) return;

  const placed = (await client.units()).units.filter(({ machine }) => machine !== null);
  const backupUnits = new Map(placed.map(({ backupOf, name }) => [backupOf, name]));

  const complete = async ({ name }: UnitView): Promise<void> => {
    const by = backupUnits.get(name);
    if (by === undefined) return;

    showProgress(`taking the final snapshot of ${name}`);
    await requestBackup(client, { unit: by, do: "complete", limitS: WAIT_S }).catch((error) => {
      if (hasCode(error, "interrupted")) throw error;
      tell(
        `Warning: the last writes of ${name} are not saved yet, and the cluster keeps trying: ${describeError(error)}`,
      );
    });
  };

  const work = Promise.all(services.map(complete));
  await tellOnInterrupt("the units have stopped, and their final snapshots continue in the background", work);
  showProgress(undefined);
}
