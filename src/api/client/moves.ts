// The planned moves that are in progress, and whether a service is down for them.

import { projectOf } from "../../features/containers/options/compose.ts";
import { isHealthy } from "../contract/run-problem.ts";
import type { UnitView } from "../contract/unit.ts";
import { isLaunched } from "../contract/unit-status.ts";

/** The planned move of a project, or of a service outside any project. */
export interface Move extends NonNullable<UnitView["move"]> {
  /** One of the units that move; one that is down, if there is any. */
  readonly unit: UnitView;
  readonly isOutage: boolean;
}

/** Outages come first. */
export function movesIn(units: ReadonlyMap<string, UnitView>): readonly Move[] {
  const hasHealthyReplica = ({ replicaOf }: UnitView): boolean =>
    replicaOf !== undefined &&
    [...units.values()].some((one) => one.replicaOf === replicaOf && isHealthy(one));

  const moves = new Map<string, Move>();
  for (const unit of units.values()) {
    if (!unit.move || unit.type !== "service" || unit.partOf !== undefined || !isLaunched(unit)) continue;

    const subject = projectOf(unit) ?? unit.name;
    const isOutage = unit.movingTo !== null && !isHealthy(unit) && !hasHealthyReplica(unit);
    if (!moves.get(subject)?.isOutage) moves.set(subject, { ...unit.move, unit, isOutage });
  }

  return [...moves.values()].sort((a, b) => Number(b.isOutage) - Number(a.isOutage));
}
