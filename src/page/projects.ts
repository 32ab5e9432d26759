// The web UI's section on Compose projects. It shows each project's services with their state and addresses, and the
// age of its backup.

import type { VNode } from "preact";
import { conditionOfUnit, stateWords } from "../api/client/conditions.ts";
import { isOutdated } from "../api/client/watched-cluster.ts";
import type { UnitView } from "../api/contract/unit.ts";
import { membershipOf, type ProjectUnits, projectsAmong } from "../features/containers/options/compose.ts";
import type { ViewContext } from "./actions.ts";
import { ago, type Children, facts, h, machineLink, section, state, unitLink } from "./pieces.ts";

/** The Compose projects, if there are any. */
export function projectsSection({ live: { cluster }, nowMs }: ViewContext): VNode | null {
  const all = [...cluster.units.values()];
  const projects = projectsAmong(all.filter(({ compose, isTemplate }) => compose && !isTemplate));
  if (projects.length === 0) return null;

  const backedUp = new Set(all.map(({ backupOf }) => backupOf));
  return section(
    "Projects",
    null,
    projects.map((one) => project(one, backedUp.has(`${one.name}.service`), nowMs)),
  );
}

function project({ name, services, units }: ProjectUnits<UnitView>, hasData: boolean, nowMs: number): VNode {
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
      Services: containers.map((unit) => serviceLine(name, unit)),
      Address: endpoints.length > 0 ? endpoints.map(endpointLine) : isKnown && "none",
      Machine: [machine ? machineLink(machine) : "none", target],
      Standby: !hasData
        ? isKnown && "not needed"
        : backup?.copiedTo
          ? machineLink(backup.copiedTo)
          : state("changing", "none yet"),
      "Latest copy": hasData && ageOf(backup, nowMs),
      "Latest backup": archive && ageOf(archive, nowMs),
    }),
  );
}

function serviceLine(project: string, unit: UnitView): VNode {
  const label = unit.name.slice(project.length + 1, -".service".length);
  const words = unit.health?.status === "unhealthy" ? "unhealthy" : stateWords(unit);
  return h(
    "span",
    { class: "line", key: unit.name },
    unitLink(unit.name, label),
    " ",
    state(conditionOfUnit(unit), words),
  );
}

/** The protocol of a published port is unknown, so only routes and the customary ports of web servers are links. */
function urlOf(endpoint: string): string | undefined {
  if (/^https?:\/\//.test(endpoint)) return endpoint.includes("*") ? undefined : endpoint;
  if (/:8?443$/.test(endpoint)) return `https://${endpoint}`;
  return /:(80|80\d\d|3000)$/.test(endpoint) ? `http://${endpoint}` : undefined;
}

function endpointLine(endpoint: string): VNode {
  const href = urlOf(endpoint);
  return h(
    "span",
    { class: "line", key: endpoint },
    href ? h("a", { href, rel: "noreferrer" }, href) : endpoint,
  );
}

function ageOf(backup: UnitView["backup"], nowMs: number): Children {
  const fault = backup?.problem ? "damaged" : backup?.failingSince ? "failing" : backup?.isLate && "overdue";
  return [
    backup?.at ? ago(Date.parse(backup.at), nowMs) : "none yet",
    fault && [" ", state("trouble", fault)],
  ];
}
