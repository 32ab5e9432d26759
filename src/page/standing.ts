import { isRunning, runProblem, statusOn } from "../api/contract/health/units.ts";
import { isUnavailable } from "../api/contract/health/verdict.ts";
import type { MachineView } from "../api/contract/machine.ts";
import type { UnitView } from "../api/contract/unit.ts";

/** How a unit or a machine is, in one word. The order is that of lists: what needs a person comes first. */
export const conditions = ["trouble", "changing", "unknown", "well", "resting"] as const;
export type Condition = (typeof conditions)[number];

export const conditionLabels: Readonly<Record<Condition, string>> = {
  trouble: "Unhealthy",
  changing: "Changing",
  unknown: "Unknown",
  well: "Running",
  resting: "Inactive",
};

export function conditionOfUnit(unit: UnitView): Condition {
  const { observed, pending, movingTo, trial } = unit;
  const found = runProblem(unit);
  if (found) return found.kind === "unit-restarting" ? "changing" : "trouble";
  const states = observed.map((on) => statusOn(unit, on).state);
  if (states.includes("unknown")) return "unknown";
  const isChanging = states.includes("pending") || states.includes("starting");
  if (pending !== null || movingTo !== null || trial || isChanging) return "changing";
  return states.includes("ready") ? "well" : "resting";
}

/** Systemd's word for a unit that is on one machine, and a count for one that is on several. */
export function stateWords(unit: UnitView): string {
  const [first, ...others] = unit.observed;
  if (unit.movingTo) return "moving";
  if (!first) return unit.desired === "launched" && !unit.isTemplate ? "waiting" : unit.desired;
  if (unit.replication && isRunning(first)) return unit.replication.role;
  if (others.length === 0)
    return first.active === "active" || first.active === "inactive" ? first.sub : first.active;
  return `${unit.observed.filter(isRunning).length} of ${unit.observed.length} active`;
}

/** The state of a machine in one word. */
export const machineWord = ({ status, isRebooting }: MachineView): string =>
  isRebooting ? "rebooting" : status;

export function conditionOfMachine(machine: MachineView): Condition {
  if (isUnavailable(machine)) return "trouble";
  const word = machineWord(machine);
  return word === "ready" ? "well" : word === "unknown" ? "unknown" : "changing";
}

export const countConditions = (units: Iterable<UnitView>): ReadonlyMap<Condition, number> => {
  const counts = new Map<Condition, number>();
  for (const unit of units) {
    const standing = conditionOfUnit(unit);
    counts.set(standing, (counts.get(standing) ?? 0) + 1);
  }
  return counts;
};
