import type { MachineRecord } from "../cluster/state.ts";
import { refusals } from "./constraint.ts";
import { rank } from "./ranking.ts";
import type { View } from "./view.ts";
import { isWanted } from "./wanted.ts";

/**
 * Chooses where the exclusive groups of a suspect machine would go. Their files are pushed there early, but without a gate,
 * so that nothing starts before a takeover is proven. Returns the units whose standby machine has changed.
 */
export function updateStandby(view: View, machine: MachineRecord): string[] {
  const placed = [...view.placedOn(machine.id)].filter((unit) => view.state.placements.get(unit)?.exclusive);
  if (machine.status !== "suspect") {
    if (machine.status === "lost") return [];
    return placed.filter((unit) => view.standby.delete(unit));
  }
  const changed: string[] = [];
  for (const name of placed) {
    const group = view.catalog.group(name).filter((unit) => isWanted(view, unit));
    if (group.length === 0 || group.some((unit) => view.standby.has(unit))) continue;
    const heir = heirOf(view, group, machine);
    if (!heir) continue;
    for (const unit of group) view.standby.set(unit, heir.id);
    changed.push(...group);
  }
  return changed;
}

/** The machine that would take the group if its present one were lost. */
export const heirOf = (
  view: View,
  group: readonly string[],
  home: MachineRecord,
): MachineRecord | undefined =>
  rank(view, group).inOrder.find(
    (machine) => machine.id !== home.id && refusals(view, group, machine).length === 0,
  );
