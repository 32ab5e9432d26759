import type { LeftBehind } from "../../api/contract/words.ts";
import { callMachine } from "./machine-name.ts";
import { tell } from "./terminal.ts";

/** Warns of the directories that planned moves do not take along. A member of an older version names none. */
export function tellLeftBehind(leftBehind: readonly LeftBehind[] = []): void {
  for (const { unit, directory, description = directory, machine } of leftBehind)
    tell(`Warning: when ${unit} moves, ${description} is left behind on ${callMachine(machine)}`);
}
