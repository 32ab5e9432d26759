// A machine can take a group of units only if no rule forbids it. `refusals` lists every rule that the group would
// break there, in words for the user. The larger sets of rules are in fleet-rules.ts, capacity.ts and collisions.ts,
// and features add theirs through hooks.ts. schedule.ts chooses among the machines that remain.

import { isEmptied, placementUsing, unfencedElsewhere } from "../cluster/placements.ts";
import type { MachineRecord } from "../cluster/state.ts";
import { hooksOf } from "../feature.ts";
import type { Unit } from "../unit/unit.ts";
import { refuseByCapacity } from "./capacity.ts";
import { takenClaims } from "./collisions.ts";
import { isExclusive, resourcesOf } from "./exclusive.ts";
import { isGlobalLoadedOn, refuseByFleet, refuseByGlobals, replacerOf } from "./fleet-rules.ts";
import { type Refusal, type Refuse, witnessRefusal } from "./refusal.ts";
import { mayReturnTo } from "./removal.ts";
import type { View } from "./view.ts";
import { spawnedBy } from "./wanted.ts";

/** All reasons that keep `group` off `machine`; empty if it may run there. */
export function refusals(view: View, group: readonly string[], machine: MachineRecord): Refusal[] {
  if (machine.isWitness) return [witnessRefusal(machine)];

  const features = hooksOf("decisions");
  const found: Refusal[] = [];

  const refuse = (constraint: string, message: string) =>
    found.push({ machine: machine.id, constraint, message });

  if (machine.isRemoving) {
    refuse("status", "the machine is being removed");
  } else if (machine.status !== "up") {
    // The recorded reason is that of the first failure, which may have been repaired since.
    refuse(
      "status",
      `the machine is ${machine.status}${machine.status === "draining" ? " (shutting down)" : ""}`,
    );
  }

  const isReturning = () =>
    group.every((name) => view.state.moves.get(name) === machine.id) || mayReturnTo(view, group, machine.id);

  if (isEmptied(view.state, machine) && !isReturning()) {
    refuse("drain", machine.isDrained ? "the machine is drained" : "the machine is about to reboot");
  }

  const wholeGroup = view.catalog.group(group[0] ?? "");
  const replacer = replacerOf(view, wholeGroup, machine.id);
  if (replacer) refuse("Replaces=", `${replacer} replaces ${group.join(", ")} on this machine`);

  const isLoaded = (global: string) => isGlobalLoadedOn(view, global, machine);
  for (const name of group) {
    const unit = view.catalog.get(name);
    if (!unit) continue;

    refuseExclusive(view, unit, machine, refuse);
    for (const hooks of features) hooks.checkAssignment?.(view, name, machine.id, refuse);

    for (const { option, claim, unit: holder } of takenClaims(view, name, machine.id, isLoaded)) {
      refuse(option, `${name} needs ${claim}, which ${holder} uses`);
    }

    for (const hooks of features) hooks.checkUnit?.(view, name, machine.id, refuse);
    refuseByFleet(view, unit, machine, group, refuse);
    refuseByGlobals(view, unit, machine, refuse);

    const resources = resourcesOf(view.catalog, name);
    const isForeign = (unit: string, on: string) => on !== machine.id || !wholeGroup.includes(unit);
    const rival = placementUsing(view.state, name, resources, (other) =>
      isForeign(other.unit, other.machine),
    );

    if (rival) refuse("What=", `${name} mounts a device that ${rival.unit} holds`);
  }

  for (const hooks of features) hooks.checkGroup?.(view, group, machine.id, refuse);
  refuseByCapacity(view, group, machine, refuse);
  return found;
}

/** The constraints of exclusive units. Exclusivity is tested last, because that searches the unit's whole group. */
function refuseExclusive(view: View, unit: Unit, machine: MachineRecord, refuse: Refuse): void {
  const { name } = unit;
  const unfenceable = whyUnfenceable(view, unit);
  const unfencedOn = unfencedElsewhere(view.state, name, machine.id);
  if (machine.isExclusiveCapable && !unfenceable && !unfencedOn) return;
  if (!isExclusive(view.catalog, name)) return;

  if (!machine.isExclusiveCapable) {
    refuse(
      "Exclusive=",
      `${name} is exclusive, but the machine lacks bash, flock or cgroup.kill, which fencing requires`,
    );
  }

  if (unfenceable) refuse("Exclusive=", `${name} is exclusive, but ${unfenceable}`);
  if (unfencedOn) {
    refuse(
      "takeover",
      `${name} may still be running on machine ${unfencedOn}, where it started before it became exclusive`,
    );
  }
}

/** Why the unit cannot be fenced, if so. */
function whyUnfenceable(view: View, { type, name }: Unit): string | undefined {
  if (type === "swap") {
    return "swap space cannot be fenced: set Exclusive=no in [X-Flotilla], or remove its dependency on an exclusive unit";
  }

  const template = spawnedBy(view, name);
  if (template === undefined) return undefined;
  return `the per-connection instances of ${template} cannot be fenced: set Accept=no`;
}
