import type { CommandOf } from "../../cluster/command.ts";
import type { Desired } from "../../cluster/state.ts";
import { withParts, withUsers } from "../../schedule/parts.ts";
import { isPart } from "../../unit/unit.ts";
import type { Leader } from "../leader.ts";
import { isOnDemand } from "./parts.ts";
import { refuseTakenPorts } from "./port-checks.ts";
import { isUp } from "./submit.ts";
import { checkUnit } from "./submit-checks.ts";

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
