// Finds out what a step did, from systemd and from the log of the processes. Flotilla is not asked.
import type { Machine } from "../rig/rig.ts";
import type { Result } from "./client.ts";
import type { Outcome } from "./compare.ts";
import type { Copy } from "./copy.ts";

/** systemd's ActiveState of each unit. */
export type States = readonly (readonly [unit: string, state: string])[];

export const POLL_MS = 250;

/** Units that log more in one step are being restarted endlessly. */
export const RESTLESS_EVENTS = 30;

export async function readStates(machine: Machine): Promise<States> {
  const listing = await machine.exec("systemctl", "list-units", "--output=json", "[fs][0-9]*");
  const units: { unit: string; active: string }[] = JSON.parse(listing);
  return units.map(({ unit, active }) => [unit, active]);
}

export const isBusy = ([unit, state]: States[number]): boolean =>
  state === "deactivating" || (state === "activating" && !unit.includes("_slow"));

export function outcomeOf(
  { copy, linesSeen }: { copy: Copy; linesSeen: number },
  result: Result,
  states: States,
): Outcome {
  const log = copy.readLog();

  const revisionOf = (unit: string): string =>
    log.findLast((line) => line.startsWith(`${unit} start`))?.split(" ")[2] ?? "";

  const running = states
    .filter(([unit, state]) => unit.includes(copy.prefix) && state !== "inactive" && state !== "failed")
    .map(([unit]) => unit.replaceAll(copy.prefix, ""));

  return {
    isSuccess: result.isSuccess,
    output: result.output.replaceAll(copy.prefix, ""),
    events: log.slice(linesSeen),
    running: new Map(running.sort().map((unit) => [unit, revisionOf(unit)])),
  };
}
