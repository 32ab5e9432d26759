import type { UnitView } from "../api/contract/unit.ts";
import { isDerived } from "../features/datasets/options/data.ts";
import { FlotillaError } from "../util/error.ts";

/** `launched` units are enabled. A `primary` is also enabled, and runs without its standbys. */
export type KeptUnit = `${"loaded" | "launched" | "primary"}:${string}`;

/** The units that stay on each machine, by its id. @throws FlotillaError `uninstall-refused` */
export function keptUnits(all: readonly UnitView[]): Record<string, KeptUnit[]> {
  const units = all.filter(({ name, isDestroyed }) => !isDestroyed && !isDerived(name));
  const obstacles = units.flatMap((unit) => obstacleOf(unit) ?? []);
  if (obstacles.length > 0)
    throw new FlotillaError(
      "uninstall-refused",
      `the services cannot be kept: ${[...new Set(obstacles)].join("; ")}`,
      {
        hint: "nothing was changed; wait until they run, or unload them",
      },
    );
  const kept: Record<string, KeptUnit[]> = {};
  for (const { name, desired, replication, runsOnce, observed } of units) {
    if (replication && replication.role !== "primary") continue;
    const mode = replication ? "primary" : desired === "launched" && !runsOnce ? "launched" : "loaded";
    for (const { machine } of observed) (kept[machine.id] ??= []).push(`${mode}:${name}`);
  }
  // A socket may start instances of a template.
  const templates = units
    .filter(({ isTemplate }) => isTemplate)
    .map(({ name }): KeptUnit => `loaded:${name}`);
  return Object.fromEntries(Object.entries(kept).map(([machine, own]) => [machine, [...own, ...templates]]));
}

function obstacleOf(unit: UnitView): string | undefined {
  const { name, replication, text = "" } = unit;
  if (unit.desired !== "launched") return undefined;
  if (replication && !/^PrimaryHook=postgresql$/m.test(text))
    return `${replication.template} cannot run without its PrimaryHook=`;
  if (replication?.noPrimary) return `${replication.template} has no primary`;
  if (unit.movingTo || unit.trial) return `${name} is changing`;
  const isPlaced = unit.isGlobal || unit.observed.some(({ active }) => active !== "unknown");
  return isPlaced ? undefined : `${name} is not on any reachable machine`;
}
