import type { CommandOf } from "../../../core/cluster/command.ts";
import { isObeying } from "../../../core/cluster/machines.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { supports } from "../../../core/format.ts";
import { heirOf } from "../../../core/schedule/schedule.ts";
import type { View } from "../../../core/schedule/view.ts";
import { stayOf } from "../state/newest-data.ts";
import { keepersInGroup } from "./last-backup.ts";

/**
 * Chooses the machine that keeps the copies of a unit's data; undefined: nothing has to change. Earlier copies do not count any
 * more then. So it is done only while the unit runs with its newest data, which can be copied anew.
 */
export function chooseCopyPlace(view: View, unit: string): CommandOf<"copy-place"> | undefined {
  const { state, catalog } = view;
  const newest = state.newestData.get(unit);
  const placement = state.placements.get(unit);
  if (!supports(state, "standby") || !newest?.isMarked || !placement || !copierOf(view, unit))
    return undefined;
  const home = state.machines.get(placement.machine);
  if (newest.stay !== stayOf(placement) || home?.status !== "up" || state.moves.has(unit)) return undefined;
  const host = state.machines.get(newest.copy?.machine ?? "");
  if (host && mayReturn(host) && host.status !== "lost") return undefined;
  const machine = heirOf(view, catalog.group(unit), home)?.id;
  return machine === undefined ? undefined : { kind: "copy-place", unit, stay: newest.stay, machine };
}

/** The options of the unit that copies this one's data to another machine. */
export function copierOf({ catalog }: View, unit: string) {
  const savers = keepersInGroup(catalog, unit).map((one) => catalog.get(one)?.flotilla.backup);
  return savers.find((backup) => backup?.of === unit && backup.isForMachine);
}

/** Whether nobody has said that the machine is gone for good: then it has its copies when it is back. */
export const mayReturn = (machine: MachineRecord): boolean =>
  !machine.isRemoving && !machine.isDrained && (isObeying(machine) || machine.suspected?.isDead !== true);
