// A machine that stops answering for a moment should not lose its lease just because its connection is being replaced.
// This file tracks whether a machine answers. It keeps a silent or replaced connection for renewals only, until a new
// one has registered. controller.ts makes the connections.

import { describeError, FlotillaError } from "../../../util/error.ts";
import type { Silence } from "../../cluster/events.ts";
import { isShuttingDown } from "../../cluster/machines.ts";
import type { MachineLink, Registration } from "../../machine/link.ts";
import type { LeaderContext } from "../context.ts";
import { createMachineLease, type MachineLease } from "./lease.ts";

/** Tracks whether a machine answers, and keeps its lease alive while a connection is replaced (lease.md, rule 24). */
export interface Contact {
  readonly lease: MachineLease;
  /** A new connection has registered, which ends the former one. */
  registered(to: Registration): void;
  /** The machine is ready over this connection. */
  ready(link: MachineLink): void;
  /** Takes a connection out of use without suspecting the machine. If it was ready, it still renews the lease. */
  replace(link: MachineLink, message: string): void;
  /** The current connection has ended or was retired, or an attempt has failed. */
  lost(): void;
  /** The connection is ending for a harmless reason, so the machine is not reported at once. */
  tolerate(): void;
  end(): void;
}

interface ContactOptions {
  readonly context: LeaderContext;
  readonly machineId: string;
  /** The fields of ObservedMachine that the contact maintains. */
  readonly seen: {
    obeysSinceMs: number | undefined;
    silentSince: number | undefined;
    toleratedUntilMs: number;
  };
  /** How long a retired connection stays open. A machine that accepts no new one cannot be managed, and must lose its lease. */
  readonly limitMs: () => number;
  readonly onAway: () => void;
}

/**
 * - `unready`: there is no connection, or it is still being set up. Its setup leads to `ready`.
 * - `ready`: the connection is in full use. Silence or a replacement leads to `retired`, and its end to `unready`.
 * - `retired`: the connection only renews the lease. Its end or the next registration leads to `unready`.
 */
type ContactState =
  { readonly name: "unready" } | { readonly name: "ready"; readonly link: MachineLink } | RetiredState;

interface RetiredState {
  readonly name: "retired";
  readonly registration: Registration;
  readonly mayRenew: () => boolean;
}

const unready: ContactState = { name: "unready" };

/**
 * How long the expected end of a connection is tolerated, in milliseconds. systemd closes D-Bus connections when it re-executes
 * itself, and a registration ends the former connection before it answers. No takeover happens that early.
 */
const INTERRUPTION_MS_MAX = 2_000;

export function createContact({ context, machineId, seen, limitMs, onAway }: ContactOptions): Contact {
  const { clock, view } = context;
  let state = unready;

  const asRetired = (to: Registration): RetiredState | undefined =>
    state.name === "retired" && state.registration === to ? state : undefined;

  const lease = createMachineLease(machineId, context, (to, reason, answer, silenceMs) => {
    const wasRetired = state.name === "retired";
    retire(reason);
    if (!asRetired(to)) return to.close(reason);

    seen.obeysSinceMs = undefined;
    seen.silentSince ??= clock.wall() - silenceMs;
    if (wasRetired) reportAbsence();
    void answer.then((isAccepted) => isAccepted && resume(to));
  });

  const resume = (to: Registration): void => {
    if (!asRetired(to)?.mayRenew()) return;

    seen.obeysSinceMs = clock.now();
    seen.silentSince = undefined;
    void withdrawEarly(context, to);
  };

  const retire = (reason: FlotillaError): void => {
    if (state.name !== "ready") return;

    const { registration, commands } = state.link;
    const placed = [...view.placedOn(machineId)];
    const mayRenew = (): boolean => placed.every((unit) => view.placedOn(machineId).has(unit));
    state = { name: "retired", registration, mayRenew };
    lease.use(registration, mayRenew);

    const cancel = clock.after(limitMs(), () => disconnect(registration));
    void commands.retire(reason).then(() => {
      cancel();
      if (!asRetired(registration)) return;

      if (seen.obeysSinceMs !== undefined) tolerate();
      state = unready;
      lost();
    });
  };

  const closeRetired = (): void => {
    if (state.name === "retired") disconnect(state.registration);
    state = unready;
    lease.use(undefined);
  };

  const lost = (): void => {
    if (state.name !== "retired") {
      state = unready;
      seen.obeysSinceMs = undefined;
      seen.silentSince ??= clock.wall();
      lease.use(undefined);
    }

    reportAbsence();
  };

  const reportAbsence = (): void => {
    const waitMs = seen.toleratedUntilMs - clock.now();
    if (waitMs > 0) clock.after(Math.ceil(waitMs), reportAbsence);
    else if (seen.obeysSinceMs === undefined) onAway();
  };

  const tolerate = (): void => {
    seen.toleratedUntilMs = clock.now() + INTERRUPTION_MS_MAX;
  };

  const registered = (to: Registration): void => {
    closeRetired();
    seen.obeysSinceMs = clock.now();
    if (!isUnnoticedReboot(context, to)) seen.silentSince = undefined;
  };

  const ready = (link: MachineLink): void => {
    state = { name: "ready", link };
    seen.silentSince = undefined;
  };

  const replace = (link: MachineLink, message: string): void => {
    const reason = new FlotillaError("renewed", message, { at: machineId });
    tolerate();

    if (state.name === "ready" && link === state.link) retire(reason);
    else link.close(reason);
  };

  return { lease, registered, ready, replace, lost, tolerate, end: closeRetired };
}

/** No suspicion has recorded the silence before such a reboot, so `machine-up` must do that. */
function isUnnoticedReboot({ view }: LeaderContext, { inventory }: Registration): boolean {
  const machine = view.state.machines.get(inventory.machineId);
  return machine?.status === "up" && machine.bootId !== inventory.bootId;
}

/** The beginning of a machine's outage, for the command that reports it. */
export function silenceOf({ controllers, clock }: LeaderContext, machine: string): Silence {
  const since = controllers.get(machine)?.silentSince;
  if (since === undefined) return {};
  return { silentSince: Math.floor(Math.min(since, clock.wall())) };
}

const disconnect = ({ close, inventory }: Registration): void =>
  close(new FlotillaError("closed", "the connection was replaced", { at: inventory.machineId }));

/** Withdraws a suspicion, including one that is only proposed so far, before the machine's units are read. */
export async function withdrawEarly(context: LeaderContext, { inventory }: Registration): Promise<void> {
  const { machineId, bootId } = inventory;
  const machine = context.view.state.machines.get(machineId);
  if (!machine || machine.status === "lost" || machine.adoptedFrom !== null || isShuttingDown(machine)) {
    return;
  }

  // After a failure the machine stays suspect until its setup.
  await context
    .propose({ kind: "machine-up", machine: machineId, bootId })
    .catch((error) => context.log("info", describeError(error), { machine: machineId }));
}
