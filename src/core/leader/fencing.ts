// Ends the uncertainty about an unreachable machine, so that its exclusive units may start elsewhere. A machine is in one of
// these states, which decisions/machine-loss.ts decides between:
//
//   up        Its lease is renewed. It becomes suspect when the leader loses the connection.
//   suspect   Its lease is not renewed. It is up again when a new connection is set up.
//   lost      Its units are released, because its lease has certainly expired or a fencing device has powered it off.
//
// A suspect machine with a fencing device and exclusive units also passes through these steps:
//
//   waiting       For the device's delay and a tolerated blackout, and until another machine is ready to take over.
//   probing       A majority of the members must get no response from it. Otherwise it waits again.
//   recording     The intent is committed, which also confirms the leadership.
//   powering off  The device must then report "off". After a failure the machine waits again.

import { sleep } from "../../util/clock.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { isObeying } from "../cluster/machines.ts";
import { RETURN_WAIT_MS } from "../cluster/returns.ts";
import type { MachineRecord } from "../cluster/state.ts";
import { waitFor } from "../lease/bound.ts";
import { describeDevice, type FenceAction, type FenceDevice, powerOf } from "../lease/fence-device.ts";
import { blackoutWithinMs, TOLERATED_BLACKOUT_MS } from "../lease/tolerance.ts";
import { hostOf } from "../raft/address.ts";
import { isExclusive } from "../schedule/exclusive.ts";
import { anyFeature } from "../schedule/hooks.ts";
import type { View } from "../schedule/view.ts";
import type { LeaderContext } from "./context.ts";
import { releasePoweredOff } from "./takeovers.ts";

/** Powers off suspect machines with their fencing devices, so that their units need not wait for the lease to expire. */
export interface Fencing {
  /** Decides again about these machines. The device of a suspect one is used as soon as that is allowed. */
  look(machines: Iterable<string>): void;
  /** What the machine's device is used for now; undefined: nothing. */
  underWay(machine: string): string | undefined;
  /** Checks that a device reports its machine as on. */
  check(device: FenceDevice): Promise<FenceTest>;
  /**
   * Tests a machine's device. With `isOff`, the machine is powered off and on again. A client that was connected through that
   * machine repeats its request with the same `key`, and gets the result of the same test.
   */
  test(machine: string, isOff: boolean, key: string): Promise<FenceTest>;
  end(): void;
}

/** The delay before a machine that may not be powered off yet is checked again, in milliseconds. */
const CHECK_AGAIN_MS = 500;

/** How long until a device that failed is tried again, in milliseconds. */
const TRY_AGAIN_MS = 10_000;

/**
 * If committing the intent takes longer than this many milliseconds, the process may have been suspended, and the attempt is
 * abandoned.
 */
const INTENT_MS_MAX = 1_000;

interface FencingOptions {
  readonly context: LeaderContext;
  readonly operate: Operate;
  /** Whether the machine's controller is ready. */
  readonly isReady: (machine: string) => boolean;
}

