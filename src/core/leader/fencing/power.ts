import { describeError, FlotillaError } from "../../../util/error.ts";
import { describeDevice, type FenceAction, type FenceDevice, powerOf } from "../../lease/fence-device.ts";

/** How a device's program ended, and its output without secrets. */
export interface Outcome {
  readonly exitCode: number;
  readonly said: string;
}

/** Runs a device's program; rejects if the program does not end by itself. */
export type Operate = (device: FenceDevice, action: FenceAction, signal: AbortSignal) => Promise<Outcome>;

/** Controls one device. Both functions reject with "fence-failed" if the device does not do what it should. */
interface Power {
  turn(to: "on" | "off"): Promise<void>;
  /** Rejects unless the device reports this state. */
  expect(state: "on" | "off"): Promise<void>;
}

export function powerOver(device: FenceDevice, operate: Operate, signal: AbortSignal): Power {
  const fail = (message: string): never => {
    throw new FlotillaError("fence-failed", message, { at: describeDevice(device) });
  };
  return {
    turn: async (to) => {
      const { exitCode, said } = await operate(device, to, signal);
      if (exitCode !== 0) fail(`action ${to} exited with status ${exitCode}: ${said}`);
    },
    expect: async (wanted) => {
      const { exitCode, said } = await operate(device, "status", signal);
      const state = powerOf(exitCode);
      if (state !== wanted)
        fail(`power state is ${state} (exit status ${exitCode}), expected ${wanted}: ${said}`);
    },
  };
}

/** The result of a test of a fencing device. */
export interface FenceTest {
  /** The steps of the test and their results, in order. */
  readonly steps: readonly string[];
  /** Why the device is not reliable; null: it is. */
  readonly problem: string | null;
}

/**
 * Asks a device whether its machine is on. With `findSignOfLife`, which says who still hears the machine, the machine is really
 * switched off, and on again.
 */
export async function tryDevice(
  power: Power,
  findSignOfLife?: () => Promise<string | undefined>,
): Promise<FenceTest> {
  const steps: string[] = [];
  const expect = async (state: "on" | "off"): Promise<void> => {
    await power.expect(state);
    steps.push(`status: ${state}`);
  };
  const turn = async (to: "on" | "off"): Promise<void> => {
    await power.turn(to);
    steps.push(`${to}: done`);
  };
  const cycle = async (listen: () => Promise<string | undefined>): Promise<void> => {
    try {
      await turn("off");
      await expect("off");
      const signOfLife = await listen();
      if (signOfLife !== undefined)
        throw new FlotillaError(
          "fence-failed",
          `the device appears to control a different machine: ${signOfLife}`,
        );
      steps.push("no member can reach the machine");
    } finally {
      await turn("on");
    }
    await expect("on");
  };
  try {
    await expect("on");
    if (findSignOfLife) await cycle(findSignOfLife);
    return { steps, problem: null };
  } catch (error) {
    return { steps, problem: describeError(error) };
  }
}
