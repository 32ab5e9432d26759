// The web UI's section on Compose projects. It shows each project's services with their state and addresses, and the
// age of its backup.

import type { VNode } from "preact";
import { isOutdated } from "../api/client/watched-cluster.ts";
import type { UnitView } from "../api/contract/unit.ts";
import { membershipOf, type ProjectUnits, projectsAmong } from "../features/containers/options/compose.ts";
import type { ViewContext } from "./actions.ts";
import { copyAge } from "./data.ts";
import { assessed } from "./notices.ts";
import {
  facts,
  h,
  line,
  machineLink,
  machineWithState,
  section,
  state,
  stateMark,
  unitLink,
} from "./pieces.ts";

/** The Compose projects, if there are any. */
export function projectsSection(context: ViewContext): VNode | null {
  const all = [...context.live.cluster.units.values()];
  const projects = projectsAmong(all.filter(({ compose, isTemplate }) => compose && !isTemplate));
  if (projects.length === 0) return null;

  const backedUp = new Set(all.map(({ backupOf }) => backupOf));
  return section(
    "Projects",
    null,
    projects.map((one) => project(context, one, backedUp.has(`${one.name}.service`))),
  );
}

function project(
  context: ViewContext,
  { name, services, units }: ProjectUnits<UnitView>,
  hasData: boolean,
): VNode {
  const { machine, move, backup, archive } = units.find((unit) => unit.name === `${name}.service`) ?? {};
  const endpoints = [...new Set(units.flatMap(({ endpoints = [] }) => endpoints))];

  const containers = services.flatMap((service) =>
    units.filter((unit) => membershipOf(unit)?.service === service),
  );

  // Only a leader reports addresses and backup units.
  const isKnown = !units.some(isOutdated);

  const target = move && move.to.id !== machine?.id ? [" → ", machineLink(move.to)] : null;
  return h(
    "div",
    { class: "project", key: name },
    h("h3", {}, unitLink(`${name}.service`, name)),
    facts({
      Services: containers.map((unit) => serviceLine(context, name, unit)),
      Address: endpoints.length > 0 ? endpoints.map(endpointLine) : isKnown && "none",
      Machine: [machine ? machineLink(machine) : "none", target],
      Standby: !hasData
        ? isKnown && "not needed"
        : backup?.copiedTo
          ? machineWithState(context, backup.copiedTo.id)
          : state("changing", "none yet"),
      "Latest copy": hasData && copyAge(context, backup),
      "Latest backup": archive && copyAge(context, archive),
    }),
  );
}

function serviceLine(context: ViewContext, project: string, unit: UnitView): VNode {
  const label = unit.name.slice(project.length + 1, -".service".length);
  return line(unitLink(unit.name, label), " ", stateMark(assessed(context).show(unit)));
}

/** The protocol of a published port is unknown, so only routes and the customary ports of web servers are links. */
function urlOf(endpoint: string): string | undefined {
  if (/^https?:\/\//.test(endpoint)) return endpoint.includes("*") ? undefined : endpoint;
  if (/:8?443$/.test(endpoint)) return `https://${endpoint}`;
  return /:(80|80\d\d|3000)$/.test(endpoint) ? `http://${endpoint}` : undefined;
}

function endpointLine(endpoint: string): VNode {
  const href = urlOf(endpoint);
  return line(href ? h("a", { href, rel: "noreferrer" }, href) : endpoint);
}
