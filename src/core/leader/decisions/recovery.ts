import type { Decision, RequestCommand } from "../../cluster/command.ts";
import type { Placement } from "../../cluster/state.ts";
import type { View } from "../../schedule/view.ts";
import { withUsers } from "../../schedule/wanted.ts";
import type { Verdict } from "../queue.ts";

type RecoveryTask =
  | { readonly do: "agree"; readonly command: Decision | RequestCommand }
  /** Without `to` the scheduler chooses the machine. */
  | { readonly do: "move"; readonly to?: string; readonly reason: string };

/** The action for a failed or unhealthy unit. `note` describes it to the user. */
export interface Recovery extends Verdict<RecoveryTask> {
  readonly note?: string | undefined;
}

/** A new start of a unit where it is, and of the units that systemd stops with it. */
export function restartOf(view: View, { unit, machine, bootId }: Placement, reason: string): Decision {
  const units = withUsers(view, [unit]).flatMap((name) => {
    const placement = view.state.placements.get(name);
    return placement?.machine === machine ? [{ unit: name, generation: placement.generation }] : [];
  });

  const placed = { machine, bootId, units };
  return { kind: "renew-generation", held: placed, reason };
}
