// Finds out whether a failed release may have migrated data. The rule is in ../decisions/migrations.ts.

import { isSameDefinition, type UnitRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { describeError } from "../../../util/error.ts";
import { linkTo } from "../../datasets/controller/link.ts";
import { dataOfNewProgram, hasRun, migrationOf } from "../decisions/migrations.ts";
import { findingOn } from "./findings.ts";

/** The job or service that may have migrated data since these units got their new definitions. */
export async function findMigration(
  leader: Leader,
  records: readonly UnitRecord[],
): Promise<string | undefined> {
  const { view } = leader;
  for (const record of records) {
    const job = migrationOf(view, record.name, (one) => hasRun(findingOn(leader, one, view.homeOf(one))));
    if (job !== undefined) return job;
    if (await mayHaveWritten(leader, record)) return record.name;
  }

  return undefined;
}

/** An instance that was released earlier has had the data for longer than this one's release lasts. */
function followsOtherInstance({ view }: Leader, record: UnitRecord): boolean {
  const { template } = parseUnitName(record.name);
  const isEarlier = (other: UnitRecord): boolean =>
    other.desired === "launched" &&
    !other.trial &&
    view.state.placements.has(other.name) &&
    isSameDefinition(other, record);

  return (
    template !== undefined &&
    [...view.state.units.values()].some(
      (other) => parseUnitName(other.name).template === template && isEarlier(other),
    )
  );
}

/** Data that cannot be examined count as changed. */
async function mayHaveWritten(leader: Leader, record: UnitRecord): Promise<boolean> {
  const { view, clock, log } = leader;
  const { name, trial, revision } = record;
  const data = dataOfNewProgram(view, name, trial?.former);
  if (data.size > 0 && followsOtherInstance(leader, record)) return true;

  // The previous program is that of the last accepted revision, so the attempts since then count too.
  const former = view.state.formerRevisions.get(name) ?? [];
  const [first = revision] = former.slice(former.findLastIndex(({ notKept }) => notKept === undefined) + 1);
  const ageMs = () => clock.wall() - (first?.at ?? 0);

  try {
    for (const [owner, paths] of data) {
      // A unit without a machine has its data where it ran last, if it has run.
      const machine = view.homeOf(owner) ?? view.state.stays.get(owner)?.at(-1)?.machine ?? view.homeOf(name);
      if (paths.some((path) => /[$%*~]/.test(path))) return true;
      if (await linkTo(leader, machine ?? "").hasChangedData(name, ageMs, paths)) return true;
    }

    return false;
  } catch (error) {
    log("warning", `cannot tell whether the release has changed data: ${describeError(error)}`, {
      unit: name,
    });
    return true;
  }
}
