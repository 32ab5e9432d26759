import type { Decision } from "../../cluster/command.ts";
import { currentHold } from "../../cluster/leases.ts";
import { isObeying } from "../../cluster/machines.ts";
import type { ClusterState, MachineRecord } from "../../cluster/state.ts";
import { maintenanceMaxMs } from "../../lease/bound.ts";
import type { Registration } from "../../machine/link.ts";
import type { Verdict } from "../queue.ts";
import type { Situation } from "../situation.ts";

/** The wall clock only decides when a maintenance ends. Safety rests on the holds, which do not use it. */
export const maintenanceLeftMs = ({ view, wallMs }: Situation): number =>
  Math.min(Math.max(0, (view.state.maintenance?.until ?? 0) - wallMs), maintenanceMaxMs);

export function decideMaintenanceEnd(now: Situation): Verdict<Decision> {
  const { maintenance } = now.view.state;
  if (!maintenance) return {};
  const againMs = maintenanceLeftMs(now);
  return againMs > 0 ? { againMs } : { task: { kind: "maintenance-over", until: maintenance.until } };
}

/**
 * Grants a connected machine its hold. The clock reading is older than the proposal, so the hold ends within `termMs` of the
 * moment at which any member applies it (lease.md, rule 21).
 */
export function decideHold(
  now: Situation,
  id: string,
  link: Pick<Registration, "reading" | "inventory"> | undefined,
): Verdict<Decision> {
  const { state } = now.view;
  const [machine, leftMs] = [state.machines.get(id), maintenanceLeftMs(now)];
  if (!state.maintenance || leftMs === 0 || !link || !machine?.isExclusiveCapable || !isObeying(machine))
    return {};
  const { id: maintenance, until } = state.maintenance;
  if (currentHold(state, machine)?.until === until) return {};
  const { bootId } = link.inventory;
  const { machineCs } = link.reading;
  const untilCs = machineCs + Math.floor(leftMs / 10);
  const latestCs = Math.max(untilCs, machine.hold?.bootId === bootId ? machine.hold.latestCs : 0);
  const terms = { maintenance, until, bootId, untilCs, latestCs, termMs: (latestCs - machineCs) * 10 };
  return { task: { kind: "hold", machine: id, terms } };
}

/** What the machine proves about its hold if it accepts a renewal that is sent now. */
export function holdAcknowledgement(state: ClusterState, machine: MachineRecord): Decision | undefined {
  const { id, hold } = machine;
  if (!hold) return undefined;
  const isOver = hold.maintenance !== state.maintenance?.id;
  const isNews = isOver || (currentHold(state, machine) && !hold.isAcknowledged);
  return isNews ? { kind: "hold-acknowledged", machine: id, grant: hold.grant, isOver } : undefined;
}
