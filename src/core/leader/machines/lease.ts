// A machine may run exclusive units only while the leader keeps renewing its lease. `createMachineLease` sends the
// renewals of one machine when renewals.ts asks for them. It notes when the last lease that was sent ends, because no
// failover may begin before that. docs/internals/lease.md numbers the rules.
//
// Units with the same FailoverDelay= form a delay class, which has its own guards on the machine (guards.ts). Names
// that end in Cs are centiseconds on the machine's clock.

import { isDeepStrictEqual } from "node:util";
import { describeError, FlotillaError } from "../../../util/error.ts";
import type { Decision } from "../../cluster/command.ts";
import { currentHold } from "../../cluster/leases.ts";
import { isObeying } from "../../cluster/machines.ts";
import { awaitedMachines } from "../../cluster/restore.ts";
import { hooksOf } from "../../feature.ts";
import { deadlineFor, type LeaseParameters, leaseEndsBy } from "../../lease/bound.ts";
import { isRelevant, type LateRenewal, worstRenewal } from "../../lease/margin.ts";
import type { DelayClass } from "../../lease/paths.ts";
import type { Registration } from "../../machine/link.ts";
import type { LeaderContext } from "../context.ts";
import { holdAcknowledgement } from "../decisions/machine-loss.ts";

/** The renewals of one machine's lease by this leader. */
export interface MachineLease {
  /** When the last lease that this leader has sent ends, in milliseconds on its clock; undefined: it has sent none. */
  sentUntilMs(): number | undefined;
  /** The worst renewal of the last minutes, if it was late. */
  lateRenewal(): LateRenewal | undefined;
  /** Sends renewals over this connection from now on, whenever `mayRenew` allows it; undefined: there is none. */
  use(link: Registration | undefined, mayRenew?: () => boolean): void;
  /** Call it when the machine's guards have received the current lease settings. */
  guarded(): void;
  /**
   * Begins a renewal. Call the returned function after leadership is confirmed in a round that began after this call: it sends
   * the renewal, and returns whether it was accepted. `termMs` is the TTL, or the agreed duration of a planned pause.
   */
  prepare(termMs?: number): (() => Promise<boolean>) | undefined;
  /** Resolves once the last renewal is answered or overdue. */
  idle(): Promise<unknown>;
}

/** How long a renewal may stay unanswered before the machine counts as silent, as a share of the TTL. */
const SILENCE_PER_TTL = 1 / 3;

/** How long the guards may take to use a new script, in milliseconds. Until then the old grace may be in force. */
const GUARDS_TAKE_UP_MS = 1_000;

/** Called when a renewal is overdue. `answer` tells whether it is accepted in the end. */
export type SilenceListener = (
  to: Registration,
  reason: FlotillaError,
  answer: Promise<boolean>,
  silenceMs: number,
) => void;

export function createMachineLease(
  machineId: string,
  context: LeaderContext,
  onSilence: SilenceListener,
): MachineLease {
  const { epoch, clock, view, clockErrors, propose, log, meter, firstRound } = context;
  let guardSettings: { readonly lease: LeaseParameters; readonly atMs: number } | undefined;
  let link: Registration | undefined;
  let mayRenew = (): boolean => true;
  let sentUntilMs: number | undefined;

  /** When the lease of each delay class expires, by the last renewal acknowledged on this connection. */
  let endsCs: ((delayS: DelayClass) => number) | undefined;
  const margin = watchMargin(context, machineId);
  let isUnanswered = false;
  let last: Promise<boolean> = Promise.resolve(true);

  const renewable = () => {
    const machine = view.state.machines.get(machineId);

    // A suspect machine is not renewed until a command withdraws the suspicion (lease.md, rule 5).
    // After a restore nothing is renewed: the old cluster may count these leases as over, and start the units elsewhere (rule 9).
    const mustNotRenew = awaitedMachines(view.state).length > 0 || !mayRenew();
    if (!link || isUnanswered || mustNotRenew) return undefined;
    return machine && isObeying(machine) && machine.isExclusiveCapable ? machine : undefined;
  };

  /**
   * An accepted deadline replaces earlier ones. Old lease settings end only with a deadline under the new ones, from guards that
   * know them (lease.md, rule 17).
   */
  const acknowledge = (): void => {
    const machine = view.state.machines.get(machineId);
    if (!guardSettings || !machine || guardSettings.lease !== view.state.lease) return;

    const { lease, atMs } = guardSettings;
    const isNew = !isDeepStrictEqual(machine.leaseInForce, lease);
    const isGranted = machine.granted !== null && machine.granted.epoch < epoch;
    if (isNew ? clock.now() - atMs < GUARDS_TAKE_UP_MS : !isGranted) return;

    report({ kind: "lease-acknowledged", machine: machineId, lease });
  };

  const report = (decision: Decision): void =>
    void propose(decision).catch((error) => log("info", describeError(error), { machine: machineId }));

  const renew = (to: Registration, nextCs: number): Promise<boolean> =>
    unlessOverdue(to, send(to, nextCs), context, onSilence);

  const send = async (to: Registration, nextCs: number): Promise<boolean> => {
    const end = (code: string, message: string): false => {
      to.close(new FlotillaError(code, message, { at: machineId }));
      return false;
    };

    const machine = view.state.machines.get(machineId);
    const holdCs = (machine && currentHold(view.state, machine)?.untilCs) ?? 0;
    const delayCs = (view.state.lease.failoverDelayMs ?? 0) / 10;
    const acknowledgement = machine && holdAcknowledgement(view.state, machine);

    isUnanswered = true;
    const beganMs = clock.now();
    let isAccepted = false;

    try {
      const answer = await to.renew(nextCs, { delayCs, holdCs });
      if (answer !== "ok") return end("lease-refused", `the machine refused a lease renewal: ${answer}`);

      const ended = [undefined, ...to.classes].filter(
        (delayS) => endsCs && to.reading.machineCs > endsCs(delayS),
      );

      isAccepted = true;
      margin.renewed(to, nextCs);

      if (to === link) {
        endsCs = (delayS) => Math.max(nextCs, holdCs) + (delayS === undefined ? delayCs : delayS * 100);
      }

      acknowledge();
      if (acknowledgement) report(acknowledgement);
      if (ended.length > 0) to.close(new Lapse("the lease expired before it was renewed", machineId, ended));
      return ended.length === 0;
    } catch (error) {
      return end("machine-disconnected", describeError(error));
    } finally {
      meter.renewed(isAccepted, clock.now() - beganMs);
      firstRound.done(machineId);
      if (to === link) isUnanswered = false;
    }
  };

  return {
    sentUntilMs: () => sentUntilMs,
    lateRenewal: margin.lateRenewal,
    use: (next, condition = () => true) => {
      mayRenew = condition;
      if (next === link) return; // A renewal on it may still be unanswered.

      link = next;
      guardSettings = endsCs = undefined;
      isUnanswered = false;
    },
    guarded: () => {
      guardSettings = { lease: view.state.lease, atMs: clock.now() };
    },
    idle: () => last,
    prepare: (termMs) => {
      const to = link;
      const machine = renewable();
      if (!to || !machine) return undefined;

      const { reading } = to;
      return async () => {
        if (to !== link || !renewable()) return false;

        const ms = termMs ?? view.state.lease.ttlMs;

        // Noted before it is sent: it may arrive even if the connection fails (lease.md, "The bound").
        const untilMs = leaseEndsBy(reading, ms, clockErrors(machine));
        sentUntilMs = Math.max(sentUntilMs ?? 0, untilMs);
        last = renew(to, deadlineFor(reading, ms));
        return last;
      };
    },
  };
}

