// The start of a unit that runs already brings back its dependencies that are down. systemd would also run its finished
// jobs again, such as a migration, and a script that repeats `start` does not expect that. A target is the exception:
// it has no process, so a nightly `start` of it can only be meant to run its jobs.

import { describeError } from "../../util/error.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { MachineLink } from "../machine/link.ts";
import { type Catalog, closureOf } from "../schedule/catalog.ts";
import { definitionOf, dependenciesOf } from "../schedule/pulled-in.ts";
import type { View } from "../schedule/view.ts";
import { assignmentsIn, contextOf, wordsOf } from "../unit/parse-context.ts";
import { isPart, type Unit } from "../unit/unit.ts";
import type { ObservedUnits } from "./observed-units.ts";
import { isRunning } from "./plan.ts";

/**
 * The installed dependencies of a running unit that are down: jobs that have not failed, and the others. `foreign` has the
 * machine's own units, whose state is not observed, if a finished job keeps systemd from being asked to pull them in.
 */
export function idleDependencies(
  catalog: Catalog,
  observed: Pick<ObservedUnits, "of">,
  name: string,
): Record<"finished" | "missing" | "foreign", string[]> {
  const isFinished = (unit: string): boolean =>
    definitionOf(catalog, unit)?.runsOnce === true && observed.of(unit).active !== "failed";

  const all = closureOf(name, (unit) => dependenciesOf(catalog, unit));
  const idle = all.filter((unit) => observed.of(unit).text !== undefined && !isRunning(observed.of(unit)));
  const finished = idle.filter(isFinished);

  const foreign = (finished.length === 0 ? [] : all)
    .flatMap((unit) => definitionOf(catalog, unit) ?? [])
    .flatMap(startedWith)
    .filter((unit) => !isPart(unit) && !definitionOf(catalog, unit) && observed.of(unit).text === undefined);

  return { finished, missing: idle.filter((unit) => !isFinished(unit)), foreign: [...new Set(foreign)] };
}

const isTarget = (catalog: Catalog, name: string): boolean => catalog.get(name)?.type === "target";

/** Whether the start of a running unit has jobs to run. It has none if the same request starts them all, as `along`. */
export function repeatsJobs(catalog: Catalog, name: string, along: readonly string[]): boolean {
  if (!isTarget(catalog, name)) return false;

  const all = closureOf(name, (unit) => dependenciesOf(catalog, unit));
  const jobs = all.filter((unit) => definitionOf(catalog, unit)?.runsOnce);

  // The machine's own units may be jobs too.
  return jobs.length === 0 || jobs.some((job) => !along.includes(job));
}

function keepsJobs(state: ClusterState, target: string): boolean {
  const { requests } = state.units.get(target) ?? {};
  return requests?.["keep-jobs"] === requests?.start;
}

/** Requisite= starts nothing. */
function startedWith(unit: Unit): string[] {
  const ctx = contextOf(unit);
  const assignments = assignmentsIn(ctx, "Unit").filter(({ key }) => key === "Requisite");
  const requisites = wordsOf(ctx, assignments, "keep").map(({ text }) => text);

  return [...unit.wants, ...unit.requires.filter((other) => !requisites.includes(other))];
}

/** Starts the missing dependencies of a running unit. Resolves with the reason if a required one does not start. */
export async function startDependencies(
  { catalog, state }: View,
  link: MachineLink,
  observed: ObservedUnits,
  name: string,
): Promise<string | undefined> {
  const { finished, missing, foreign } = idleDependencies(catalog, observed, name);
  const states = foreign.length === 0 ? [] : await link.states(foreign);
  const down = [...states.filter((one) => !isRunning(one)).map((one) => one.name), ...missing];

  const required = closureOf(name, (unit) => [
    ...catalog.requirements(unit),
    ...(definitionOf(catalog, unit)?.requires ?? []),
  ]);

  // After= orders separate requests only if the earlier unit's arrives first.
  const successors = (unit: string): number => closureOf(unit, catalog.successors).length;
  const ordered = down.toSorted((a, b) => successors(b) - successors(a));
  const runsJobs = isTarget(catalog, name) && !keepsJobs(state, name);
  const units = finished.length === 0 ? [name] : [...ordered, ...(runsJobs ? [name] : [])];

  const start = async (unit: string): Promise<string | undefined> => {
    const result = await link.start(unit).catch(describeError);
    const isHarmless = result === "done" || result === "skipped" || !required.includes(unit);
    const suspects =
      unit === name ? [...missing, ...finished].filter((other) => required.includes(other)) : [unit];

    return isHarmless ? undefined : `${suspects.join(" or ") || "a dependency"} did not start (${result})`;
  };

  // Only a reset lifts a start limit.
  await Promise.all(missing.filter((unit) => observed.of(unit).active === "failed").map(link.resetFailed));

  return (await Promise.all(units.map(start))).find((failure) => failure !== undefined);
}
