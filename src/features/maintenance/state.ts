// The replicated record of reboots, so that a new leader continues where the last one stopped. It has the machines that
// a rolling reboot has left (stored as `rebootRound`), and the one machine that may reboot now, which has the slot
// (`rebootTurn`). decisions.ts describes the steps.

import { type ApplyContext, decision, done, refused, request } from "../../core/cluster/command.ts";
import type { EventFields, OfMachine, Wording } from "../../core/cluster/events.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import type { Answer, ClusterState } from "../../core/cluster/state.ts";

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** The reboot slot, or null if it is free. The names of both fields are part of the storage format. */
    rebootTurn: RebootSlot | null;
    /** The current or last rolling reboot. */
    rebootRound: RollingReboot | null;
  }
}

/** A machine to reboot, with its current boot ID. A different ID proves that it has rebooted. */
interface Boot {
  readonly machine: string;
  readonly bootId: string;
}

/** The permission to reboot. Only one machine holds it at a time. */
export interface RebootSlot extends Boot {
  /**
   * True if the machine's update agent requested the slot through FleetLock and performs the reboot. Otherwise the leader
   * does.
   */
  readonly isLock: boolean;
}

/** Whether the machine holds the reboot slot, and has not returned yet. */
export const isRebooting = ({ rebootTurn: slot, machines }: ClusterState, machine: string): boolean =>
  slot?.machine === machine && slot.bootId === machines.get(machine)?.bootId;

/** Machines that are rebooted one after the other. */
interface RollingReboot {
  /** Milliseconds since the epoch on the proposer's clock. */
  readonly startedAt: number;
  /** The remaining machines, in order. */
  readonly left: readonly Boot[];
  readonly done: readonly string[];
  /** Units that cannot move are down while their machine reboots. */
  readonly mayInterrupt: boolean;
  /** The moves before each reboot may lose data. */
  readonly acceptsDataLoss?: true;
  /** How many groups leave a machine at the same time, if the operator has said so. */
  readonly parallel?: number;
  /** Why it ended early, or null. */
  readonly stopped: string | null;
}

const commands = {
  reboot: request(startReboots, { format: ({ parallel }) => parallel !== undefined && 19 }),
  "cancel-reboots": request(cancelReboots),
  "reboot-turn": decision(grantSlot),
  "reboot-over": decision(recordReboot),
  "reboots-stopped": decision(stopReboots),
};

/** Whether the rolling reboot has machines left, or is waiting for one. */
export const isRollingRebootOn = ({ rebootRound: round, rebootTurn: slot }: ClusterState): boolean =>
  round !== null && round.stopped === null && (round.left.length > 0 || slot?.isLock === false);

/** Whether the operator who drains a machine has accepted that its services lose data. */
export const mayLoseData = (
  { machines, rebootTurn: slot, rebootRound: round }: ClusterState,
  id: string,
): boolean =>
  machines.get(id)?.acceptsDataLoss ??
  (slot?.machine === id && !slot.isLock && round?.acceptsDataLoss === true);

const DEFAULT_PARALLEL = 4;

/** How many groups may leave a machine at the same time. */
export const parallelMovesOf = (
  { machines, rebootTurn: slot, rebootRound: round }: ClusterState,
  id: string,
): number =>
  machines.get(id)?.parallel ??
  (slot?.machine === id && !slot.isLock ? round?.parallel : undefined) ??
  DEFAULT_PARALLEL;

interface StartReboots {
  readonly machines: readonly Boot[];
  /** Units that cannot move are down while their machine reboots. */
  readonly mayInterrupt: boolean;
  readonly acceptsDataLoss?: true;
  readonly parallel?: number;
}

/** Reboots machines one after the other, in this order. */
function startReboots(ctx: ApplyContext, command: StartReboots): Answer {
  const { machines, mayInterrupt, acceptsDataLoss, parallel } = command;
  if (isRollingRebootOn(ctx.state)) {
    return refused("reboots-under-way", "a rolling reboot is already in progress");
  }

  const gone = machines.find(({ machine }) => !ctx.state.machines.has(machine));
  if (gone) return refused("machine-not-found", `no such machine: ${gone.machine}`);

  ctx.state.rebootRound = {
    startedAt: ctx.at,
    left: machines,
    done: [],
    mayInterrupt,
    stopped: null,
    ...(acceptsDataLoss ? { acceptsDataLoss } : {}),
    ...(parallel !== undefined && { parallel }),
  };

  for (const { machine } of machines) ctx.changes.machines.add(machine);
  ctx.tell({ kind: "reboots", machines: machines.map(({ machine }) => machine) });
  return done({ startedAt: ctx.at });
}

