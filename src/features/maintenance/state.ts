import { type ApplyContext, decision, done, refused, request } from "../../core/cluster/command.ts";
import type { EventFields, OfMachine, Wording } from "../../core/cluster/event-kinds.ts";
import { earlierTexts, type StateHooks } from "../../core/cluster/hooks.ts";
import type { Answer, ClusterState } from "../../core/cluster/state.ts";

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** The machine that may go down now; null: none. */
    rebootTurn: RebootTurn | null;
    /** The last machines that were to be rebooted one after the other. */
    rebootRound: RebootRound | null;
  }
}

declare module "../../core/cluster/hooks.ts" {
  interface StoredTexts {
    readonly cancelled?: string;
  }
}

/** A machine that is to be rebooted, in the boot that is to end: another boot proves that it went down. */
export interface Boot {
  readonly machine: string;
  readonly bootId: string;
}

/** The right to go down. Only one machine has it at a time. */
export interface RebootTurn extends Boot {
  /** An updater on the machine has asked for the turn, and reboots it (FleetLock). Otherwise the leader does. */
  readonly isLock: boolean;
}

/** Machines that are rebooted one after the other. */
export interface RebootRound {
  /** Milliseconds since the epoch on the proposer's clock. */
  readonly startedAt: number;
  /** Those that have not had their turn, in order. */
  readonly left: readonly Boot[];
  readonly done: readonly string[];
  /** Units that no other machine takes go down with theirs. */
  readonly mayInterrupt: boolean;
  /** The moves before each reboot may lose data. */
  readonly acceptsDataLoss?: true;
  /** Why it ended early; null: it did not. */
  readonly stopped: string | null;
}

export const rebootCommands = {
  reboot: request(startReboots, { format: (command) => ("acceptsDataLoss" in command ? 7 : 6) }),
  "cancel-reboots": request(cancelReboots, { format: 6 }),
  "reboot-turn": decision(giveTurn, { format: 6 }),
  "reboot-over": decision(noteReboot, { format: 6 }),
  "reboots-stopped": decision(stopReboots, { format: 6 }),
};

/** Whether the round still has machines to reboot, or waits for one. */
export const isRoundOn = ({ rebootRound: round, rebootTurn: turn }: ClusterState): boolean =>
  round !== null && round.stopped === null && (round.left.length > 0 || turn?.isLock === false);

/** Whether the operator who empties a machine has accepted that its services lose data. */
export const mayLoseData = (
  { machines, rebootTurn: turn, rebootRound: round }: ClusterState,
  id: string,
): boolean =>
  machines.get(id)?.acceptsDataLoss ??
  (turn?.machine === id && !turn.isLock && round?.acceptsDataLoss === true);

interface StartReboots {
  readonly machines: readonly Boot[];
  /** Units that no other machine takes go down with theirs. */
  readonly mayInterrupt: boolean;
  readonly acceptsDataLoss?: true;
}

/** Reboots machines one after the other, in this order. */
function startReboots(ctx: ApplyContext, command: StartReboots): Answer {
  const { machines, mayInterrupt, acceptsDataLoss } = command;
  if (isRoundOn(ctx.state)) return refused("reboots-under-way", "a rolling reboot is already in progress");
  const gone = machines.find(({ machine }) => !ctx.state.machines.has(machine));
  if (gone) return refused("machine-not-found", `no such machine: ${gone.machine}`);
  ctx.state.rebootRound = {
    startedAt: ctx.at,
    left: machines,
    done: [],
    mayInterrupt,
    stopped: null,
    ...(acceptsDataLoss ? { acceptsDataLoss } : {}),
  };
  for (const { machine } of machines) ctx.changes.machines.add(machine);
  ctx.tell({ kind: "reboots", machines: machines.map(({ machine }) => machine) });
  return done({ startedAt: ctx.at });
}

