import { sleep, systemClock } from "../../../../src/util/clock.ts";
import type { Fault } from "../fault.ts";

const longPartition: Fault = {
  name: "long-partition",
  victims: ["redis", "hold"],
  isTimed: true,
  // Around the end of the longest delay and its bound.
  strike: async ({ victim, choice }) => {
    victim.partition();
    await sleep(systemClock, choice.between(6_000, 14_000));
  },
};

const maintenanceEnds: Fault = {
  name: "maintenance-ends-unheard",
  victims: ["redis", "local", "hold"],
  isTimed: false,
  strike: async ({ site, victim, choice }) => {
    await site.ctl(["maintenance", "on", "--for=6s"]);
    victim.partition();
    if (choice.isTrue(0.5)) await site.ctl(["maintenance", "off"]);
    await sleep(systemClock, choice.between(6_000, 16_000));
  },
};

/** The other faults seldom outlast a delay, so these count several times. */
export const delayFaults: readonly Fault[] = [
  ...Array<Fault>(6).fill(longPartition),
  ...Array<Fault>(3).fill(maintenanceEnds),
];
