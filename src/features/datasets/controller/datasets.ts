import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { agreeOn, createQueue, type Part } from "../../../core/leader/queue.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { FlotillaError } from "../../../util/error.ts";
import { type Cleanup, decideCleanup, decideDataset, decideFirstRun } from "../decisions/dataset.ts";
import { decideCopyPlace } from "../decisions/standby.ts";
import { installGrants, rotateKeys } from "./replication-keys.ts";

/** Carries out the decisions about datasets. It is notified of units and of machines. */
export function createDatasets(context: LeaderContext): Part {
  const { state, catalog } = context.view;
  const grants = installGrants(context);
  /** Machines that were given keys. Any change of a unit may revoke these. */
  const standbys = new Set<string>();
  const queues = [
    rotateKeys(context),
    createQueue(context, agreeOn(context, decideDataset)),
    createQueue<string>(context, {
      decide: (unit) => decideFirstRun(context.situation(), unit),
      // decideDataset reports a failed run.
      perform: async (_, by) => void (await linkTo(context, context.view.homeOf(by) ?? "").start(by)),
    }),
    // A deletion can take minutes, and must not delay an alert.
    createQueue<Cleanup>(context, {
      restMs: [5_000, 600_000],
      decide: (unit) => decideCleanup(context.situation(), unit),
      perform: async (unit, { machine, stay, directory, isKept }) => {
        if (!isKept) await linkTo(context, machine).deleteSuperseded(directory, stay);
        resultOf(await context.propose({ kind: "data-cleaned", unit, machine, stay }));
      },
    }),
  ];
  return {
    look: (changed) => {
      const names = [...changed];
      for (const { keys, copy } of state.newestData.values()) if (keys && copy) standbys.add(copy.machine);
      grants.look([...standbys, ...names.filter((name) => state.machines.has(name))]);
      if (state.newestData.size === 0) return;
      const units = names.some((name) => state.machines.has(name))
        ? [...state.newestData.keys()]
        : [...new Set(names.map(catalog.group))].flat().filter((unit) => state.newestData.has(unit));
      for (const queue of queues) queue.look(units);
    },
    end: () => {
      for (const queue of [...queues, grants]) queue.end();
    },
  };
}

/** @throws FlotillaError `machine-away` */
export function linkTo({ controllers }: Pick<LeaderContext, "controllers">, machine: string): MachineLink {
  const link = controllers.get(machine)?.link;
  if (!link) throw new FlotillaError("machine-away", `machine ${machine} is not connected`);
  return link;
}

/** Sees to it that a machine keeps copies of the data of each unit that has them there. It is told of units and of machines. */
export function createCopyPlaces(context: LeaderContext): Part {
  const { state, catalog } = context.view;
  const queue = createQueue(context, agreeOn(context, decideCopyPlace));
  return {
    look: (changed) => {
      const names = [...changed];
      // Any machine may have copies of any unit, or be the one that could.
      const isAny = names.some((name) => state.machines.has(name));
      queue.look(
        isAny ? state.newestData.keys() : names.map((name) => catalog.get(name)?.flotilla.backup?.of ?? name),
      );
    },
    end: queue.end,
  };
}
