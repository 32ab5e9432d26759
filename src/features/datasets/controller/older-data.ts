import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import type { Departed } from "../scripts/storage.ts";
import { raisesStamp } from "../scripts/supplied-programs.ts";
import type { Superseded } from "../state/dataset.ts";
import { linkTo } from "./link.ts";

/** Whether a machine has gone back in time since the service left its data there. If so, this records the older data. */
export async function noteOlderData(
  context: LeaderContext,
  unit: string,
  { machine, stay: expected, savedAt, directory }: Superseded & { readonly directory: string },
  departed: Departed,
): Promise<boolean> {
  if (savedAt === undefined || !raisesStamp(context.view.state, unit)) return false;

  const found = await linkTo(context, machine).findOlderData(directory, savedAt, departed);
  if (!found || found.stay > expected) return false;

  resultOf(await context.propose({ kind: "data-outdated", unit, machine, expected, directory, ...found }));
  return true;
}
