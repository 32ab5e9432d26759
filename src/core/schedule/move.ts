// Chooses and checks the target of a planned move, which always takes a unit's whole group. It changes nothing:
// ../leader/planned-moves.ts prepares and commits the move.

import { FlotillaError } from "../../util/error.ts";
import type { PlacementRefs } from "../cluster/command.ts";
import { callByAddress } from "../cluster/machine-names.ts";
import type { MachineRecord } from "../cluster/state.ts";
import { refusals } from "./constraint.ts";
import { firstAnswer, whyReserved } from "./hooks.ts";
import { byMachine, type Refusal } from "./refusal.ts";
import { rank } from "./schedule.ts";
import { createTally, type View } from "./view.ts";
import { isWanted } from "./wanted.ts";

/** A planned move of a whole group. */
export interface Move {
  readonly to: string;
  /** The units that must leave, by machine; empty if all of them are on `to` already. */
  readonly from: readonly PlacementRefs[];
  /** The units that will run on `to` and do not yet. */
  readonly units: readonly string[];
}

/**
 * Plans a move of the group of `name`, to the machine `to` or else to the best machine that has none of its units. Throws
 * "unit-not-found", "unit-not-placed", "unit-global", "machine-not-found", "machine-away", and "move-refused" with the
 * refusals of each machine.
 */
export function planMove(present: View, name: string, to: string | undefined, away: Away): Move {
  checkMovable(present, name);
  const group = present.catalog.group(name);
  const view = withOtherMoves(present, group);
  const current = placementsByMachine(view, group);
  const wanted = group.filter((unit) => isWanted(view, unit));

  const moveTo = (target: string, units = wanted): Move => ({
    to: target,
    from: current.filter(({ machine }) => machine !== target),
    units: units.filter((unit) => view.state.placements.get(unit)?.machine !== target),
  });

  const isHome = ({ id }: MachineRecord) => current.some(({ machine }) => machine === id);
  const given = to === undefined ? undefined : view.state.machines.get(to);
  if (to !== undefined && !given) throw new FlotillaError("machine-not-found", `no such machine: ${to}`);
  if (given && current.every(({ machine }) => machine === to)) return moveTo(given.id);

  for (const { machine } of current) if (machine !== to) checkReached(view, machine, away);
  const [reservation] = group.flatMap((unit) => whyReserved(view, unit) ?? []);
  if (reservation !== undefined) {
    throw new FlotillaError("move-refused", `cannot move ${name}: ${reservation}`);
  }

  const candidates = given ? [given] : rank(view, group).inOrder.filter((machine) => !isHome(machine));
  const all: Refusal[] = [];
  const placed = wanted.filter((unit) => view.state.placements.has(unit));

  // A unit that is not placed yet, and fits nowhere, does not keep the others from moving.
  for (const units of placed.length < wanted.length ? [wanted, placed] : [wanted]) {
    for (const machine of candidates) {
      const move = moveTo(machine.id, units);
      const found = against(view, move.units, machine, away);
      if (found.length === 0) return move;

      if (units === wanted) all.push(...found);
    }
  }

  const nameOf = (id: string | null) => {
    const machine = view.state.machines.get(id ?? "");
    return machine ? callByAddress(machine) : id;
  };

  const lines = all
    .sort(byMachine)
    .map(({ machine, constraint, message }) => `${nameOf(machine)}: ${constraint}: ${message}`);

  const why = lines.length > 0 ? lines.join("\n  ") : "there is no other machine";
  const unit = view.catalog.get(name);
  const hint = unit && firstAnswer((hooks) => hooks.moveHint?.(unit));

  throw new FlotillaError("move-refused", `cannot move ${name}\n  ${why}`, {
    hint: hint ?? "run flotillactl list-machines to see the machines with their metadata",
  });
}

/**
 * A view in which the units of other moves also count on their targets. Moves that overlap would otherwise choose the same
 * machine, and find only after their stop that it cannot take them all.
 */
function withOtherMoves(view: View, group: readonly string[]): View {
  const coming = new Map<string, Set<string>>();
  const tally = createTally();
  for (const [unit, to] of [...view.preparing, ...view.state.moves]) {
    if (group.includes(unit) || view.homeOf(unit) === to || !isWanted(view, unit)) continue;

    coming.set(to, (coming.get(to) ?? new Set(view.placedOn(to))).add(unit));
    tally.set(unit, to, view.catalog.get(unit)?.flotilla.needs);
  }

  return {
    ...view,
    placedOn: (machine) => coming.get(machine) ?? view.placedOn(machine),
    tally: {
      instances: (template, machine) =>
        view.tally.instances(template, machine) + tally.instances(template, machine),
      reserved: (machine) => {
        const [here, more] = [view.tally.reserved(machine), tally.reserved(machine)];
        return { memoryBytes: here.memoryBytes + more.memoryBytes, cpuMilli: here.cpuMilli + more.cpuMilli };
      },
    },
  };
}

/** Returns why the leader cannot reach a machine now, or undefined if it can. */
type Away = (machine: MachineRecord) => string | undefined;

function against(view: View, units: readonly string[], machine: MachineRecord, away: Away): Refusal[] {
  const found = refusals(view, units, machine);
  const reason = away(machine);
  if (found.length > 0 || reason === undefined) return found;

  return [{ machine: machine.id, constraint: "status", message: reason }];
}

function checkMovable({ catalog, state }: View, name: string): void {
  const refuse = (code: string, message: string, hint: string) =>
    new FlotillaError(code, message, { at: name, hint });

  if (!state.units.has(name)) {
    throw refuse(
      "unit-not-found",
      `unit ${name} does not exist`,
      "list the units with flotillactl list-unit-files",
    );
  }

  if (catalog.globals.has(name)) {
    throw refuse(
      "unit-global",
      `${name} is a global unit and cannot be moved`,
      "move the units that use it, or select its machines with MachineMetadata=",
    );
  }

  if (!state.placements.has(name)) {
    throw refuse(
      "unit-not-placed",
      `${name} is not placed on any machine`,
      "place it with flotillactl start or flotillactl load",
    );
  }
}

/** The group's placements, by machine. */
export function placementsByMachine({ state }: View, group: readonly string[]): readonly PlacementRefs[] {
  const byMachine = new Map<string, PlacementRefs>();
  for (const unit of group) {
    const placement = state.placements.get(unit);
    if (!placement) continue;

    const { machine, bootId, generation } = placement;
    const units = [...(byMachine.get(machine)?.units ?? []), { unit, generation }];
    byMachine.set(machine, { machine, bootId, units });
  }

  return [...byMachine.values()];
}

/** Units that cannot be stopped cannot be moved. They fail over once that is proven to be safe. */
function checkReached({ state }: View, home: string, away: Away): void {
  const machine = state.machines.get(home);
  const reason = machine ? away(machine) : "the machine no longer exists";
  if (reason === undefined) return;

  const where = machine ? callByAddress(machine) : home;
  throw new FlotillaError("machine-away", `cannot stop units on ${where} now: ${reason}`, {
    hint: "the machine's units fail over automatically as soon as that is safe",
  });
}