/** No other machine follows. An updater that has the turn loses it: a person says that it is not needed any more. */
function cancelReboots(ctx: ApplyContext): Answer {
  const { rebootRound: round, rebootTurn: turn } = ctx.state;
  if (round && isRoundOn(ctx.state)) {
    ctx.state.rebootRound = {
      ...round,
      left: [],
      stopped: earlierTexts(ctx.state).cancelled ?? "cancelled by an operator",
    };
    ctx.tell({ kind: "reboots-stopped", reason: null });
  }
  return turn?.isLock ? endTurn(ctx, turn, "cancelled") : done();
}

/** Checks once more what no mistake of a leader may break: one machine at a time, while no other is away. */
function giveTurn(ctx: ApplyContext, { machine: id, bootId, isLock }: Boot & { isLock: boolean }): Answer {
  const { rebootTurn: turn, rebootRound: round, machines } = ctx.state;
  if (turn?.machine === id && turn.bootId === bootId && turn.isLock === isLock) return done();
  if (turn) return refused("reboot-turn-taken", `machine ${turn.machine} holds the reboot slot`);
  const away = [...machines.values()].find(({ status }) => status !== "up");
  if (away) return refused("stale-decision", `machine ${away.id} is ${away.status}`);
  if (machines.get(id)?.bootId !== bootId) return refused("stale-decision", `machine ${id} has rebooted`);
  if (!isLock && !(round && isRoundOn(ctx.state) && round.left[0]?.machine === id))
    return refused("stale-decision", `machine ${id} is not next in the rolling reboot`);
  ctx.state.rebootTurn = { machine: id, bootId, isLock };
  if (round && !isLock) ctx.state.rebootRound = { ...round, left: round.left.slice(1) };
  ctx.changes.machines.add(id);
  ctx.tell({ kind: "reboot-turn", machine: id, isLock });
  return done();
}

/** The machine has rebooted, in its turn or before it, or its updater gives the turn back. */
function noteReboot(ctx: ApplyContext, { machine: id, bootId }: Boot): Answer {
  const { rebootTurn: turn, rebootRound: round } = ctx.state;
  const isMeant = (boot: Boot | null) => boot?.machine === id && boot.bootId === bootId;
  if (round && (round.left.some(isMeant) || (isMeant(turn) && !turn?.isLock)))
    ctx.state.rebootRound = {
      ...round,
      left: round.left.filter((boot) => !isMeant(boot)),
      done: [...round.done, id],
    };
  const outcome = ctx.state.machines.get(id)?.bootId === bootId ? "released" : "rebooted";
  return turn && isMeant(turn) ? endTurn(ctx, turn, outcome) : done();
}

/** Something is not well. Nothing is rebooted any more until a person asks again. */
function stopReboots(ctx: ApplyContext, { reason }: { reason: string }): Answer {
  const { rebootTurn: turn, rebootRound: round } = ctx.state;
  if (round && isRoundOn(ctx.state)) ctx.state.rebootRound = { ...round, stopped: reason };
  ctx.tell({ kind: "reboots-stopped", reason });
  return turn ? endTurn(ctx, turn, "stopped") : done();
}

function endTurn(
  ctx: ApplyContext,
  { machine }: RebootTurn,
  outcome: EventFields["reboot-over"]["outcome"],
): Answer {
  ctx.state.rebootTurn = null;
  ctx.changes.machines.add(machine);
  ctx.tell({ kind: "reboot-over", machine, outcome });
  return done();
}

declare module "../../core/cluster/event-kinds.ts" {
  interface EventFields extends RebootEvents {}
}

interface RebootEvents {
  reboots: { machines: readonly string[] };
  /** Without a reason, an operator has cancelled them. */
  "reboots-stopped": { reason: string | null };
  "reboot-turn": OfMachine & { isLock: boolean };
  "reboot-over": OfMachine & { outcome: "rebooted" | "released" | "stopped" | "cancelled" };
}

export const rebootWording: Wording<keyof RebootEvents> = {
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
  interface Commands extends Readonly<typeof rebootCommands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ rebootTurn: null, rebootRound: null }),
  commands: rebootCommands,
  wording: rebootWording,
  drains: ({ rebootTurn: turn }, machine) => turn?.machine === machine.id && turn.bootId === machine.bootId,
  restored: () => ({ rebootTurn: null, rebootRound: null }),
};
