import { sleep, systemClock } from "../../../../src/util/clock.ts";
import type { Machine } from "../../rig/rig.ts";
import type { Choice, Fault } from "../fault.ts";

/** From much shorter than the TTL to longer than any takeover. */
const lasting = async (choice: Choice) =>
  sleep(systemClock, choice.among([choice.between(300, 3_000), choice.between(3_000, 9_000)]));

const cutting = (name: string, cut: (machine: Machine) => void): Fault => ({
  name,
  victims: ["redis", "local", "hold", "leader", "any"],
  isTimed: true,
  strike: async ({ victim, choice }) => {
    cut(victim);
    await lasting(choice);
  },
});

export const networkFaults: readonly Fault[] = [
  cutting("partition", (machine) => machine.partition()),
  cutting("deaf", (machine) => machine.deafen()),
  cutting("mute", (machine) => machine.mute()),
  cutting("unplug", (machine) => machine.unplug()),
  {
    name: "flapping",
    victims: ["redis", "hold", "leader"],
    isTimed: false,
    strike: async ({ victim, choice }) => {
      for (const end = systemClock.now() + 8_000; systemClock.now() < end;) {
        victim.partition();
        await sleep(systemClock, choice.between(100, 1_500));
        victim.heal();
        await sleep(systemClock, choice.between(100, 1_500));
      }
    },
  },
  {
    name: "islands",
    victims: ["redis", "leader"],
    isTimed: false,
    // Nobody reaches anybody: no majority anywhere.
    strike: async ({ victim, others, choice }) => {
      for (const machine of [victim, ...others]) machine.unplug();
      await lasting(choice);
    },
  },
];
