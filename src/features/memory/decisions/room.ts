// Estimates whether services fit into the memory of a machine. The estimates rank machines, and let `ready` warn. They never
// refuse a placement, because a service that runs on a crowded machine may be better than one that does not run.

import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { formatSize, parseSize } from "../../../core/unit/values.ts";
import { MIB } from "../../../util/sizes.ts";

/** What `init` reserves for the system and Flotilla. It is also assumed for a machine that has not been measured. */
export const STANDARD_RESERVE_BYTES = 320 * MIB;

/** Needed beyond the system's measured use: the kernel must keep program code cached, and a follower may become the leader. */
const HEADROOM_BYTES = 160 * MIB;

/** Searching a unit's text at each placement would be slow. */
const containerReservations = new WeakMap<Unit, number>();

/** The Podman flag that a Compose file's `reservations.memory` or `mem_reservation` becomes. */
function containerReservationOf(unit: Unit): number {
  let bytes = containerReservations.get(unit);
  if (bytes === undefined) {
    const [, number = "0", suffix = ""] =
      /^[^#;\n\r\u2028\u2029]*--memory-reservation[= ]([\d.]+) ?([kmgt]?)/im.exec(unit.text) ?? [];
    bytes = parseSize(`${number}${suffix.toUpperCase()}`) ?? 0;
    containerReservations.set(unit, bytes);
  }

  return bytes;
}

/** The largest of what a unit declares and what it was last seen to use. */
function demandOf({ catalog, state, memory }: View, name: string): number {
  const unit = catalog.get(name);
  const usedBytes = memory.units.get(name) ?? state.memoryUse.get(name) ?? 0;
  return unit ? Math.max(usedBytes, unit.flotilla.needs.memoryBytes, containerReservationOf(unit)) : 0;
}

const totalDemand = (view: View, units: Iterable<string>): number =>
  [...units].reduce((sum, unit) => sum + demandOf(view, unit), 0);

/** The sizes are in bytes. */
interface Overload {
  readonly services: number;
  readonly system: number;
  readonly total: number;
}

/** How `units` would overload a machine, together with its own units and those that are about to fail over to it. */
function overloadOf(
  view: View,
  units: readonly string[],
  { id, capacity }: MachineRecord,
): Overload | undefined {
  if (!capacity) {
    return undefined;
  }

  const expected = [...view.failoverTargets].flatMap(([unit, target]) => (target === id ? unit : []));
  const services = totalDemand(view, new Set([...view.placedOn(id), ...expected, ...units]));
  const measured = view.memory.systems.get(id);

  const system =
    measured === undefined
      ? (view.state.memoryReserveBytes ?? STANDARD_RESERVE_BYTES)
      : measured + HEADROOM_BYTES;

  return services + system > capacity.memoryBytes
    ? { services, system, total: capacity.memoryBytes }
    : undefined;
}

/** The machines that are short of memory now, or would be with these units. */
export function crowdedMachines(view: View, units: readonly string[]): ReadonlySet<string> {
  const hasDemand = totalDemand(view, units) > 0;

  const isCrowded = (machine: MachineRecord): boolean =>
    machine.memoryShortage !== undefined || (hasDemand && overloadOf(view, units, machine) !== undefined);

  return new Set([...view.state.machines.values()].filter(isCrowded).map(({ id }) => id));
}

/** Explains why a machine has too little memory for these units; undefined if it has enough, or they need none. */
export function whyOverloaded(view: View, units: readonly string[], id: string): string | undefined {
  const machine = view.state.machines.get(id);
  const overload = machine && totalDemand(view, units) > 0 ? overloadOf(view, units, machine) : undefined;
  if (!overload) {
    return undefined;
  }

  const { services, system, total } = overload;
  return `services would need ${formatSize(services)} of memory and the system ${formatSize(system)}, but the machine has ${formatSize(total)}`;
}
