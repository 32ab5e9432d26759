// A rollback restores a program, but not the data that a migration has changed. The previous program may then fail on
// them, or damage them. This file recognizes such a release, which stays as it is until a person chooses.

import { closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import type { UnitStatus } from "../../../core/unit/status.ts";
import { isPart, type Unit } from "../../../core/unit/unit.ts";
import { membershipOf, projectOf } from "../../containers/options/compose.ts";

/** Other oneshot services only provide storage, a network or an image. */
function isJob(unit: Unit | undefined): boolean {
  if (!unit?.isOneshot || isPart(unit.name) || unit.flotilla.restores || unit.flotilla.backup) return false;
  if (projectOf(unit) !== undefined) return membershipOf(unit)?.service !== undefined;
  return !/^\[X-(Volume|Network|Image|Build)\]/m.test(unit.text);
}

/** Instances are released one at a time, so their previous revision serves with the migrated data in any case. */
function isOneOfSeveral({ state }: Pick<View, "state">, name: string): boolean {
  const { template } = parseUnitName(name);
  return [...(template === undefined ? [] : state.units.values())].some(
    (other) =>
      other.name !== name && other.desired === "launched" && parseUnitName(other.name).template === template,
  );
}

/** A job with RemainAfterExit= stays ready. */
export const hasCompleted = (status: UnitStatus | undefined): boolean =>
  status?.state === "completed" || status?.state === "ready";

/** A job that a service waits for, and that has changed and run since the service got its previous revision. */
export function migrationOf(
  view: Pick<View, "state" | "catalog">,
  name: string,
  hasRun: (job: string) => boolean,
): string | undefined {
  const { state, catalog } = view;
  const unit = catalog.get(name);
  const previous = state.formerRevisions.get(name)?.findLast(({ notKept }) => notKept === undefined);
  if (!previous || unit?.type !== "service" || unit.isOneshot || unit.isTemplate || unit.fleet.isGlobal)
    return undefined;
  if (unit.flotilla.rollsBack === true || unit.rollsBackWhenLate) return undefined;

  const awaitedJobs = (one: string): string[] =>
    [...(catalog.get(one)?.flotilla.after ?? []), ...catalog.requirements(one)].filter((other) =>
      isJob(catalog.get(other)),
    );

  // A job that only systemd starts has no revisions.
  const isNewer = (job: string): boolean => {
    const { revision, generation = 0 } = state.units.get(job) ?? {};
    return revision
      ? (revision.at ?? 0) > (previous.at ?? 0)
      : generation >= (state.units.get(name)?.trial?.since ?? Infinity);
  };

  const job = closureOf(name, awaitedJobs).find((one) => one !== name && isNewer(one) && hasRun(one));
  return job === undefined || isOneOfSeveral(view, name) ? undefined : job;
}
