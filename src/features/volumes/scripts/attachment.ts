import { z } from "zod";
import type { MachineLink } from "../../../core/machine/link.ts";
import type { ConnectedMachine } from "../../../core/reconcile/hooks.ts";
import type { View } from "../../../core/schedule/view.ts";
import { FlotillaError } from "../../../util/error.ts";
import { mountOfVolume } from "../decisions/storage.ts";
import { volumeDirectory, volumeOfUnit } from "../options/volume.ts";
import { machineNamed } from "../state/copies.ts";
import { releasedOwners, type VolumeProblem } from "../state/volumes.ts";
import type { DriverQuestion } from "./driver.ts";
import { deadlineOf } from "./driver.ts";

/**
 * What the cluster tells the unit that attaches a volume to `machine`. FLOTILLA_RELEASED: the owners from which it may take
 * the volume, by id and by address, because a driver may use either. FLOTILLA_COPY: the last known state of this machine's
 * copy of a replicated volume, if it is not whole: the copy itself cannot know what it missed.
 */
export function volumeEnvironment(view: View, name: string, machine: string): string[] {
  const volume = volumeOfUnit(name);
  if (volume === undefined) return [];
  const { machines, moves } = view.state;
  const isMoving = moves.has(name) || view.preparing.has(name);
  const released = releasedOwners(view.state, volume, machine, isMoving);
  const addresses = released.flatMap((owner) => machines.get(owner)?.address ?? []);
  const copies = view.state.copies.get(mountOfVolume(view, volume) ?? "")?.copies ?? [];
  const copy = copies.find(({ name }) => machineNamed(view.state, name) === machine)?.state;
  return [
    `FLOTILLA_RELEASED=${[...released, ...addresses].join(" ")}`,
    ...(copy === undefined || copy === "whole" ? [] : [`FLOTILLA_COPY=${copy}`]),
  ];
}

/** Length to which a driver's message is cut, in characters. */
const WORDS_MAX = 1_000;
/** It comes from a machine, and the owner is passed on to other machines: so it is checked. */
const problemSchema = z.object({
  code: z
    .string()
    .regex(/^[a-z]+(-[a-z]+){1,4}$/)
    .max(40),
  message: z.string(),
  owner: z
    .string()
    .regex(/^[A-Za-z0-9][A-Za-z0-9_.:@/-]{0,254}$/)
    .nullable(),
});

export const problemPath = (volume: string): string => `${volumeDirectory}/.${volume}.problem`;

/** The problem that a failed attach unit has left in a file; undefined: there is none. */
export async function readVolumeProblem(
  link: MachineLink,
  volume: string,
): Promise<VolumeProblem | undefined> {
  const path = problemPath(volume);
  const text = (await link.readFiles([path])).get(path);
  return text ? parseVolumeProblem(volume, text) : undefined;
}

export function parseVolumeProblem(volume: string, text: string): VolumeProblem {
  const [code = "", message = "", owner = ""] = text.split("\n");
  const parsed = problemSchema.safeParse({
    code,
    message: message.slice(0, WORDS_MAX),
    owner: owner || null,
  });
  return (
    parsed.data ?? { code: "driver-nonsense", message: `cannot parse ${problemPath(volume)}`, owner: null }
  );
}

/** What a driver has to know of a volume; undefined: no mount of the cluster has the volume. */
export function questionOf(view: View, volume: string): DriverQuestion | undefined {
  const mount = mountOfVolume(view, volume) ?? "";
  const driver = view.catalog.get(mount)?.volume?.driver;
  return driver && { mount, driver, limitS: driver.limitS };
}

/** Problems that mean that the volume is still in use on the machine. */
const inUse: readonly string[] = ["volume-busy", "volume-held"];

/**
 * Call it before a unit leaves its machine. If the unit could not detach its volume because it is in use there, the unit may not
 * leave: the next machine would take the volume away from its user. The driver then tries once more.
 * @throws FlotillaError `volume-busy`, `volume-held`
 */
export async function expectReleased(
  { context: { view }, machineId, link, observedUnits }: ConnectedMachine,
  unit: string,
): Promise<void> {
  const volume = volumeOfUnit(unit);
  const { active, gate } = observedUnits.of(unit);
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
