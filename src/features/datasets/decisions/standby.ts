import type { Command, CommandOf } from "../../../core/cluster/command.ts";
import { isObeying } from "../../../core/cluster/machines.ts";
import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { supports } from "../../../core/format.ts";
import type { Situation } from "../../../core/leader/leader.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import { failoverTargetOf } from "../../../core/schedule/schedule.ts";
import type { View } from "../../../core/schedule/view.ts";
import { backupUnitsInGroup } from "./last-backup.ts";
import { maxDataLossMs } from "./protection.ts";

/** How long the only copy may be on a machine that is away, in milliseconds. A large server takes ten minutes to reboot. */
const AWAY_MS_MAX = 900_000;
/** A small MaxDataLoss= must not turn every short absence into a full copy. */
const REBOOT_MS = 60_000;

/**
 * Another machine gets the copies of a unit's data when the present one is gone. A machine that reboots has a good copy when it is
 * back, and a new one may take hours. But the copy grows old meanwhile: no older than BackupMaxAge= and MaxDataLoss= allow.
 */
export function decideCopyPlace(now: Situation, unit: string): Verdict<Command> {
  const task = chooseCopyPlace(now.view, unit);
  const againMs = task ? patienceMs(now, unit) : 0;
  return againMs > 0 ? { againMs } : task ? { task } : {};
}

/** How much longer the present copy is waited for, in milliseconds. */
function patienceMs({ view, nowMs, wallMs, suspectedSinceMs }: Situation, unit: string): number {
  const { newestData, machines, backups } = view.state;
  const host = machines.get(newestData.get(unit)?.copy?.machine ?? "");
  const savedAt = backups.get(unit)?.at ?? null;
  if (!host || !mayReturn(host) || savedAt === null) return 0;
  const { maxAgeMs = AWAY_MS_MAX } = copierOf(view, unit) ?? {};
  const awayMs = nowMs - (suspectedSinceMs(host.id) ?? nowMs);
  const usableMs = Math.min(maxAgeMs, Math.max(REBOOT_MS, maxDataLossMs(view, unit)));
  return Math.min(AWAY_MS_MAX - awayMs, savedAt + usableMs - wallMs);
}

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
  if (newest.stay !== placementNumberOf(placement) || home?.status !== "up" || state.moves.has(unit))
    return undefined;
  const host = state.machines.get(newest.copy?.machine ?? "");
  if (host && mayReturn(host) && host.status !== "lost") return undefined;
  const machine = failoverTargetOf(view, catalog.group(unit), home)?.id;
  return machine === undefined ? undefined : { kind: "copy-place", unit, stay: newest.stay, machine };
}

/** The options of the unit that copies this one's data to another machine. */
export function copierOf({ catalog }: View, unit: string) {
  const savers = backupUnitsInGroup(catalog, unit).map((one) => catalog.get(one)?.flotilla.backup);
  return savers.find((backup) => backup?.of === unit && backup.isForMachine);
}

/** Whether nobody has said that the machine is gone for good: then it has its copies when it is back. */
export const mayReturn = (machine: MachineRecord): boolean =>
  !machine.isRemoving && !machine.isDrained && (isObeying(machine) || machine.suspected?.isDead !== true);
