// The cards with which the web UI shows the planned moves that are in progress.

import type { VNode } from "preact";
import type { Move } from "../api/client/moves.ts";
import { spanWords } from "../api/contract/words.ts";
import { projectOf } from "../features/containers/options/compose.ts";
import type { ViewContext } from "./actions.ts";
import { card, h, machineLink, state, unitLink } from "./pieces.ts";

export function moveCard({ live, nowMs }: ViewContext, { unit, to, step, isOutage }: Move): VNode {
  const project = projectOf(unit);
  const sinceMs = live.events.findLast((event) => event.kind === "moving" && event.unit === unit.name)?.at;
  const duration = sinceMs === undefined ? "" : ` for ${spanWords(Math.max(0, nowMs - sinceMs))}`;

  const subject =
    project === undefined ? unitLink(unit.name) : ["Project ", unitLink(`${project}.service`, project)];

  return card(
    { class: isOutage ? "outage" : "", key: `move ${project ?? unit.name}` },
    [subject, " is moving to ", machineLink(to)],
    isOutage ? state("trouble", `down${duration}`) : state("changing", "available"),
    h("p", {}, `Current step: ${step}.`),
  );
}
