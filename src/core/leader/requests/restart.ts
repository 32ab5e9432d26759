import { FlotillaError } from "../../../util/error.ts";
import type { CommandOf } from "../../cluster/command.ts";
import type { Desired } from "../../cluster/state.ts";
import { closureOf } from "../../schedule/catalog.ts";
import type { View } from "../../schedule/view.ts";

/** These units and the launched ones that systemd stops with them, without units that are not placed. */
export function withUsers({ state, catalog }: View, names: readonly string[]): string[] {
  const isLaunched = (name: string) => state.units.get(name)?.desired === "launched";
  const users = names.flatMap((name) => closureOf(name, catalog.requirers)).filter(isLaunched);
  return [...new Set([...names, ...users])].filter((name) => state.placements.has(name));
}

/**
 * The command to start units again where they are, all or none, with the units that systemd stops along with them. Each gets a new
 * generation. A unit that is only loaded is started.
 * @throws FlotillaError `unit-not-found`, `unit-inactive`
 */
export function restartCommand(view: View, names: readonly string[]): CommandOf<"set-desired"> {
  const records = names.map((name) => ({ name, record: view.state.units.get(name) }));
  const unknown = records.filter(({ record }) => !record).map(({ name }) => name);
  if (unknown.length > 0) throw new FlotillaError("unit-not-found", `no such unit: ${unknown.join(", ")}`);
  const inactive = records.filter(({ record }) => record?.desired === "inactive").map(({ name }) => name);
  if (inactive.length > 0)
    throw new FlotillaError("unit-inactive", `unable to restart ${inactive.join(", ")} in state inactive`, {
      hint: "nothing was restarted; start the inactive units or omit them",
    });
  // Units without a placement, such as global ones, have a generation of their own.
  const unplaced = names.filter((name) => !view.state.placements.has(name));
  return { kind: "set-desired", names, desired: "launched", again: [...withUsers(view, names), ...unplaced] };
}

/**
 * These units, and those that start or stop with them. fleet enabled units, so that systemd started a sidekick with its
 * service: one that is loaded is started, and one that cannot be without the service stops with it.
 */
export function withSidekicks(
  { state, catalog }: View,
  names: readonly string[],
  desired: Desired,
): readonly string[] {
  const isTaken = (sidekick: string, name: string): boolean => {
    const now = state.units.get(sidekick)?.desired;
    if (desired === "launched") return now === "loaded";
    return desired === "loaded" && now === "launched" && catalog.requirements(sidekick).has(name);
  };
  const taken = (name: string) => catalog.sidekicks(name).filter((other) => isTaken(other, name));
  return [...new Set([...names, ...names.flatMap((name) => closureOf(name, taken))])];
}
