// Performs what decisions/machine-loss.ts decides about the lease of each machine: it suspects an unreachable machine,
// releases its units once its lease has certainly expired, and grants the holds that extend a lease. fencing.ts
// describes the states of such a machine, and shortens the wait with a fencing device.

import type { Answer } from "../cluster/state.ts";
import type { LeaderContext } from "./context.ts";
import {
  decideHold,
  decideMaintenanceEnd,
  decideTakeover,
  lossesByDevice,
  type TakeoverTask,
} from "./decisions/machine-loss.ts";
import type { Controller } from "./hooks.ts";
import { silenceOf } from "./machines/contact.ts";
import { resultOf } from "./propose.ts";
import { agreeOn, type Concern, createQueue } from "./queue.ts";

/** Suspects unreachable machines, and releases their units once their leases have certainly expired. */
export function takeOverLostMachines(context: LeaderContext): Concern<TakeoverTask> {
  const decide = (id: string) => decideTakeover(context.situation(), id);
  return {
    decide,
    perform: async (id, task) => {
      if (task.do === "suspect") {
        const suspicion = { machine: id, reason: task.reason, ...silenceOf(context, id) };
        return void resultOf(await context.propose({ kind: "suspect", ...suspicion }));
      }

      await context.confirm();

      // The machine may have been up and renewed during the confirmation. From here on no renewal is sent before `lose` is
      // applied: that needs a `machine-up`, which comes after `lose` in the log.
      const { task: still } = decide(id);
      if (still?.do !== "take-over") return;
      for (const answer of await proposeLosses(context, id, still.losses)) resultOf(answer);
    },
  };
}

/** Releases all units of a machine that is known to be off. */
export async function releasePoweredOff(
  context: LeaderContext,
  machine: string,
  device: string,
): Promise<void> {
  for (const answer of await proposeLosses(context, machine, lossesByDevice(context.view, machine, device))) {
    if (!answer.ok) {
      context.log("info", `could not release the machine's units yet: ${answer.message}`, { machine });
    }
  }
}

async function proposeLosses(
  { propose, log }: LeaderContext,
  machine: string,
  losses: ReturnType<typeof lossesByDevice>,
): Promise<readonly Answer[]> {
  const answers: Answer[] = [];
  for (const loss of losses) {
    const answer = await propose(loss);
    if (answer.ok) log("warning", `machine lost; units released: ${loss.held.units.length}`, { machine });
    answers.push(answer);
  }

  return answers;
}

/** Grants each machine its hold, and ends a maintenance on time. */
export function followHolds(context: LeaderContext): Controller {
  const grant = agreeOn(context, (now, id) =>
    decideHold(now, id, context.controllers.get(id)?.link, context.voters()),
  );

  const holds = createQueue(context, grant);
  const expiry = createQueue(context, agreeOn(context, decideMaintenanceEnd));
  return {
    look: (keys, subject) => {
      holds.look(subject === "members" ? context.view.state.machines.keys() : keys);
      expiry.look(["maintenance"]);
    },
    end: () => {
      holds.end();
      expiry.end();
    },
  };
}
