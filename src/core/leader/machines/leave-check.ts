import { noteLastStay } from "../../../features/datasets/controller/newest-data.ts";
import { questionOf } from "../../../features/volumes/controller/leftovers.ts";
import { readVolumeProblem } from "../../../features/volumes/controller/volumes.ts";
import { volumeOfUnit } from "../../../features/volumes/options/volume.ts";
import { deadlineOf } from "../../../features/volumes/scripts/driver-call.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { MachineLink } from "../../machine/link.ts";
import type { ObservedUnits } from "../../reconcile/observed-units.ts";
import type { LeaderContext } from "../context.ts";

/** Problems that mean that the volume is still in use on the machine. */
const inUse: readonly string[] = ["volume-busy", "volume-held"];

/**
 * Call it before a unit leaves its machine. If the unit could not detach its volume because it is in use there, the unit may not
 * leave: the next machine would take the volume away from its user. The driver then tries once more. For a unit with data this
 * first records that it ran there.
 * @throws FlotillaError `volume-busy`, `volume-held`
 */
export async function expectReleased(
  context: LeaderContext,
  link: MachineLink,
  observedUnits: ObservedUnits,
  unit: string,
): Promise<void> {
  const { view } = context;
  const { machineId } = link.inventory;
  const volume = volumeOfUnit(unit);
  const { active, gate } = observedUnits.of(unit);
  await noteLastStay(context, link, observedUnits, unit);
  if (volume === undefined || active !== "failed" || gate !== undefined) return;
  if (view.state.placements.get(unit)?.machine !== machineId) return;
  const problem = await readVolumeProblem(link, volume);
  // A problem with another owner is from a failed attachment.
  if (!problem || !inUse.includes(problem.code) || (problem.owner ?? machineId) !== machineId) return;
  const question = questionOf(view, volume);
  // The mount was destroyed, so the driver is not known any more.
  if (!question) return;
  const until = deadlineOf(link, question.limitS);
  const answer = await link.callDriver(question, { verb: "detach", owner: machineId, until });
  if (answer.kind === "done" || (answer.kind === "failed" && !inUse.includes(answer.code))) return;
  const { code, message } = answer.kind === "failed" ? answer : problem;
  throw new FlotillaError(code, `${code}: ${message}`, { at: unit });
}
