import type { Theme } from "../theme.ts";
import { firstUnits } from "../units.ts";
import { everything } from "./everything.ts";

const names = ["srv-disk.mount", "store.service", "lonely.service"];

/** A cluster that was restored takes its machines from the old one, which goes on meanwhile. */
export const adoption: Theme = {
  ...everything,
  faultsMs: 45_000,
  members: [1, 3],
  machines: [2, 3],
  isRestoring: () => true,
  units: () => firstUnits.filter(({ name }) => names.includes(name)),
  faults: () => [],
  deeds: ({ operators, world }, untilMs) => [
    [1, () => operators.move(names[Math.floor(world.random() * names.length)]!, undefined, untilMs)],
  ],
};
