import type { Operate } from "../../../../src/core/leader/fencing.ts";
import type { FenceDevice } from "../../../../src/core/lease/fence-device.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import type { Life } from "../clock.ts";
import type { SimulatedMachine } from "../machine/machine.ts";
import type { World } from "./world.ts";

export const simulatedDevice = (machine: string): FenceDevice => ({
  run: { kind: "agent", name: "fence_simulated" },
  settings: { plug: machine },
  secrets: { password: "simulated" },
  delayMs: 0,
});

/**
 * Devices as they are: slow, sometimes dead, and some say that they have switched off what goes on running. The program
 * is a process of its own: what it asked for happens even if its member sleeps or dies.
 */
export function fenceFrom(
  { happen }: Life,
  machines: readonly SimulatedMachine[],
  { clock, random, trace, judge }: World,
): Operate {
  const act = (machine: SimulatedMachine, action: "on" | "off" | "status"): number => {
    if (action === "status") return machine.boot ? 0 : 2;
    if (random() < 0.15) return random() < 0.5 ? 0 : 1;

    if (action === "on") {
      machine.powerOn();
    } else {
      judge.stands(machine.id, false);
      machine.powerOff();
      clock.after(1_000 + random() * 10_000, machine.powerOn);
    }

    return 0;
  };

  return ({ settings }, action, signal) =>
    new Promise((resolve, reject) => {
      const machine = machines.find(({ id }) => id === settings["plug"])!;
      const give = (settle: () => void) => happen(settle);
      const late = (why: string) => () => give(() => reject(new FlotillaError("fence-failed", why)));
      signal.addEventListener("abort", late("given up"));
      clock.after(20_000, late("too late"));
      if (random() < 0.1) return;

      clock.after(random() * (random() < 0.8 ? 300 : 6_000), () => {
        const exitCode = act(machine, action);
        trace(`${machine.id}: its device says ${exitCode} to ${action}`);
        clock.after(random() * 100, () => give(() => resolve({ exitCode, output: "" })));
      });
    });
}
