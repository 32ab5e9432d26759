import type { Placement } from "../../../core/cluster/state.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import { waitFor } from "../../../core/lease/bound.ts";
import { failoverDelayMs } from "../../../core/schedule/failover-delay.ts";
import type { ReplicaSetRecord } from "../state/replica-sets.ts";
import { hasFormerPrimaryStopped } from "./fence.ts";
import {
  activePlacement,
  type Heard,
  hasLeftHistory,
  othersOf,
  reportOf,
  type SetSituation,
} from "./instances.ts";

/** How long a running instance may stall without any progress, in milliseconds. */
export const UNRESPONSIVE_MS = 12_000;
/** How long a hung primary is left alone if no standby can replace it, in milliseconds. */
const RESTART_HUNG_MS = 30_000;
/** With PrimaryFencing=standbys, how long a machine may be silent, and how long a new leader waits for it, as shares of the TTL. */
const SILENCE_PER_TTL = 1 / 3;
const FIRST_CONTACT_PER_TTL = 1 / 6;

/** Whether the primary, or the instance that is being promoted, must be replaced. The task is the reason. */
export function whyFailOver(now: SetSituation, set: ReplicaSetRecord): Verdict<string> {
  const unit = set.primary ?? "";
  const placement = now.view.state.placements.get(unit);
  // Sealing only one standby would block a primary that may still work, without replacing it.
  const ifReplaceable = (verdict: Verdict<string>) => (areStandbysAvailable(now, set) ? verdict : {});
  if (!placement) {
    const task = `${unit} has left its machine`;
    return hasFormerPrimaryStopped(now, set) ? { task } : ifReplaceable({ task });
  }
  const seen = now.machines.get(placement.machine)?.units?.of(unit);
  if (!seen) return set.isLeased ? {} : ifReplaceable(afterSilence(now, placement));
  // A server that is shutting down still sends its last writes to the standbys.
  if (seen.active === "deactivating") return {};
  if (!activePlacement(now, unit)) return { task: `${unit} has stopped` };
  const heard = now.heard(unit);
  if (!heard) return {};
  const role = heard.report?.role;
  const lostRoles =
    set.phase === "active" ? ["detached", "sealed", "standby", "empty", "foreign"] : ["empty", "foreign"];
  if (role !== undefined && lostRoles.includes(role)) return { task: `${unit} has restarted` };
  if (heard.report && hasLeftHistory(set, heard.report)) return { task: `${unit} was promoted by hand` };
  if (set.seats[unit]?.isJoining) return { task: `${unit} has lost writes` };
  const { task, againMs } = afterStall(now, set, heard);
  if (task === undefined) return againMs === undefined ? {} : { againMs };
  // No standby can catch up with a hung server. The election restarts it, and it is then a candidate itself.
  const isHung = heard.failure === undefined && heard.stall?.cause === "server";
  const verdict = { task: `${unit} ${task}` };
  return isHung && heard.atMs - heard.stall.sinceMs > RESTART_HUNG_MS ? verdict : ifReplaceable(verdict);
}

/** A primary that is only slow is never replaced: its successor would get the same load. */
function afterStall(now: SetSituation, set: ReplicaSetRecord, heard: Heard): Verdict<string> {
  const { stall, failure, report, servedMs } = heard;
  const after = (sinceMs: number, task: string, limitMs = UNRESPONSIVE_MS): Verdict<string> => {
    const againMs = sinceMs + limitMs - now.nowMs;
    return againMs > 0 ? { againMs } : { task };
  };
  if (stall?.cause === "load") return {};
  if (stall?.cause === "server")
    return after(stall.sinceMs, `does not respond: ${failure ?? report?.problem ?? "the server hangs"}`);
  if (report?.role !== "primary" || report.epoch !== set.epoch)
    return after(heard.sinceMs, "does not respond: the server does not accept connections");
  // Unless the standbys were connected and then lost the primary, another primary would fare no better.
  const standbys = othersOf(now, set.primary).map((unit) => now.heard(unit));
  const fork = set.branches.find(({ epoch }) => epoch === set.epoch)?.fork ?? 0;
  // A leader that has not seen the primary serve can only tell by what the standbys have received.
  const wasConnected = (other: Heard | undefined): boolean =>
    servedMs === undefined
      ? other?.report?.epoch === set.epoch && other.report.position > fork
      : (other?.connectedMs ?? -1) >= servedMs;
  const isCutOff =
    standbys.every((other) => other?.report?.role === "standby" && !other.stall) &&
    standbys.some(wasConnected);
  if (!stall || !isCutOff) return {};
  const limitMs = Math.max(UNRESPONSIVE_MS, failoverDelayMs(now.view, set.primary ?? ""));
  const sinceMs = Math.max(stall.sinceMs, ...standbys.map((other) => other?.sinceMs ?? 0));
  return after(sinceMs, "is cut off from its standbys", limitMs);
}

function areStandbysAvailable(now: SetSituation, set: ReplicaSetRecord): boolean {
  const isAvailable = (unit: string) =>
    set.seats[unit]?.isJoining === false &&
    activePlacement(now, unit) !== undefined &&
    !["empty", "foreign", "rebuilding"].includes(reportOf(now, unit)?.role ?? "");
  return othersOf(now, set.primary).every(isAvailable);
}

/** No timeout here is needed for safety: a mistaken failover only interrupts the clients. */
function afterSilence(now: SetSituation, { unit, machine: id }: Placement): Verdict<string> {
  const { state } = now.view;
  const [machine, observed] = [state.machines.get(id), now.machines.get(id)];
  if (!machine || !observed || observed.obeysSinceMs !== undefined || state.maintenance) return {};
  const { ttlMs } = state.lease;
  const sentUntilMs = observed.lease.sentUntilMs();
  // After a planned change of leader, a slow first connection is more likely than a failure.
  const firstContactMs = machine.granted?.termMs ?? ttlMs * FIRST_CONTACT_PER_TTL;
  const silentAtMs =
    sentUntilMs === undefined
      ? observed.keptSinceMs + firstContactMs
      : sentUntilMs - waitFor(ttlMs, now.clockErrors(machine)) + ttlMs * SILENCE_PER_TTL;
  const againMs =
    Math.max(silentAtMs + failoverDelayMs(now.view, unit), observed.toleratedUntilMs) - now.nowMs;
  return againMs > 0 ? { againMs } : { task: `machine ${id} does not respond` };
}
