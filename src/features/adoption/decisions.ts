// Says which units of packages must not start by themselves, and which units can leave the cluster together.

import type { View } from "../../core/schedule/view.ts";
import { isPackaged } from "../../core/unit/packaged.ts";
import { isPart, type Unit } from "../../core/unit/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import { isContainer } from "../containers/options.ts";

/** The package's own service runs on until the cluster has found a machine for its successor. */
export function isAdopted({ state, catalog }: View, name: string): boolean {
  const record = state.units.get(name);
  if (!record || !isPackaged(record)) return false;

  return catalog.globals.has(name)
    ? record.desired !== "inactive"
    : state.placements.has(name) || state.stays.has(name);
}

/** What a unit needs from the cluster while it runs. */
function needOf({ catalog }: View, unit: Unit): string | undefined {
  if (unit.fleet.isGlobal) return "it is a global unit";
  if (unit.flotilla.primary) return "it belongs to a replica set";
  if (isContainer(unit.text)) return "the cluster provides the image and network of its container";
  if (unit.flotilla.artifact) return "the cluster provides its artifact";

  const global = [...catalog.requirements(unit.name)].find((name) => catalog.globals.has(name));
  return global && `it requires the global unit ${global}`;
}

/**
 * The named units, with the sockets, timers, mounts and addresses of their group.
 * @throws FlotillaError `keep-refused`
 */
export function leavingWith(view: View, names: readonly string[]): string[] {
  const { catalog } = view;
  const group = [...new Set(names.flatMap((name) => catalog.group(name)))];
  for (const unit of group.flatMap((name) => catalog.get(name) ?? [])) {
    const need = needOf(view, unit);
    if (need) {
      throw new FlotillaError("keep-refused", `${unit.name} cannot be handed to one machine: ${need}`, {
        hint: "nothing was changed; uninstall --keep-services keeps such units when the whole cluster ends",
      });
    }
  }

  const others = group.filter((name) => name.endsWith(".service") && !isPart(name) && !names.includes(name));
  if (others.length > 0) {
    throw new FlotillaError(
      "keep-refused",
      `${others.join(", ")} must run together with ${names.join(", ")}`,
      {
        hint: "nothing was changed; name all of these units, or remove the dependency",
      },
    );
  }

  return group;
}
