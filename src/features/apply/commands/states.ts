import type { DesiredState } from "../../../api/contract/unit.ts";
import { parseUnitArgument } from "../../../cli/arguments/unit-args.ts";
import { isGlob, matchesUnit } from "../../../cli/units/selection.ts";
import { type Catalog, closureOf } from "../../../core/schedule/catalog.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { StatedUnits } from "./settings.ts";

/** The desired state that a directory gives to a unit. */
export interface WantedState {
  readonly desired: DesiredState;
  /** It follows from the other units, so a unit that somebody has started may run on. */
  readonly isLeast: boolean;
}

/**
 * The desired states of the units in `catalog`: as flotilla.toml says, or else launched. Templates are submitted, and what another
 * launched unit starts is loaded.
 * @throws FlotillaError `state-ambiguous`, `unit-not-found` for a pattern that matches nothing
 */
export function wantedStates(
  catalog: Catalog,
  names: readonly string[],
  stated: readonly StatedUnits[],
): ReadonlyMap<string, WantedState> {
  const statements = new Map(names.map((name): [string, StatedUnits[]] => [name, []]));
  for (const statement of stated) {
    const { pattern, desired, at } = statement;
    const meant = isGlob(pattern)
      ? names.filter((name) => matchesUnit(pattern, name))
      : [parseUnitArgument(pattern).name].filter((name) => statements.has(name));
    for (const name of meant) statements.get(name)?.push(statement);
    if (meant.length === 0)
      throw new FlotillaError("unit-not-found", `${pattern} matches no unit in the directory`, { at });
    const isTemplate = desired !== "inactive" && meant.every((name) => catalog.get(name)?.isTemplate);
    if (isTemplate)
      throw new FlotillaError(
        "template-not-startable",
        `${pattern} is a template; only its instances can be started`,
        {
          at,
          hint: `list the instances, for example ${meant[0]?.replace("@.", "@{1..3}.")}`,
        },
      );
  }
  const states = new Map<string, WantedState>();
  for (const name of names) {
    const desired = catalog.get(name)?.isTemplate ? "inactive" : statedFor(name, statements.get(name) ?? []);
    states.set(name, { desired: desired ?? "launched", isLeast: false });
  }
  const isOpen = (name: string) => statements.get(name)?.length === 0;
  const isLaunched = (name: string) => states.get(name)?.desired === "launched";
  // A socket and its service may name each other: the socket is the one to start.
  for (const isStartedByOthers of [isTriggered, isPart])
    for (const name of [...names].sort()) {
      if (!isLaunched(name) || !isOpen(name) || !isStartedByOthers(catalog, name)) continue;
      if (closureOf(name, catalog.wanters).some((other) => other !== name && isLaunched(other)))
        states.set(name, { desired: "loaded", isLeast: true });
    }
  return states;
}

/** Whether a timer, a socket, a path or an automount is there to start it. */
const isTriggered = (catalog: Catalog, name: string): boolean =>
  [...catalog.wanters(name)].some((other) => {
    const unit = catalog.get(other);
    return unit?.type !== "service" && unit?.type !== "target" && unit?.triggers.includes(name);
  });

/** Whether it is there only for units that require it: a mount, or a job before a service. Other services are there for themselves. */
const isPart = (catalog: Catalog, name: string): boolean => {
  const unit = catalog.get(name);
  return unit?.type !== "service" || unit.runsOnce;
};

/** A name counts more than a pattern. */
function statedFor(name: string, meant: readonly StatedUnits[]): DesiredState | undefined {
  const exact = meant.filter(({ pattern }) => !isGlob(pattern));
  const [first, ...others] = exact.length > 0 ? exact : meant;
  const other = others.find(({ desired }) => desired !== first?.desired);
  if (first === undefined || other === undefined) return first?.desired;
  throw new FlotillaError(
    "state-ambiguous",
    `conflicting states for ${name}: ${first.pattern} sets ${first.desired}, but ${other.pattern} sets ${other.desired}`,
    {
      at: other.at,
      hint: "add the exact unit name to one of the lists; a name takes precedence over a pattern",
    },
  );
}
