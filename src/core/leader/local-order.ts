// After= and Before= in [Unit] order only the jobs that systemd has at the same time. The leader prepares and starts each
// unit on its own, so a unit whose files arrive first would overtake the one that it comes after. A start therefore waits
// until the starts before it have been sent to systemd, which then does the ordering.

import type { Clock } from "../../util/clock.ts";
import { type Catalog, closureOf } from "../schedule/catalog.ts";
import { isGlobalLoadedOn } from "../schedule/fleet-rules.ts";
import { whyReserved } from "../schedule/hooks.ts";
import { dependenciesOf } from "../schedule/pulled-in.ts";
import type { View } from "../schedule/view.ts";
import { startOn } from "./decisions/status.ts";
import type { MachineController } from "./machines/controller.ts";

/** How often a unit that waits checks whether its predecessor can start at all, in milliseconds. */
const CHECK_MS = 1_000;

/** How long it waits while the predecessor lacks something other than a unit, such as an image. systemd gives a start as long. */
const PATIENCE_MS = 90_000;

export interface LocalOrder {
  /** The unit whose start has to reach the machine's systemd before that of `unit`. */
  queuesAfter(unit: string, machine: string): string | undefined;
  /** Whether the unit has been waiting for such a start for longer than a moment. */
  isDelayed(unit: string, machine: string): boolean;
}

export interface LocalOrderOptions {
  readonly view: View;
  readonly clock: Clock;
  readonly controllers: ReadonlyMap<string, MachineController>;
  /** Whether the placer has yet to decide on a unit without a placement. */
  isUndecided(unit: string): boolean;
  /** Whether `unit` names `awaited` in After= of [X-Flotilla], and only an operator will start that. */
  isStrandedBy(unit: string, awaited: string): boolean;
}

/** The units whose starts bring a job that systemd orders before a job of the start of `unit`. */
function startsBefore(view: View, unit: string): string[] {
  const { catalog, state } = view;

  // Generated units count too. Otherwise each container of a project would wait for all others, as the pullers of its restore unit.
  const pulledIn = new Set(
    closureOf(unit, (one) => [...dependenciesOf(catalog, one), ...catalog.requirements(one)]),
  );
  const direct = catalog.predecessors(unit);

  const indirect = [...pulledIn]
    .flatMap((one) => [...catalog.predecessors(one)])
    .filter((other) => !pulledIn.has(other))
    .flatMap((other) => (state.units.get(other)?.desired === "launched" ? other : pullersOf(catalog, other)))
    .filter((other) => !pulledIn.has(other) && !direct.has(other));

  // If two starts interleave, the order between the units themselves counts.
  const later = new Set(indirect.length > 0 ? closureOf(unit, catalog.successors) : []);
  return [...direct, ...indirect.filter((other) => !later.has(other))];
}

const pullersOf = (catalog: Catalog, unit: string): string[] =>
  closureOf(unit, (one) => [...catalog.wanters(one), ...catalog.namers(one)]);

/** Whether the leader is about to ask the machine's systemd to start the unit. */
function isComing(
  { view, controllers, isUndecided }: LocalOrderOptions,
  unit: string,
  machine: string,
): boolean {
  const { state, catalog } = view;
  const [controller, record] = [controllers.get(machine), state.machines.get(machine)];
  if (!controller?.units || !record || state.rests.has(unit) || controller.unitProblem(unit)) return false;

  const isLaunched = state.units.get(unit)?.desired === "launched";
  if (state.moves.has(unit)) return isLaunched && state.moves.get(unit) === machine;

  const placement = state.placements.get(unit);
  if (!placement && !catalog.globals.has(unit)) return isLaunched && isUndecided(unit);
  if (placement ? placement.machine !== machine : !isGlobalLoadedOn(view, unit, record)) return false;

  // A fence leaves the note of the last start, but not the gate.
  const seen = controller.units.of(unit);
  const isFenced = isLaunched && placement?.exclusive === true && seen.gate === undefined;
  return isFenced || startOn(state, unit, machine, seen) === "due";
}

export function createLocalOrder(options: LocalOrderOptions): LocalOrder {
  const { view, clock, controllers, isStrandedBy } = options;
  const waits = new Map<string, { readonly sinceMs: number; readonly cancel: () => void }>();
  const keyOf = (unit: string, machine: string): string => `${machine} ${unit}`;

  const waitedMs = (unit: string, machine: string): number =>
    clock.now() - (waits.get(keyOf(unit, machine))?.sinceMs ?? clock.now());

  const isDelayed = (unit: string, machine: string): boolean => waitedMs(unit, machine) >= CHECK_MS;

  /** Follows what `first` waits for. Order is no requirement, so `unit` must not stay down with a unit that cannot start. */
  const isHopeless = (first: string, unit: string, machine: string): boolean => {
    const visited = new Set<string>();

    // A unit that is itself queued gives up by these rules, and then starts before `unit`.
    let hasQueued = false;

    for (let [one, host] = [first, machine]; !visited.has(one);) {
      if (one === unit) return true;

      visited.add(one);
      hasQueued ||= waits.has(keyOf(one, host));
      const next = controllers.get(host)?.waitsFor(one);

      const isBlocked = (): boolean =>
        controllers.get(host)?.unitProblem(one) !== undefined ||
        whyReserved(view, one) !== undefined ||
        (next !== undefined && isStrandedBy(one, next)) ||
        (!view.state.units.has(one) && waitedMs(unit, machine) >= PATIENCE_MS);

      if (!hasQueued && isBlocked()) return true;
      if (next === undefined) return false;
      [one, host] = [next, view.state.placements.get(next)?.machine ?? host];
    }

    return !hasQueued;
  };

  const checkLater = (unit: string, machine: string, sinceMs: number): void => {
    const cancel = clock.after(CHECK_MS, () => {
      const controller = controllers.get(machine);
      if (!controller?.waitsFor(unit)) return void waits.delete(keyOf(unit, machine));

      checkLater(unit, machine, sinceMs);
      controller.settle(unit);
    });

    waits.set(keyOf(unit, machine), { sinceMs, cancel });
  };

  const queuesAfter = (unit: string, machine: string): string | undefined => {
    // At first, a predecessor may only seem to wait for this unit, whose files it needed.
    const isChecked = isDelayed(unit, machine);

    // Units tend to start in the order of the list. Waiting for the last one saves a search after each of them.
    const first = startsBefore(view, unit).findLast(
      (other) => isComing(options, other, machine) && !(isChecked && isHopeless(other, unit, machine)),
    );

    const wait = waits.get(keyOf(unit, machine));
    if (first !== undefined && !wait) checkLater(unit, machine, clock.now());
    if (first === undefined && wait) {
      wait.cancel();
      waits.delete(keyOf(unit, machine));
    }

    return first;
  };

  return { queuesAfter, isDelayed };
}
