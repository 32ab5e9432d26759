// The loop that keeps the leader connected to one machine. After each failure it decides how long to wait before the
// next attempt. controller.ts does the work on each connection.

import { sleep } from "../../../util/clock.ts";
import { describeError, type FlotillaError, hasCode } from "../../../util/error.ts";
import { isUnaccounted } from "../../cluster/restore.ts";
import type { MachineRecord } from "../../cluster/state.ts";
import type { DelayClass } from "../../lease/paths.ts";
import { ForeignClusterError } from "../../machine/probes/inventory.ts";
import { isSilence, noFailures, oneMore, reconnectDelayMs } from "../../machine/ssh/budget.ts";
import { automaticDelayMs } from "../../schedule/exclusive.ts";
import type { View } from "../../schedule/view.ts";
import type { LeaderContext } from "../context.ts";
import { lapsedClasses } from "./lease.ts";

/** One attempt to connect, with what the earlier ones have shown. */
interface Attempt {
  readonly lapsed: readonly DelayClass[];
  /** See `LeaderContext.connect`. */
  readonly isSilent?: boolean;
  /** Since the machine was last ready, a setup has failed. One silence does not count, because blackouts come in series. */
  readonly followsFailedSetup?: boolean;
  /** True from the registration until the attempt ends. */
  isRegistered?: boolean;
}

/** Connects, and resolves with the reason when the machine is no longer ready. Rejects if it never was. */
export type Serve = (machine: MachineRecord, attempt: Attempt) => Promise<FlotillaError>;

interface ReconnectionOptions {
  readonly context: LeaderContext;
  readonly machineId: string;
  readonly seen: { problem: string | undefined; isReplaced?: boolean };
  readonly serve: Serve;
  readonly becomeAway: () => void;
}

/** Connects to a machine again and again, until `signal` is aborted or the machine is removed. */
export async function keepConnecting(options: ReconnectionOptions, signal: AbortSignal): Promise<void> {
  const { context, machineId, seen, serve, becomeAway } = options;
  const { clock, view, log } = context;
  let attempt: Attempt = { lapsed: [] };
  let failures = noFailures;
  let silentSetups = 0;

  while (!signal.aborted) {
    const machine = view.state.machines.get(machineId);
    if (!machine) return;

    try {
      const reason = await serve(machine, attempt);
      seen.problem = reason.message;
      seen.isReplaced = false;

      log(reason.code === "renewed" ? "info" : "warning", `connection lost: ${seen.problem}`, {
        machine: machineId,
      });

      failures = noFailures;
      silentSetups = 0;
      attempt = { lapsed: lapsedClasses(reason), isSilent: isSilence(reason) };
    } catch (error) {
      if (describeError(error) !== seen.problem) log("info", describeError(error), { machine: machineId });
      seen.problem = describeError(error);
      seen.isReplaced = hasCode(error, "host-key-changed", "machine-id-changed");
      failures = oneMore(failures, error);
      adoptFromFormerCluster(context, machineId, error);

      // Only a new silence is probed. A lease does not outlast that wait, and the probes may be what a firewall drops.
      const isSilent = attempt.isRegistered === true && isSilence(error);
      if (isSilent) silentSetups++;

      const hasFailedSetup = attempt.isRegistered === true && (!isSilent || silentSetups > 1);
      attempt.isRegistered = false;

      attempt = {
        lapsed: [...new Set([...attempt.lapsed, ...lapsedClasses(error)])],
        isSilent,
        followsFailedSetup: attempt.followsFailedSetup || hasFailedSetup,
      };
    }

    becomeAway();
    if (!signal.aborted) {
      await sleep(clock, reconnectDelayMs(failures, context.random(), hasDelayedUnits(view, machineId)));
    }
  }
}

const isRefusalFor = (error: unknown, cluster: string): boolean =>
  error instanceof ForeignClusterError && error.cluster === cluster;

/** The next attempt then takes the machine over (lease.md, rule 29). If the proposal fails, the next refusal repeats it. */
function adoptFromFormerCluster({ view, propose, log }: LeaderContext, id: string, refusal: unknown): void {
  const machine = view.state.machines.get(id);
  const from = view.state.restored?.from;
  if (from === undefined || !machine || !isUnaccounted(view.state, machine) || !isRefusalFor(refusal, from)) {
    return;
  }

  propose({ kind: "adopt-machine", machine: id, from }).catch((error) =>
    log("info", `could not adopt the machine: ${describeError(error)}`, { machine: id }),
  );
}

const hasDelayedUnits = (view: View, machine: string): boolean =>
  view.state.machines.get(machine)?.status !== "lost" &&
  [...view.placedOn(machine)].some((unit) => automaticDelayMs(view, unit) > 0);
