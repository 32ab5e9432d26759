// Warns about reservations that leave the system too little memory. A cluster with a reserve refuses to place them instead.

import type { RequestHooks, UnitWarning } from "../../core/leader/requests/hooks.ts";
import type { View } from "../../core/schedule/view.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { formatSize } from "../../core/unit/values.ts";
import { STANDARD_RESERVE_BYTES } from "./decisions/room.ts";

function warnOfFullMachine(view: View, { name, text, flotilla }: Unit): UnitWarning[] {
  const ownBytes = flotilla.needs.memoryBytes;
  if (ownBytes === 0 || view.state.memoryReserveBytes !== null) {
    return [];
  }

  // A unit without a machine is judged by the emptiest one.
  const home = view.homeOf(name);
  const leftBytes = [...view.state.machines.values()].flatMap(({ id, capacity, isWitness }) => {
    if (!capacity || isWitness || (home ?? id) !== id) {
      return [];
    }

    return capacity.memoryBytes - view.tally.reserved(id).memoryBytes - (home === id ? 0 : ownBytes);
  });

  const mostBytes = Math.max(...leftBytes);
  if (mostBytes < 0 || mostBytes >= STANDARD_RESERVE_BYTES) {
    return [];
  }

  const reserve = formatSize(STANDARD_RESERVE_BYTES);
  const message =
    `Memory= leaves only ${formatSize(mostBytes)} of its machine for the system, which needs about ${reserve}; ` +
    `to keep that free, set memory_reserve = "${reserve}" in cluster.toml, and run bootstrap`;

  const line = text.split("\n").findLastIndex((one) => /^\s*Memory\s*=/.test(one)) + 1;
  return [{ line: Math.max(line, 1), message }];
}

export const hooks: RequestHooks = { warnings: warnOfFullMachine };
