// The start of a unit that runs already brings back its dependencies that are down. systemd would also run its finished
// jobs again, such as a migration, and a script that repeats `start` does not expect that.

import { describeError } from "../../util/error.ts";
import type { MachineLink } from "../machine/link.ts";
import { type Catalog, closureOf } from "../schedule/catalog.ts";
import { definitionOf, dependenciesOf } from "../schedule/pulled-in.ts";
import type { ObservedUnits } from "./observed-units.ts";
import { isRunning } from "./plan.ts";

/** The installed dependencies of a running unit that are down: jobs that have not failed, and the others. */
export function idleDependencies(
  catalog: Catalog,
  observed: Pick<ObservedUnits, "of">,
  name: string,
): Record<"finished" | "missing", string[]> {
  const isFinished = (unit: string): boolean =>
    definitionOf(catalog, unit)?.runsOnce === true && observed.of(unit).active !== "failed";

  const idle = closureOf(name, (unit) => dependenciesOf(catalog, unit)).filter(
    (unit) => observed.of(unit).text !== undefined && !isRunning(observed.of(unit)),
  );

  return { finished: idle.filter(isFinished), missing: idle.filter((unit) => !isFinished(unit)) };
}

/** Starts the missing dependencies of a running unit. Resolves with the reason if a required one does not start. */
export async function startDependencies(
  catalog: Catalog,
  link: MachineLink,
  observed: ObservedUnits,
  name: string,
): Promise<string | undefined> {
  const { finished, missing } = idleDependencies(catalog, observed, name);
  const required = closureOf(name, (unit) => [
    ...catalog.requirements(unit),
    ...(definitionOf(catalog, unit)?.requires ?? []),
  ]);

  // After= orders separate requests only if the earlier unit's arrives first.
  const successors = (unit: string): number => closureOf(unit, catalog.successors).length;
  const units = finished.length === 0 ? [name] : missing.toSorted((a, b) => successors(b) - successors(a));

  const start = async (unit: string): Promise<string | undefined> => {
    const result = await link.start(unit).catch(describeError);
    const isHarmless = result === "done" || result === "skipped" || !required.includes(unit);
    const suspects = unit === name ? missing.filter((other) => required.includes(other)) : [unit];

    return isHarmless ? undefined : `${suspects.join(" or ") || "a dependency"} did not start (${result})`;
  };

  // Only a reset lifts a start limit.
  await Promise.all(missing.filter((unit) => observed.of(unit).active === "failed").map(link.resetFailed));

  return (await Promise.all(units.map(start))).find((failure) => failure !== undefined);
}
