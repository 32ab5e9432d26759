import type { Command } from "../../../core/cluster/command.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import type { Situation } from "../../../core/leader/situation.ts";
import { chooseCopyPlace, copierOf, mayReturn } from "./copy-place.ts";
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
