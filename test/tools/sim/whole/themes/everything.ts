import { faultsOf } from "../faults.ts";
import { deedsOf } from "../meddling.ts";
import { drawLease } from "../terms.ts";
import type { Theme } from "../theme.ts";
import { fillersFor, firstUnits } from "../units.ts";

/** One run in thirty has a large cluster. */
const sizes = Array.from({ length: 30 * 46 }, (_, n) => (n < 46 ? 5 + n : 2 + (n % 3)));

/** All that can happen. */
export const everything: Theme = {
  faultsMs: 60_000,
  members: [1, 1, 2, 3, 3, 3, 4, 5],
  machines: sizes,
  isRestoring: (seed) => seed % 10 === 7,
  isAtBounds: (seed) => seed % 8 === 5,
  hasDevices: (seed) => seed % 3 === 0,
  sleepiness: [0, 0.003, 0.02, 0.02],
  lease: drawLease,
  units: (machines) => [...firstUnits, ...fillersFor(machines)],
  faults: faultsOf,
  deeds: deedsOf,
};
