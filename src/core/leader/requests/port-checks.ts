// The scheduler keeps placed units with the same port apart. It has no say in where a global unit runs, nor in a new
// definition of a placed unit, so these requests are refused if they would cause a collision.

import { FlotillaError } from "../../../util/error.ts";
import { callByAddress } from "../../cluster/machine-names.ts";
import type { Desired, Enrolment } from "../../cluster/state.ts";
import { collisionsOf, type MachineCollision } from "../../schedule/constraint.ts";
import type { View } from "../../schedule/view.ts";
import type { Unit } from "../../unit/unit.ts";
import { asIf } from "./submit-checks.ts";

/** Checks units that get these definitions and, if given, this desired state. @throws FlotillaError `port-taken` */
export function refuseTakenPorts(view: View, units: readonly Unit[], desired: Desired | undefined): void {
  const names = units.filter(({ flotilla }) => flotilla.ports.length > 0).map(({ name }) => name);
  if (names.length === 0 || desired === "inactive") return;
  const before = new Map(names.map((name) => [name, collisionsOf(view, name)]));
  const assumed = { desired: new Map(desired ? units.map(({ name }) => [name, desired]) : []) };
  const changed = units.filter((unit) => unit !== view.catalog.get(unit.name));
  asIf(view, changed, () => {
    for (const [name, known] of before) refuseNew(view, name, known, collisionsOf(view, name, assumed));
  });
}

/** Checks the global units that a machine gets with this metadata. @throws FlotillaError `port-taken` */
export function refuseTakenPortsOn(view: View, machine: Enrolment): void {
  for (const name of view.catalog.globals)
    refuseNew(view, name, collisionsOf(view, name), collisionsOf(view, name, { machines: [machine] }));
}

/** A collision that exists already must not block a release or a new machine. It is reported as a problem. */
function refuseNew(
  { catalog }: View,
  name: string,
  before: readonly MachineCollision[],
  after: readonly MachineCollision[],
): void {
  const found = after.find(({ unit, port }) => !before.some((old) => old.unit === unit && old.port === port));
  if (!found) return;
  const { unit, port, machine } = found;
  const apart = [name, unit].some((one) => catalog.globals.has(one))
    ? "give the units different machines with MachineMetadata="
    : `first run flotillactl move ${name}`;
  throw new FlotillaError(
    "port-taken",
    `${name} needs port ${port}, which ${unit} uses on ${callByAddress(machine)}; nothing was changed`,
    { at: name, hint: `choose another port, unload ${unit}, or ${apart}` },
  );
}
