import type { Answer } from "../../cluster/state.ts";
import type { LeaderContext } from "../context.ts";
import { decideHold, decideMaintenanceEnd } from "../decisions/maintenance.ts";
import { decideTakeover, lossesByDevice, type TakeoverTask } from "../decisions/takeover.ts";
import { resultOf } from "../propose.ts";
import { agreeOn, type Concern, createQueue, type Part } from "../queue.ts";

/** Suspects machines that are away, and frees their units once their leases have certainly ended. */
export function takeOverLostMachines(context: LeaderContext): Concern<TakeoverTask> {
  const decide = (id: string) => decideTakeover(context.situation(), id);
  return {
    decide,
    perform: async (id, task) => {
      if (task.do === "suspect")
        return void resultOf(await context.propose({ kind: "suspect", machine: id, reason: task.reason }));
      await context.confirm();
      // The machine may have been up and renewed during the confirmation. From here on no renewal is sent before `lose` is
      // applied: that needs a `machine-up`, which comes after `lose` in the log.
      const { task: still } = decide(id);
      if (still?.do !== "take-over") return;
      for (const answer of await giveUp(context, id, still.losses)) resultOf(answer);
    },
  };
}

/** Frees everything on a machine that is certainly off. */
export async function giveUpSwitchedOff(
  context: LeaderContext,
  machine: string,
  device: string,
): Promise<void> {
  for (const answer of await giveUp(context, machine, lossesByDevice(context.view, machine, device)))
    if (!answer.ok)
      context.log("info", `could not release the machine's units yet: ${answer.message}`, { machine });
}

async function giveUp(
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

/** Grants each machine its hold during a maintenance, and ends the maintenance on time. */
export function followMaintenance(context: LeaderContext): Part {
  const grant = agreeOn(context, (now, id) => decideHold(now, id, context.controllers.get(id)?.link));
  const holds = createQueue(context, grant);
  const expiry = createQueue(context, agreeOn(context, decideMaintenanceEnd));
  return {
    look: (machines) => {
      holds.look(machines);
      expiry.look(["maintenance"]);
    },
    end: () => {
      holds.end();
      expiry.end();
    },
  };
}
