import { addressOfUnit, addressProblemPath } from "../../../features/addresses/options/address.ts";
import { restoreProblemPath } from "../../../features/datasets/scripts/data-copy.ts";
import { explainByVolumes } from "../../../features/volumes/controller/volumes.ts";
import { volumeOfUnit } from "../../../features/volumes/options/volume.ts";
import { sleep } from "../../../util/clock.ts";
import type { MachineLink } from "../../machine/link.ts";
import type { ObservedUnits } from "../../reconcile/observed-units.ts";
import { closureOf } from "../../schedule/catalog.ts";
import type { View } from "../../schedule/view.ts";
import type { LeaderContext } from "../context.ts";

/** How often, and how far apart in milliseconds, the cause of a failed start is looked for. */
const LOOKS_MAX = 15;
const LOOK_MS = 200;

/** What a required unit has reported about its failure. */
type StartFailure = Readonly<Record<"unit" | "code" | "message", string>>;

/**
 * Finds the cause of a failed start among the needed units that tell theirs; undefined: none does. systemd only says that one has
 * failed, and says it before that unit has ended.
 */
export async function explainStart(
  { clock, view }: LeaderContext,
  link: MachineLink,
  observedUnits: ObservedUnits,
  unit: string,
): Promise<StartFailure | undefined> {
  const needed = closureOf(unit, view.catalog.requirements).filter(
    (one) => volumeOfUnit(one) !== undefined || problemPathOf(view, one) !== undefined,
  );
  for (let count = 0; count < LOOKS_MAX && needed.length > 0; count++) {
    const failed = needed.filter((one) => observedUnits.of(one).active === "failed");
    const cause = await explain(view, link, failed).catch(() => undefined); // The connection is gone.
    if (cause) return cause;
    await sleep(clock, LOOK_MS);
  }
  return undefined;
}

const explain = async (view: View, link: MachineLink, failed: readonly string[]) =>
  (await explainByVolumes(view, link, failed)) ?? (await explainByFile(view, link, failed));

/** The file in which a unit leaves a code and a message when it fails. */
function problemPathOf({ catalog }: View, unit: string): string | undefined {
  const ip = addressOfUnit(unit);
  if (ip !== undefined) return addressProblemPath(ip);
  return catalog.get(unit)?.flotilla.restores === undefined ? undefined : restoreProblemPath(unit);
}

async function explainByFile(
  view: View,
  link: MachineLink,
  failed: readonly string[],
): Promise<StartFailure | undefined> {
  for (const unit of failed) {
    const path = problemPathOf(view, unit);
    const said = path === undefined ? undefined : (await link.readFiles([path])).get(path);
    const [code, message = ""] = said?.split("\n") ?? [];
    if (code) return { unit, code, message };
  }
  return undefined;
}
