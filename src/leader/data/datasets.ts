import { FlotillaError } from "../../error.ts";
import type { MachineLink } from "../../machine/link.ts";
import type { LeaderContext } from "../context.ts";
import { type Cleanup, decideCleanup, decideDataset } from "../decisions/dataset.ts";
import { resultOf } from "../orders/answer.ts";
import { agreeOn, createQueue, type Part } from "../queue.ts";

/** Carries out the decisions about datasets. It is notified of units and of machines. */
export function createDatasets(context: LeaderContext): Part {
  const { state, catalog } = context.view;
  const queues = [
    createQueue(context, agreeOn(context, decideDataset)),
    // A deletion can take minutes, and must not delay an alert.
    createQueue<Cleanup>(context, {
      restMs: [5_000, 600_000],
      decide: (unit) => decideCleanup(context.situation(), unit),
      perform: async (unit, { machine, stay, directory }) => {
        await linkTo(context, machine).deleteSuperseded(directory, stay);
        resultOf(await context.propose({ kind: "data-cleaned", unit, machine, stay }));
      },
    }),
  ];
  return {
    look: (changed) => {
      if (state.newestData.size === 0) return;
      const names = [...changed];
      const units = names.some((name) => state.machines.has(name))
        ? [...state.newestData.keys()]
        : [...new Set(names.map(catalog.group))].flat().filter((unit) => state.newestData.has(unit));
      for (const queue of queues) queue.look(units);
    },
    end: () => {
      for (const queue of queues) queue.end();
    },
  };
}

/** @throws FlotillaError `machine-away` */
export function linkTo({ controllers }: Pick<LeaderContext, "controllers">, machine: string): MachineLink {
  const link = controllers.get(machine)?.link;
  if (!link) throw new FlotillaError("machine-away", `machine ${machine} is not connected`);
  return link;
}
