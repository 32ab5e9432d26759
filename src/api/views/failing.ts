import type { ReadyAnswer } from "../../features/readiness/routes/ready-contract.ts";
import type { Problem, ProblemKind } from "../contract/health/problem.ts";
import { type Leading, machineRefOf } from "../routes/leading.ts";

const failures: readonly ProblemKind[] = [
  "unit-failed",
  "unit-unhealthy",
  "unit-restarting",
  "unit-stopped",
  "backup-failed",
];

/** Launched groups that do not run where they are. Another machine might take them, and they would fail there as well. */
export function failingGroups(leading: Leading, problems: readonly Problem[]): ReadyAnswer["failing"] {
  const { state, catalog } = leading.leader.view;
  const byGroup = new Map<readonly string[], ReadyAnswer["failing"][number]>();
  for (const { kind, unit = "", machine, detail } of problems) {
    if (!failures.includes(kind) || !machine || state.units.get(unit)?.desired !== "launched") continue;
    const group = catalog.group(unit);
    // A unit that failed only because of its dependency explains the least.
    if (byGroup.get(group)?.problem.includes('"dependency"') === false) continue;
    const rest = state.rests.get(unit);
    const reason = rest?.kind === "given-up" ? rest.reason : detail;
    byGroup.set(group, {
      units: group.filter((one) => state.placements.has(one) || catalog.globals.has(one)),
      unit,
      machine: machineRefOf(leading, machine.id),
      problem: reason || (kind === "unit-stopped" ? "the unit is not running" : "the unit failed"),
    });
  }
  return [...byGroup.values()];
}
