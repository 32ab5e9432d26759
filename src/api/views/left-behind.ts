import { descriptionOf, leftStateOf } from "../../features/datasets/decisions/own-state.ts";
import type { LeftBehind } from "../contract/words.ts";
import { type Leading, machineRefOf } from "../routes/leading.ts";

/** The directories that stay on `machine` when these units move away from it. */
export function directoriesLeft(leading: Leading, units: Iterable<string>, machine: string): LeftBehind[] {
  return [...units].flatMap((unit) =>
    leftStateOf(leading.leader.view.catalog, unit).map((directory) => ({
      unit,
      directory: directory.text,
      ...descriptionOf(directory),
      machine: machineRefOf(leading, machine),
    })),
  );
}

/** The field of an answer, which is absent if nothing is left behind. */
export const leftBehindField = (leftBehind: readonly LeftBehind[]): { leftBehind?: readonly LeftBehind[] } =>
  leftBehind.length > 0 ? { leftBehind } : {};