export function createFencing({ context, operate, isReady }: FencingOptions): Fencing {
  const { clock, view, propose, log } = context;
  const ended = new AbortController();
  const watches = new Map<string, AbortController>();
  const busy = new Map<string, string>();
  const lastTests = new Map<string, { readonly key: string; readonly result: Promise<FenceTest> }>();

  /** The machine, if it is away and another machine is ready to take over its units. */
  const candidate = (id: string): MachineRecord | undefined => {
    const machines = [...view.state.machines.values()];

    const canTakeOver = (other: MachineRecord) =>
      other.id !== id && isObeying(other) && isReady(other.id) && !mayBeBooting(context, id, other.id);

    return isReady(id) || !machines.some(canTakeOver) ? undefined : machines.find((one) => one.id === id);
  };

  const fence = async (id: string, signal: AbortSignal): Promise<void> => {
    const signOfLife = await findSignOfLife(context, id);
    if (signOfLife !== undefined) {
      return log("info", `not powering off the machine: ${signOfLife}`, { machine: id });
    }

    const machine = candidate(id);
    if (!machine?.fence || machine.bootId === null || signal.aborted) return;

    const device = describeDevice(machine.fence);
    const askedAtMs = clock.now();

    // Agreement in this term also proves that a majority still accepts this leader (lease.md, D).
    const { ok } = await propose({ kind: "fence", machine: id, bootId: machine.bootId, device });
    if (!ok || signal.aborted || clock.now() - askedAtMs > INTENT_MS_MAX || !candidate(id)) return;

    log("warning", `powering off the machine with ${device}`, { machine: id });
    const power = powerControl(machine.fence, operate, signal);
    await power.turn("off");
    await power.expect("off");
    await releasePoweredOff(context, id, device);
  };

  const attempt = async (id: string, signal: AbortSignal): Promise<number> => {
    if (busy.has(id) || !candidate(id)) return CHECK_AGAIN_MS;

    busy.set(id, "being powered off");
    try {
      await fence(id, signal);
      return CHECK_AGAIN_MS;
    } catch (error) {
      if (!signal.aborted) {
        await report(id, `fencing failed, waiting for the lease to expire: ${describeError(error)}`);
      }

      return TRY_AGAIN_MS;
    } finally {
      busy.delete(id);
    }
  };

  const report = async (id: string, what: string): Promise<void> => {
    log("warning", what, { machine: id });
    await propose({ kind: "fence-ended", machine: id, message: `machine ${id}: ${what}` });
  };

  const watch = async (id: string, signal: AbortSignal): Promise<void> => {
    await sleep(clock, deviceWaitMs(context, id));
    while (!signal.aborted) await sleep(clock, await attempt(id, signal));
  };

  const runTest = async (id: string, device: FenceDevice, isOff: boolean): Promise<FenceTest> => {
    const power = powerControl(device, operate, ended.signal);
    if (!isOff) return testDevice(power);

    const result = await testDevice(power, () => findSignOfLife(context, id));
    await report(id, `fencing device test: ${result.problem ?? "powered off and on"}`);
    return result;
  };

  const startWatching = (id: string): void => {
    if (watches.has(id) || ended.signal.aborted) return;

    const watching = new AbortController();
    watches.set(id, watching);

    watch(id, AbortSignal.any([watching.signal, ended.signal])).catch((error) => {
      log("info", describeError(error), { machine: id });
      watches.delete(id);
    });
  };

  /** Stops fencing a machine that is back, or whose lease has expired. */
  const stopWatching = (id: string): void => {
    watches.get(id)?.abort();
    watches.delete(id);
  };

  return {
    look: (machines) => {
      for (const id of machines) {
        if (needsFencing(view, id)) startWatching(id);
        else stopWatching(id);
      }
    },
    underWay: (id) => busy.get(id),
    check: (device) => testDevice(powerControl(device, operate, ended.signal)),
    test: async (id, isOff, key) => {
      const last = lastTests.get(id);
      if (last?.key === key) return last.result;

      const device = view.state.machines.get(id)?.fence;
      if (!device) {
        throw new FlotillaError("fence-missing", "the machine has no fencing device", {
          at: id,
          hint: "configure a device with flotillactl machine set-fence",
        });
      }

      if (busy.has(id)) throw new FlotillaError("fence-busy", `the machine is ${busy.get(id)}`, { at: id });

      busy.set(id, "being tested");
      const result = runTest(id, device, isOff).finally(() => busy.delete(id));
      lastTests.set(id, { key, result });
      return result;
    },
    end: () => ended.abort(),
  };
}

/** Whether a machine with a service's newest data may only be slower than `other` to return from a common outage. */
function mayBeBooting({ view, controllers, clock }: LeaderContext, id: string, other: string): boolean {
  const hasData = (unit: string): boolean => anyFeature((hooks) => hooks.dataMachine?.(view, unit) === id);
  return (
    view.state.machines.get(id)?.returnedEarlier?.includes(other) === true &&
    clock.now() < (controllers.get(other)?.obeysSinceMs ?? Infinity) + RETURN_WAIT_MS &&
    [...view.placedOn(id)].some(hasData)
  );
}

/** A blackout begins at most this long after the last answer, because the next renewal would have been answered too. */
const ANSWER_AGE_MS_MAX = 1_000;

