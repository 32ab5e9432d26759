import type { Leader } from "../../core/leader/leader.ts";
import { attachUnitName } from "../../features/volumes/options/volume.ts";
import type { VolumeView } from "../../features/volumes/routes/contract.ts";
import { viewVolume } from "../../features/volumes/routes/view.ts";
import type { Clock } from "../../util/clock.ts";
import type { MachineView } from "../contract/machine.ts";
import type { UnitView } from "../contract/unit.ts";
import type { Leading } from "../routes/leading.ts";
import { machineViewer } from "../routes/machine.ts";
import { seeUnit } from "../views/unit-cache.ts";

/** Time slice before yielding to the event loop, in milliseconds: leases go first. */
const TURN_MS = 10;
/**
 * How long a new leader waits for a machine before its units count as unknown, in milliseconds. Until then viewers keep what the
 * leader before said: otherwise each change of leaders would change every unit twice.
 */
const CONNECTING_MS = 1_500;

/** What a leader sees of some units and machines. */
export interface Observation {
  readonly units: UnitView[];
  readonly machines: MachineView[];
  readonly volumes: VolumeView[];
  readonly gone: { readonly units: string[]; readonly machines: string[]; readonly volumes: string[] };
  /** What changes with the clock, such as a remaining time: it has to be looked at again soon. */
  readonly again: Set<string>;
  /** Whether something waits for machines that are still connecting. Its names are in `again`. */
  isEarly: boolean;
}

/** Names of changes are those of units, and `machine ID`: see Watchers. */
export const nameOfMachine = (id: string): string => `machine ${id}`;
const machineIn = (name: string): string | undefined => /^machine (.+)$/.exec(name)?.[1];

/** Looks at what has changed, and at the machines and volumes that depend on it. */
export function createLook(leading: Pick<Leading, "leader" | "consensus">, clock: Pick<Clock, "now">) {
  const { leader } = leading;
  const { state, catalog } = leader.view;
  const homes = new Map<string, string | undefined>();
  const mountOf = new Map<string, string>();
  const lookAtVolume = (name: string, sight: Observation): void => {
    const mount = state.units.has(name) ? catalog.get(name) : undefined;
    if (!mount) sight.gone.volumes.push(name);
    if (!mount?.volume || mount.isTemplate) return;
    if (mount.volume.driver) mountOf.set(attachUnitName(mount.volume.driver.volume), name);
    const view = viewVolume(leader, mount);
    sight.volumes.push(view);
    if (view.copies?.each.some(({ left }) => left !== null)) sight.again.add(name);
  };
  const lookAtUnit = (name: string, sight: Observation): void => {
    const view = seeUnit(leader, name);
    if (view) sight.units.push(view);
    else sight.gone.units.push(name);
    if (view?.pending || view?.movingTo) sight.again.add(name);
    lookAtVolume(name, sight);
    const mount = mountOf.get(name);
    if (mount !== undefined) lookAtVolume(mount, sight);
  };
  const lookAtMachine = (
    id: string,
    view: (id: string) => MachineView | undefined,
    sight: Observation,
  ): void => {
    const machine = view(id);
    if (!machine) return void sight.gone.machines.push(id);
    sight.machines.push(machine);
    if (machine.takeoverInMs !== null || machine.drain || machine.isRebooting)
      sight.again.add(nameOfMachine(id));
  };

  return async (names: Iterable<string>): Promise<Observation> => {
    const gone = { units: [], machines: [], volumes: [] };
    const sight: Observation = {
      units: [],
      machines: [],
      volumes: [],
      gone,
      again: new Set(),
      isEarly: false,
    };
    const early = connectingMachines(leader, clock.now());
    const isEarly = (name: string): boolean =>
      early.size > 0 &&
      (catalog.globals.has(name) || early.has(state.placements.get(name)?.machine ?? machineIn(name) ?? ""));
    const machines = new Set<string>();
    let beganMs = clock.now();
    for (const name of names) {
      if (clock.now() - beganMs > TURN_MS) {
        await new Promise(setImmediate);
        beganMs = clock.now();
      }
      if (isEarly(name)) {
        sight.again.add(name);
        sight.isEarly = true;
        continue;
      }
      const home = machineIn(name) ?? state.placements.get(name)?.machine;
      for (const id of [home, homes.get(name)]) if (id !== undefined) machines.add(id);
      if (machineIn(name) !== undefined) continue;
      homes.set(name, home);
      lookAtUnit(name, sight);
    }
    const viewMachine = machineViewer(leading);
    for (const id of machines) {
      const machine = state.machines.get(id);
      if (!early.has(id)) lookAtMachine(id, () => machine && viewMachine(machine), sight);
    }
    return sight;
  };
}

const connectingMachines = ({ controllers }: Leader, nowMs: number): ReadonlySet<string> =>
  new Set(
    [...controllers.values()]
      .filter(({ phase, keptSinceMs }) => phase === "connecting" && nowMs - keptSinceMs < CONNECTING_MS)
      .map(({ machine }) => machine),
  );
