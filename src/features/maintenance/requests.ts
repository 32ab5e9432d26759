// Serves the requests that begin and cancel a rolling reboot of machines. It refuses one that could not succeed, before
// any machine is touched.

import type { CommandOf } from "../../core/cluster/command.ts";
import type { Leader } from "../../core/leader/leader.ts";
import type { RequestHooks } from "../../core/leader/requests/hooks.ts";
import { proposeInTurn, type RequestContext } from "../../core/leader/requests/requests.ts";
import { FlotillaError } from "../../util/error.ts";
import { lossesOfMove, refuseLosses } from "../datasets/decisions/placement.ts";
import { mayStay } from "./decisions.ts";

/** Reboots the machines one at a time, in this order. Rejects with "not-well" if one of them cannot reboot now. */
export const rebootMachines = (
  { leader }: RequestContext,
  machines: readonly string[],
  mayInterrupt: boolean,
  key: string,
  acceptsDataLoss = false,
  parallel?: number,
): Promise<void> =>
  proposeInTurn(leader, key, () => ({
    ...rebootCommand(leader, machines, mayInterrupt, key, acceptsDataLoss),
    ...(parallel !== undefined && { parallel }),
  }));

/** A reboot that has begun is completed. */
export const cancelReboots = ({ leader }: RequestContext, key: string): Promise<void> =>
  proposeInTurn(leader, key, () => ({ kind: "cancel-reboots" }));

/** Checks for obstacles in advance, so that the operator does not have to wait for the failure. */
function rebootCommand(
  { view, reboots, situation }: Leader,
  ids: readonly string[],
  mayInterrupt: boolean,
  key: string,
  acceptsDataLoss: boolean,
): CommandOf<"reboot"> {
  const { state } = view;
  const machines = ids.map((id) => {
    const machine = state.machines.get(id);
    if (!machine) throw new FlotillaError("machine-not-found", `no such machine: ${id}`);

    // A retry gets the stored answer, regardless of the current state.
    const obstacle = state.answers.has(key) ? undefined : reboots.obstacle(machine);
    if (obstacle === undefined) return { machine: id, bootId: machine.bootId ?? "" };

    throw new FlotillaError("not-well", `cannot reboot a machine now: ${obstacle}`, {
      hint: "see flotillactl cluster status, and repair a unit that is down, or stop it with flotillactl stop; with fewer than three members, reboot a member with systemctl reboot, which stops its units and starts them again",
    });
  });

  if (acceptsDataLoss) return { kind: "reboot", machines, mayInterrupt, acceptsDataLoss };

  if (!mayInterrupt && !state.answers.has(key)) {
    refuseLosses(
      ids.flatMap((id) =>
        lossesOfMove(view, view.placedOn(id)).filter(({ unit }) => !mayStay(situation(), unit, id)),
      ),
      "use --interrupt to keep the service down until its machine is back, or --accept-data-loss to move it",
    );
  }

  return { kind: "reboot", machines, mayInterrupt };
}

export const hooks: RequestHooks = {
  afterSetDrained: ({ drains }, machine) => drains.retry(machine),
};
