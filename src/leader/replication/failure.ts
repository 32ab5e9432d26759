import type { ReplicaSetRecord } from "../../cluster/replica-sets.ts";
import type { Placement } from "../../cluster/state.ts";
import { waitFor } from "../../lease/bound.ts";
import { failoverDelayMs } from "../../schedule/failover-delay.ts";
import type { Verdict } from "../queue.ts";
import { hasFormerPrimaryStopped } from "./fence.ts";
import { activePlacement, othersOf, reportOf, type SetSituation } from "./instances.ts";

/** How long the hook of a running primary may fail, or its server refuse connections, in milliseconds. */
const UNRESPONSIVE_MS = 10_000;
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
  const isWell = heard.failure === undefined && role === "primary" && heard.report?.epoch === set.epoch;
  if (isWell) return {};
  const againMs = heard.sinceMs + UNRESPONSIVE_MS - now.nowMs;
  const why = heard.failure ?? "the server does not accept connections";
  return againMs > 0 ? { againMs } : ifReplaceable({ task: `${unit} does not respond: ${why}` });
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
