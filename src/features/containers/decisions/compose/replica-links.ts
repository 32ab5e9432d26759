// Replicas are on none of their project's networks, but the cluster links them to the services that they would reach there
// (features/firewall/decisions/links.ts). This file records in their unit what the other units do not tell.

import { databasePorts } from "../published-ports.ts";
import type { Project } from "./load.ts";
import { isInternal, joinedBy } from "./networks.ts";
import { exposedPorts } from "./routes.ts";
import type { UnitWriter } from "./unit.ts";
import { forms, type Value } from "./values.ts";

/** `replicated` has the names of the services with replicas. */
export function writeReplicaLinks(
  unit: UnitWriter,
  project: Project,
  service: Value,
  replicated: ReadonlyMap<string, number>,
): void {
  const keys = joinedBy(service);
  if (keys.every((key) => isInternal(project, key))) {
    service.refuse(
      "has replicas, which cannot be kept from outgoing connections; add a network that is not internal, or run it once",
    );
  }

  for (const key of keys.filter((one) => !forms.name[0].test(one))) {
    service.get("networks").get(key).refuse("is not declared under networks");
  }

  const neighbors = [...project.services].filter(([name]) => `${project.name}-${name}` !== unit.stem);
  const joined = neighbors.filter(([, other]) => joinedBy(other).some((key) => keys.includes(key)));

  if (keys.join() !== "default" && neighbors.some(([name]) => !replicated.has(name))) {
    for (const key of keys) unit.add("Unit", "X-ComposeJoins", key);
  }

  for (const [name, other] of joined.filter(([one]) => !replicated.has(one))) {
    for (const port of exposedPorts(other).filter((one) => one < 65_536 && !databasePorts.includes(one))) {
      unit.add("Unit", "X-ComposeExposed", `${name}:${port}`);
    }
  }
}