/** Cancels the remaining reboots, and revokes the slot if an update agent holds it. */
function cancelReboots(ctx: ApplyContext): Answer {
  const { rebootRound: round, rebootTurn: slot } = ctx.state;
  if (round && isRollingRebootOn(ctx.state)) {
    ctx.state.rebootRound = {
      ...round,
      left: [],
      stopped: "cancelled by an operator",
    };

    ctx.tell({ kind: "reboots-stopped", reason: null });
  }

  return slot?.isLock ? releaseSlot(ctx, slot, "cancelled") : done();
}

/** Repeats the leader's checks, so that a stale decision cannot reboot a machine while another one is unavailable. */
function grantSlot(ctx: ApplyContext, { machine: id, bootId, isLock }: Boot & { isLock: boolean }): Answer {
  const { rebootTurn: slot, rebootRound: round, machines } = ctx.state;
  if (slot?.machine === id && slot.bootId === bootId && slot.isLock === isLock) return done();
  if (slot) return refused("reboot-turn-taken", `machine ${slot.machine} holds the reboot slot`);

  const away = [...machines.values()].find(({ status }) => status !== "up");
  if (away) return refused("stale-decision", `machine ${away.id} is ${away.status}`);
  if (machines.get(id)?.bootId !== bootId) return refused("stale-decision", `machine ${id} has rebooted`);
  if (!isLock && !(round && isRollingRebootOn(ctx.state) && round.left[0]?.machine === id)) {
    return refused("stale-decision", `machine ${id} is not next in the rolling reboot`);
  }

  ctx.state.rebootTurn = { machine: id, bootId, isLock };
  if (round && !isLock) ctx.state.rebootRound = { ...round, left: round.left.slice(1) };
  ctx.changes.machines.add(id);
  ctx.tell({ kind: "reboot-turn", machine: id, isLock });

  return done();
}

/** The machine has rebooted, with or without the slot, or its update agent releases the slot. */
function recordReboot(ctx: ApplyContext, { machine: id, bootId }: Boot): Answer {
  const { rebootTurn: slot, rebootRound: round } = ctx.state;
  const matches = (boot: Boot | null) => boot?.machine === id && boot.bootId === bootId;
  if (round && (round.left.some(matches) || (matches(slot) && !slot?.isLock))) {
    ctx.state.rebootRound = {
      ...round,
      left: round.left.filter((boot) => !matches(boot)),
      done: [...round.done, id],
    };
  }

  const outcome = ctx.state.machines.get(id)?.bootId === bootId ? "released" : "rebooted";
  return slot && matches(slot) ? releaseSlot(ctx, slot, outcome) : done();
}

/** Ends the rolling reboot after a failure. Only a new request resumes it. */
function stopReboots(ctx: ApplyContext, { reason }: { reason: string }): Answer {
  const { rebootTurn: slot, rebootRound: round } = ctx.state;
  if (round && isRollingRebootOn(ctx.state)) ctx.state.rebootRound = { ...round, stopped: reason };
  ctx.tell({ kind: "reboots-stopped", reason });
  return slot ? releaseSlot(ctx, slot, "stopped") : done();
}

function releaseSlot(
  ctx: ApplyContext,
  { machine }: RebootSlot,
  outcome: EventFields["reboot-over"]["outcome"],
): Answer {
  ctx.state.rebootTurn = null;
  ctx.changes.machines.add(machine);
  ctx.tell({ kind: "reboot-over", machine, outcome });
  return done();
}

declare module "../../core/cluster/events.ts" {
  interface EventFields extends RebootEvents {}
}

interface RebootEvents {
  reboots: { machines: readonly string[] };
  /** Without a reason, an operator has cancelled them. */
  "reboots-stopped": { reason: string | null };
  "reboot-turn": OfMachine & { isLock: boolean };
  "reboot-over": OfMachine & { outcome: "rebooted" | "released" | "stopped" | "cancelled" };
}

const wording: Wording<keyof RebootEvents> = {
  reboots: ({ machines }) => `rolling reboot started: ${machines.map((id) => `machine ${id}`).join(", ")}`,
  "reboots-stopped": ({ reason }) => `rolling reboot stopped: ${reason ?? "cancelled by an operator"}`,
  "reboot-turn": ({ machine, isLock }) =>
    `draining machine ${machine} for a reboot${isLock ? " at the request of its update agent" : ""}`,
  "reboot-over": ({ machine, outcome }) => `machine ${machine} ${rebootOutcomes[outcome]}`,
};

const rebootOutcomes = {
  rebooted: "has rebooted",
  released: "released the reboot slot without rebooting",
  stopped: "lost the reboot slot",
  cancelled: "lost the reboot slot: cancelled by an operator",
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ rebootTurn: null, rebootRound: null }),
  commands,
  wording,
  isRebooting,
  restored: () => ({ rebootTurn: null, rebootRound: null }),
};