/** The wait after a suspicion: the device's delay, or the rest of a blackout that the lease rides out. */
function deviceWaitMs(context: LeaderContext, id: string): number {
  const { view, machines, nowMs, electedMs, clockErrors } = context.situation();
  const machine = view.state.machines.get(id);
  if (!machine?.fence) return 0;

  const { ttlMs } = view.state.lease;
  const sentUntilMs = machines.get(id)?.lease.sentUntilMs();
  const answeredMs =
    sentUntilMs === undefined ? electedMs : sentUntilMs - waitFor(ttlMs, clockErrors(machine));

  const silentMs = Math.max(0, nowMs - answeredMs - ANSWER_AGE_MS_MAX);
  return Math.max(machine.fence.delayMs, Math.min(TOLERATED_BLACKOUT_MS, blackoutWithinMs(ttlMs)) - silentMs);
}

/**
 * Whether exclusive units wait for proof that the machine is off. Nothing else justifies powering off a machine that may still
 * run units.
 */
function needsFencing({ state, catalog, placedOn }: View, id: string): boolean {
  const machine = state.machines.get(id);
  if (state.maintenance || !machine?.fence || machine.status === "enrolled" || isObeying(machine)) {
    return false;
  }

  return [...placedOn(id)].some(
    (unit) => state.placements.get(unit)?.exclusive || isExclusive(catalog, unit),
  );
}

/** How often the members are asked. A busy one may not answer in time. */
const TRIES = 3;

/**
 * Returns why a machine may be alive: some member receives a packet from it, or too few members answer. A machine that is busy or
 * restarts its sshd is alive. Returns undefined if a majority has probed it without any response.
 */
export async function findSignOfLife(context: LeaderContext, machine: string): Promise<string | undefined> {
  const { address } = context.view.state.machines.get(machine) ?? {};
  const voters = context.voters();

  // A member on the machine itself is not asked: if the machine is dead, that member does not answer.
  const others = voters.filter((voter) => hostOf(voter) !== address);
  const ids = others.map(({ id }) => id);
  for (let tries = 0; tries < TRIES; tries++) {
    // A cached result from before the machine died would prevent the fencing.
    const reports = await context.reach([machine], ids, undefined, true);
    for (const [member, { [machine]: reach }] of reports) {
      if (reach !== "silence") {
        return `${member} ${reach ? "can reach the machine" : "cannot determine whether the machine is reachable"}`;
      }
    }

    if (reports.size > voters.length / 2) return undefined;
  }

  return "too few members responded";
}

/** How a device's program ended, and its output without secrets. */
export interface Outcome {
  readonly exitCode: number;
  readonly output: string;
}

/** Runs a device's program; rejects if the program does not end by itself. */
export type Operate = (device: FenceDevice, action: FenceAction, signal: AbortSignal) => Promise<Outcome>;

/** Controls one device. Both functions reject with "fence-failed" if the device does not do what it should. */
interface Power {
  turn(to: "on" | "off"): Promise<void>;
  /** Rejects unless the device reports this state. */
  expect(state: "on" | "off"): Promise<void>;
}

function powerControl(device: FenceDevice, operate: Operate, signal: AbortSignal): Power {
  const fail = (message: string): never => {
    throw new FlotillaError("fence-failed", message, { at: describeDevice(device) });
  };

  return {
    turn: async (to) => {
      const { exitCode, output } = await operate(device, to, signal);
      if (exitCode !== 0) fail(`action ${to} exited with status ${exitCode}: ${output}`);
    },
    expect: async (wanted) => {
      const { exitCode, output } = await operate(device, "status", signal);
      const state = powerOf(exitCode);
      if (state !== wanted) {
        fail(`power state is ${state} (exit status ${exitCode}), expected ${wanted}: ${output}`);
      }
    },
  };
}

/** The result of a test of a fencing device. */
interface FenceTest {
  /** The steps of the test and their results, in order. */
  readonly steps: readonly string[];
  /** Why the device is not reliable; null: it is. */
  readonly problem: string | null;
}

/**
 * Checks that a device reports its machine as on. With `findSignOfLife`, it also powers the machine off, checks that no member
 * reaches it, and powers it on again.
 */
async function testDevice(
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

  const cycle = async (probe: () => Promise<string | undefined>): Promise<void> => {
    try {
      await turn("off");
      await expect("off");

      const signOfLife = await probe();
      if (signOfLife !== undefined) {
        throw new FlotillaError(
          "fence-failed",
          `the device appears to control a different machine: ${signOfLife}`,
        );
      }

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
