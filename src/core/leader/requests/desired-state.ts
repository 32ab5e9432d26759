import { FlotillaError } from "../../../util/error.ts";
import type { CommandOf } from "../../cluster/command.ts";
import type { Desired } from "../../cluster/state.ts";
import { isOnDemand } from "../../cluster/units.ts";
import { closureOf } from "../../schedule/catalog.ts";
import type { View } from "../../schedule/view.ts";
import { destroyCommand, withParts, withUsers } from "../../schedule/wanted.ts";
import { isPart } from "../../unit/unit.ts";
import type { Leader } from "../leader.ts";
import { bytesOf, listBriefly, refuseOversized } from "./large-submissions.ts";
import { refuseParts } from "./parts.ts";
import { refuseTakenPorts } from "./port-checks.ts";
import { isUp } from "./submit.ts";
import { checkUnit } from "./submit-checks.ts";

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

/** An operator's request to destroy units, which may name a part only together with its owner. */
export function checkedDestroyCommand(view: View, given: readonly string[]): CommandOf<"destroy"> {
  refuseParts(view, withParts(view, given));
  const command = destroyCommand(view, given);
  refuseOversized(bytesOf(command), `the removal of ${listBriefly(given)}`, "remove fewer units at a time");
  return command;
}

/** The checked command to give units and their parts a desired state. */
export function desireCommand(
  leader: Leader,
  names: readonly string[],
  desired: Desired,
): CommandOf<"set-desired"> {
  const { view } = leader;
  for (const name of names) {
    const unit = view.catalog.get(name);
    // Parts are made here, and their names are reserved: checkUnit would refuse them.
    if (unit && !isPart(name)) checkUnit(unit, desired, view.state.format);
  }
  const units = names.flatMap((name) => view.catalog.get(name) ?? []);
  refuseTakenPorts(view, units, desired);
  const all = withParts(view, names).filter((name) => !isOnDemand(name));
  const down = desired === "launched" ? all.filter((name) => !isUp(leader, name)) : [];
  return { kind: "set-desired", names: all, desired, again: withUsers(view, down) };
}
