// The cards with which the web UI shows the planned moves that are in progress.

import type { VNode } from "preact";
import { isHealthy } from "../api/contract/run-problem.ts";
import type { UnitView } from "../api/contract/unit.ts";
import { isLaunched } from "../api/contract/unit-status.ts";
import { spanWords } from "../api/contract/words.ts";
import { projectOf } from "../features/containers/options/compose.ts";
import type { ViewContext } from "./actions.ts";
import { h, machineLink, state, unitLink } from "./pieces.ts";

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

export function moveCard({ live, nowMs }: ViewContext, { unit, to, step, isOutage }: Move): VNode {
  const project = projectOf(unit);
  const sinceMs = live.events.findLast((event) => event.kind === "moving" && event.unit === unit.name)?.at;
  const duration = sinceMs === undefined ? "" : ` for ${spanWords(Math.max(0, nowMs - sinceMs))}`;

  const subject =
    project === undefined ? unitLink(unit.name) : ["Project ", unitLink(`${project}.service`, project)];

  return h(
    "section",
    { class: isOutage ? "outage" : "", key: `move ${project ?? unit.name}` },
    h(
      "div",
      { class: "head" },
      h("h2", {}, subject, " is moving to ", machineLink(to)),
      isOutage ? state("trouble", `down${duration}`) : state("changing", "available"),
    ),
    h("p", {}, `Current step: ${step}.`),
  );
}
