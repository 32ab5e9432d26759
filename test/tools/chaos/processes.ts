import { startOf } from "../../e2e/fixtures/scene.ts";
import { LOCAL } from "./local.ts";
import { HOLD, plainUnits, REDIS, type Site } from "./site.ts";

/** Which process each unit has now, and where. */
export type Processes = ReadonlyMap<string, string>;

export async function processesOf(site: Site): Promise<Processes> {
  const units = [REDIS, LOCAL, HOLD, ...plainUnits];
  return new Map(
    await Promise.all(units.map(async (unit) => [unit, await startOf(await site.home(unit), unit)] as const)),
  );
}

/** The units that have another process than before. */
export const interrupted = (before: Processes, after: Processes): string[] =>
  [...before].flatMap(([unit, process]) => (after.get(unit) === process ? [] : [unit]));
