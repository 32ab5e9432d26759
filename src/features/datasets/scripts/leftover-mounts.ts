// A restore unit mounts a service's directories from its dataset, and leaves them mounted while the service is stopped.
// Once the service has gone, nothing would mount them after a boot. A program that an administrator starts in its place
// would work until then, and later find its directory empty. This file therefore unmounts them when the units leave.

import type { ConnectedMachine } from "../../../core/reconcile/hooks.ts";
import { isRunning, UNKNOWN_TEXT } from "../../../core/reconcile/plan.ts";
import { isWanted } from "../../../core/schedule/wanted.ts";
import { contextOf, lastOf } from "../../../core/unit/parse-context.ts";
import { variableOf } from "../options/backup.ts";
import { derivedNames, isDerived, volumeNameIn } from "../options/data.ts";

/** Call it before a unit leaves its machine. Either the service or its restore unit may be the last to stop. */
export async function unmountLeftovers(
  { context: { view }, link, observedUnits }: ConnectedMachine,
  unit: string,
): Promise<void> {
  if (!unit.endsWith(".service") || isWanted(view, unit)) return;

  // The cluster no longer has the definition of a destroyed unit.
  const restore = isDerived(unit) ? unit : derivedNames(unit).restore;
  const { text } = observedUnits.of(restore);
  if (text === undefined || text === UNKNOWN_TEXT) return;

  const ctx = contextOf({ name: restore, text, attachments: [] });
  const service = lastOf(ctx, "X-Flotilla", "Restore")?.text;
  if (service === undefined || !variableOf(ctx, "BACKUP_MOUNTS") || isWanted(view, service)) return;
  if ([service, restore].some((one) => isRunning(observedUnits.of(one)))) return;

  const directory = variableOf(ctx, "BACKUP_DIRECTORY");

  // A synchronous volume is unmounted as a whole, and a renamed service keeps the dataset of its predecessor.
  const isInherited = [...view.state.units.keys()].some(
    (other) => view.catalog.get(other)?.flotilla.backupDirectory === directory && isWanted(view, other),
  );
  if (directory !== undefined && volumeNameIn(directory) === undefined && !isInherited) {
    await link.unmountData(directory);
  }
}