/** The answer to a renewal, or false once the machine counts as silent. */
function unlessOverdue(
  to: Registration,
  answer: Promise<boolean>,
  { clock, view }: LeaderContext,
  onSilence: SilenceListener,
): Promise<boolean> {
  const limitsMs = hooksOf("controller").flatMap(
    (hooks) => hooks.silenceLimitsMs?.(view, to.inventory.machineId) ?? [],
  );

  const silenceMs = Math.min(view.state.lease.ttlMs * SILENCE_PER_TTL, ...limitsMs);
  return new Promise((resolve) => {
    const giveUp = (): void => {
      const message = `no response for ${Math.round(silenceMs)} ms`;
      onSilence(
        to,
        new FlotillaError("machine-silent", message, { at: to.inventory.machineId }),
        answer,
        silenceMs,
      );

      resolve(false);
    };

    // If this process was held up, the answer may have arrived unread. It is read before the second timer.
    let cancel = clock.after(silenceMs, () => {
      cancel = clock.after(0, giveUp);
    });
    void answer.then(resolve).finally(() => cancel());
  });
}

/** Measures, on the machine's clock, how much of each lease was used up when the next one arrived. */
function watchMargin({ clock, view }: LeaderContext, machineId: string) {
  let previous: { readonly bootId: string; readonly deadlineCs: number; readonly ttlMs: number } | undefined;
  let worst: LateRenewal | undefined;
  let measuredAt: string | undefined;

  return {
    renewed: ({ inventory: { bootId }, reading }: Registration, deadlineCs: number): void => {
      // A change of the public address interrupts the renewals once, and a longer lease is no remedy.
      const publicAddress = view.state.machines.get(machineId)?.publicAddress;
      if (publicAddress !== measuredAt) {
        measuredAt = publicAddress;
        previous = worst = undefined;
      }

      const { ttlMs } = view.state.lease;
      if (previous?.bootId === bootId && previous.ttlMs === ttlMs) {
        const afterMs = ttlMs - 10 * (previous.deadlineCs - reading.machineCs);
        worst = worstRenewal(worst, { afterMs, ttlMs, atMs: clock.now() });
      }

      previous = { bootId, deadlineCs, ttlMs };
    },
    lateRenewal: (): LateRenewal | undefined =>
      worst && isRelevant(worst, view.state.lease.ttlMs, clock.now()) ? worst : undefined,
  };
}

/** Ends a connection whose machine has fenced these delay classes, or may be about to. The next connection distrusts their gates. */
export class Lapse extends FlotillaError {
  readonly classes: readonly DelayClass[];

  constructor(message: string, at: string, classes: readonly DelayClass[]) {
    super("lease-lapsed", message, { at });
    this.classes = classes;
  }
}

export const lapsedClasses = (reason: unknown): readonly DelayClass[] =>
  reason instanceof Lapse ? reason.classes : [];
