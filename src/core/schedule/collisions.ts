import type { Desired, Enrolment } from "../cluster/state.ts";
import { refuseGlobal } from "./constraint.ts";
import { type Collision, collisionsWith } from "./ports.ts";
import type { View } from "./view.ts";

export interface MachineCollision extends Collision {
  readonly machine: Enrolment;
}

/** Parts of the state that a request is about to change. */
export interface Assumptions {
  readonly desired?: ReadonlyMap<string, Desired>;
  readonly machines?: readonly Enrolment[];
}

/** The units that share a machine and a port with this one. */
export function collisionsOf(view: View, name: string, assumed: Assumptions = {}): MachineCollision[] {
  const { catalog, state } = view;
  if (!catalog.get(name)?.flotilla.ports.length) return [];
  const isOn = (unit: string, machine: Enrolment): boolean => {
    if (!catalog.globals.has(unit)) return view.homeOf(unit) === machine.id;
    const desired = assumed.desired?.get(unit) ?? state.units.get(unit)?.desired ?? "inactive";
    return desired !== "inactive" && refuseGlobal(view, unit, machine) === undefined;
  };
  return (assumed.machines ?? [...state.machines.values()])
    .filter((machine) => isOn(name, machine))
    .flatMap((machine) =>
      collisionsWith(view, name, machine.id, new Set([...view.placedOn(machine.id), ...catalog.globals]))
        .filter(({ unit }) => isOn(unit, machine))
        .map((collision) => ({ ...collision, machine })),
    );
}
