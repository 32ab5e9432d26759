import { dropInPath } from "../lease/drop-in.ts";
import { unitFilePath } from "../lease/paths.ts";
import type { MachineLink } from "../machine/link.ts";
import { isTemplate, type ObservedUnits } from "./observed-units.ts";
import { type Step, UNKNOWN_TEXT } from "./plan.ts";

/** The units whose observed state is not to be trusted, because a step has failed for them. */
interface FailedSteps {
  has(unit: string): boolean;
  /** Records the failure, and throws `error` again. */
  note(unit: string, step: Step, error: unknown): never;
  reread(unit: string): Promise<void>;
}

export function createFailedSteps(link: MachineLink, observed: ObservedUnits): FailedSteps {
  const failed = new Map<string, Step["do"]>();
  return {
    has: (unit) => failed.has(unit),
    note: (unit, step, error) => {
      failed.set(unit, step.do);
      throw error;
    },
    reread: async (unit) => {
      await rereadUnit(link, observed, unit, failed.get(unit));
      failed.delete(unit);
    },
  };
}

/**
 * Reads a unit from the machine again after `failed`, a step that may have had all, part or none of its effect. Gates and start
 * records are not read: a failure to write them ends the connection, and the next connection lists them.
 */
async function rereadUnit(
  link: MachineLink,
  observed: ObservedUnits,
  unit: string,
  failed: Step["do"] | undefined,
): Promise<void> {
  const files = await link.readFiles([unitFilePath(unit), dropInPath(unit)]);
  const text = files.get(unitFilePath(unit));
  const dropIn = files.get(dropInPath(unit));
  // The files do not show whether systemd has reloaded them, so an interrupted push or removal is always repeated.
  const isUnfinished =
    failed === "remove" ||
    (failed === "push" && text !== undefined) ||
    observed.of(unit).text === UNKNOWN_TEXT;
  observed.note(unit, {
    text: isUnfinished ? UNKNOWN_TEXT : text,
    dropIn: dropIn ?? (isUnfinished ? observed.of(unit).dropIn : undefined),
  });
  if (isTemplate(unit)) return;
  const before = observed.of(unit).state;
  const [state] = await link.states([unit]);
  // A signal that came meanwhile is newer. An unchanged state is kept, because it has the result of the last run.
  const hasChanged = state?.active !== before?.active || state?.load !== before?.load;
  if (state && hasChanged && observed.of(unit).state === before) observed.noteState(state);
}
