import type { View } from "../../../core/schedule/view.ts";

/** A mount whose data are on one machine, and that machine. */
interface LocalData {
  readonly mount: string;
  readonly machine: string;
}

/** The local data of these units' groups that are on a machine already. */
export function localData({ state, catalog }: View, units: readonly string[]): LocalData[] {
  // The units of one group share one list.
  const groups = new Set(units.map((unit) => catalog.group(unit)));
  return [...groups].flat().flatMap((mount) => {
    const machine = catalog.get(mount)?.volume?.access === "local" ? state.homes.get(mount) : undefined;
    return machine === undefined ? [] : [{ mount, machine }];
  });
}
