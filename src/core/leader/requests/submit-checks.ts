import { FlotillaError } from "../../../util/error.ts";
import { callByAddress } from "../../cluster/machine-names.ts";
import type { Desired, MachineRecord } from "../../cluster/state.ts";
import { hooksOf } from "../../feature.ts";
import { type Growth, refusals, refuseGrowth } from "../../schedule/constraint.ts";
import type { View } from "../../schedule/view.ts";
import { isWanted } from "../../schedule/wanted.ts";
import { wholeText } from "../../unit/attachment.ts";
import { hasLine } from "../../unit/file.ts";
import { refuseUnplaceable } from "../../unit/name.ts";
import type { Unit } from "../../unit/unit.ts";

/** Refuses a unit that the cluster cannot take, at all or in this desired state. */
export function checkUnit(unit: Unit, desired: Desired | undefined, format: number): void {
  if (unit.flotilla.format > format)
    throw new FlotillaError(
      "format-too-low",
      `the unit's [X-Flotilla] options require storage format ${unit.flotilla.format}, but the cluster uses format ${format}`,
      {
        at: unit.name,
        hint: "upgrade every member; flotillactl member list shows the formats that each member supports",
      },
    );
  refuseUnplaceable(unit.name);
  if (unit.isTemplate && desired !== undefined && desired !== "inactive")
    throw new FlotillaError(
      "template-not-startable",
      `${unit.name} is a template: only its instances can be ${desired}`,
      {
        at: unit.name,
        hint: `start an instance, such as ${unit.name.replace("@.", "@1.")}`,
      },
    );
  // Such names and slices belong to the fence: it kills all in its slice, and its own units have these names (lease.md, rule 13).
  if (
    /^flotilla[-.@]/.test(unit.name) ||
    hasLine(wholeText(unit.text, unit.attachments), /^Slice\s*=\s*flotilla([-.].*)?\.slice$/)
  )
    throw new FlotillaError("unit-name-reserved", `${unit.name} uses a reserved unit or slice name`, {
      at: unit.name,
      hint: "names that begin with flotilla- are reserved for fencing; choose another name",
    });
  if (/^(-|system|user|machine)\.slice$/.test(unit.name))
    throw new FlotillaError(
      "unit-name-reserved",
      `${unit.name} is reserved for the machine's own processes`,
      {
        at: unit.name,
        hint: "choose another slice name, such as work.slice",
      },
    );
  if (belongsToMachine.test(unit.name))
    throw new FlotillaError("unit-name-reserved", `${unit.name} is a system unit of the machine`, {
      at: unit.name,
      hint: "the unit would override the machine's own unit; choose another name",
    });
  for (const hooks of hooksOf("requests")) hooks.checkUnit?.(unit);
}

/** Units that a machine needs to run, to be reached, and to serve the cluster. */
const belongsToMachine =
  /^(systemd-.*|flotillad|sshd?|dbus(-broker)?|NetworkManager|networking|polkit|user@.*|(serial-|container-|console-)?getty@.*)(@.*)?\.\w+$/;

/**
 * Refuses units that would tie together units on different machines (lease.md, rule 14), or that depend on each other in a
 * circle. fleet accepted circles, and never placed them.
 */
export function checkGroups(view: View, units: readonly Unit[]): void {
  const { catalog } = view;
  asIf(view, units, () => {
    const checked = new Set<readonly string[]>();
    for (const unit of units) {
      refuseCircle("MachineOf=", unit.name, (name) => catalog.get(name)?.fleet.machineOf ?? []);
      refuseCircle("After=", unit.name, (name) => catalog.get(name)?.flotilla.after ?? []);
      const group = catalog.group(unit.name);
      if (!checked.has(group)) refuseSplit(view, unit.name);
      checked.add(group);
    }
  });
}

/** The result of `look` as if the cluster had these units. */
export function asIf<T>({ catalog }: View, units: readonly Unit[], look: () => T): T {
  const before = units.map((unit) => ({ name: unit.name, unit: catalog.get(unit.name) }));
  try {
    for (const unit of units) catalog.set(unit);
    return look();
  } finally {
    for (const { name, unit } of before) {
      if (unit) catalog.set(unit);
      else catalog.delete(name);
    }
  }
}

