// Ties a project to one machine: reads x-flotilla.machine, and suggests it in place of a constraint of Docker Swarm.

import type { Project } from "./load.ts";
import type { Value } from "./values.ts";

/** The ID of the machine that x-flotilla.machine gives by its name or ID. */
export function requiredMachineOf({ root, files }: Project): string | undefined {
  const value = root.get("x-flotilla").get("machine");
  const given = value.text();
  if (given === undefined || /^[\da-f]{32}$/.test(given)) {
    return given;
  }

  if (!files.machines) {
    return value.refuse(
      "must be an ID from flotillactl list-machines --full, because render cannot look up a name",
    );
  }

  const [machine, other] = files.machines.filter(({ name }) => name === given);
  return machine && !other
    ? machine.id
    : value.refuse("must be the name or the ID of one machine in flotillactl list-machines --full");
}

/** What to write instead of `deploy.placement`, if that names a host. */
export function placementAdvice(placement: Value): string | undefined {
  const constraints = placement.node?.kind === "map" ? placement.node.entries.get("constraints") : undefined;

  // The key is refused, so its form must not cause a second error.
  const texts =
    constraints?.kind === "list" ? constraints.items.map((one) => (one.kind === "text" ? one.text : "")) : [];

  const host = /^ *node\.hostname *== *([\w.-]+) *$/m.exec(texts.join("\n"))?.[1];
  return (
    host &&
    `to run the project on ${host}, remove it, and add x-flotilla: { machine: ${host} } at the top level`
  );
}