function refuseSplit({ catalog, homeOf }: View, name: string): void {
  // Placements that were proposed before this are applied before it, so they count.
  const placed = catalog.group(name).flatMap((unit) => {
    const machine = homeOf(unit);
    return machine === undefined ? [] : [{ unit, machine }];
  });
  if (new Set(placed.map(({ machine }) => machine)).size <= 1) return;
  const where = placed.map(({ unit, machine }) => `${unit} on machine ${machine}`).join(", ");
  throw new FlotillaError(
    "group-split",
    `${name} would group units that run on different machines: ${where}`,
    {
      at: name,
      hint: "first move them to the same machine with flotillactl move UNIT MACHINE",
    },
  );
}

const circles = {
  "MachineOf=": [
    "machine-of-circle",
    "remove MachineOf= from one unit of the cycle; the units still run on the same machine",
  ],
  "After=": [
    "after-circle",
    "remove After= from one unit of the cycle; otherwise the units wait for each other",
  ],
} as const;

function refuseCircle(
  option: keyof typeof circles,
  name: string,
  peersOf: (unit: string) => readonly string[],
): void {
  const [code, hint] = circles[option];
  const paths = [[name]];
  const seen = new Set<string>();
  for (const path of paths)
    for (const peer of peersOf(path.at(-1) ?? "")) {
      if (peer === name)
        throw new FlotillaError(code, `${option} forms a cycle: ${[...path, name].join(" -> ")}`, {
          at: name,
          hint,
        });
      if (!seen.has(peer)) paths.push([...path, peer]);
      seen.add(peer);
    }
}

/**
 * Refuses new contents that reserve more than their unit's machine has left. They start where the unit is: to move it is more
 * than was asked for, and to accept them anyway would break the reservations of other units.
 */
export function refuseOutgrown(view: View, units: readonly Unit[]): void {
  const growths = units.flatMap((unit): (Growth & { machine: MachineRecord })[] => {
    const machine = view.state.machines.get(view.state.placements.get(unit.name)?.machine ?? "");
    const before = view.catalog.get(unit.name)?.flotilla.needs;
    return machine && before ? [{ name: unit.name, machine, before, after: unit.flotilla.needs }] : [];
  });
  for (const machine of new Set(growths.map((growth) => growth.machine))) {
    const here = growths.filter((growth) => growth.machine === machine);
    const lines: string[] = [];
    refuseGrowth(view, here, machine, (option, message) =>
      lines.push(`${callByAddress(machine)}, its current machine: ${option}: ${message}`),
    );
    if (lines.length > 0) throw noRoom(view, units, here[0]?.name ?? "", machine, lines);
  }
}

/** The refusal, with what the other machines say: the way out is to move the unit there first. */
function noRoom(
  view: View,
  units: readonly Unit[],
  name: string,
  home: MachineRecord,
  lines: readonly string[],
): FlotillaError {
  const group = view.catalog.group(name).filter((unit) => isWanted(view, unit));
  const others = [...view.state.machines.values()].filter(({ id }) => id !== home.id);
  const against = asIf(view, units, () =>
    others.map((machine) => ({ machine, found: refusals(view, group, machine) })),
  );
  const free = against.find(({ found }) => found.length === 0)?.machine.address;
  const told = against.flatMap(({ machine: { address }, found }) =>
    found.length === 0
      ? [`${address}: has enough capacity`]
      : found.map(({ constraint, message }) => `${address}: ${constraint}: ${message}`),
  );
  return new FlotillaError(
    "no-room",
    `the new definition of ${name} does not fit on its current machine; nothing was changed\n  ${[...lines, ...told].join("\n  ")}`,
    {
      at: name,
      hint:
        free === undefined
          ? "stop or move other units first, or reserve fewer resources"
          : `move the unit first: flotillactl move ${name} ${free}`,
    },
  );
}
