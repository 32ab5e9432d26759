// A machine keeps its exclusive units only while its lease lasts. These commands change how long that is: new
// parameters, a planned pause of the only member, and holds, which let a lease last without renewals.
//
// A machine may not have heard of a change, so the longer lease counts until it has acknowledged the new one.
// docs/internals/lease.md numbers the rules.

import { hooksOf } from "../feature.ts";
import { endlessMs, isEndless, type LeaseParameters, maintenanceMaxMs, pauseMaxMs } from "../lease/bound.ts";
import { type ApplyContext, decision, done, refused, request } from "./command.ts";
import { isObeying } from "./machines.ts";
import type { Answer, ClusterState, MachineRecord, Placement } from "./state.ts";

export const leaseCommands = {
  "set-lease": request(setLease),
  "lease-acknowledged": decision(acknowledgeLease),
  pause: decision(pause),
  maintenance: request(setMaintenance),
  "maintenance-over": decision(expireMaintenance),
  hold: decision(grantHold),
  "hold-acknowledged": decision(acknowledgeHold),
};

/** Until a machine has acknowledged the new parameters, the larger of each pair of values applies (lease.md, rule 17). */
function setLease(ctx: ApplyContext, { lease }: { lease: LeaseParameters }): Answer {
  // An endless default replaces those of features, so units may change their delay class.
  if (isEndless(lease.failoverDelayMs) !== isEndless(ctx.state.lease.failoverDelayMs)) {
    for (const unit of ctx.state.placements.keys()) ctx.changes.units.add(unit);
  }

  ctx.state.lease = lease;
  ctx.changes.isLease = true;

  for (const machine of ctx.state.machines.values()) {
    const leaseInForce = largest(machine.leaseInForce, lease);
    ctx.state.machines.set(machine.id, { ...machine, leaseInForce });
  }

  for (const [id, left] of ctx.state.leftLeases) {
    ctx.state.leftLeases.set(id, { ...left, leaseInForce: largest(left.leaseInForce, lease) });
  }

  ctx.tell({ kind: "lease", lease });
  return done();
}

function acknowledgeLease(
  ctx: ApplyContext,
  { machine: id, lease }: { machine: string; lease: LeaseParameters },
): Answer {
  const machine = ctx.state.machines.get(id);
  if (!machine || JSON.stringify(lease) !== JSON.stringify(ctx.state.lease)) return done();

  const { granted } = machine;
  const isOver = granted !== null && granted.epoch < ctx.term;
  ctx.state.machines.set(id, { ...machine, leaseInForce: lease, granted: isOver ? null : granted });
  return done();
}

/** Allows leases of `termMs`, because the only member is about to stop for a while (lease.md, rule 6). */
function pause(ctx: ApplyContext, { termMs }: { termMs: number }): Answer {
  if (!(termMs > 0 && termMs <= pauseMaxMs)) {
    return refused("pause-invalid", `a pause cannot exceed ${pauseMaxMs} ms`);
  }

  for (const machine of ctx.state.machines.values()) {
    if (!isObeying(machine)) continue;

    const { granted } = machine;
    const longest = Math.max(termMs, granted?.termMs ?? 0);
    const isForeign = granted?.isForeign ?? false;

    ctx.state.machines.set(machine.id, {
      ...machine,
      granted: { termMs: longest, epoch: ctx.term, isForeign },
    });
  }

  ctx.tell({ kind: "pause", termMs });
  return done();
}

function largest(a: LeaseParameters, b: LeaseParameters): LeaseParameters {
  const max = (key: keyof typeof a): number => Math.max(a[key] ?? 0, b[key] ?? 0);
  return Object.fromEntries(
    (Object.keys({ ...a, ...b }) as (keyof typeof a)[]).map((key) => [key, max(key)]),
  ) as never;
}

/** A period in which nothing is fenced and nothing fails over. Times are in milliseconds since the epoch. */
export interface Maintenance {
  /** Unique. It does not change when the end of the maintenance does. */
  readonly id: number;
  readonly since: number;
  readonly until: number;
}

/** A machine's permission to keep its exclusive units until the end of a maintenance, or without end (lease.md, rules 21 and 26). */
export interface Hold extends HoldTerms {
  /** A unique id. Each member counts `termMs` from the moment at which it applied this grant. */
  readonly grant: number;
  /** The machine has accepted a renewal with this hold. */
  readonly isAcknowledged?: true;
}

interface HoldTerms {
  /** The `id` and `until` of the maintenance; both are 0 in an endless hold, and in the one that revokes it. */
  readonly maintenance: number;
  readonly until: number;
  readonly bootId: string;
  /** The end on the machine's clock, which every leader sends with its renewals. */
  readonly untilCs: number;
  /** The latest end of this hold and of those that it replaced, on the machine's clock and as a time from the grant. */
  readonly latestCs: number;
  readonly termMs: number;
}

/** The delay that the guards apply to an exclusive unit, at most. An endless hold counts as an endless delay. */
export function leaseDelayMs({ machines }: ClusterState, { machine, delayS }: Placement): number {
  if (isEndless(machines.get(machine)?.hold?.termMs)) return endlessMs;
  return delayS === undefined ? (machines.get(machine)?.leaseInForce.failoverDelayMs ?? 0) : delayS * 1000;
}

/** Whether the unit is exclusive, and keeps running on its machine without a leader for any time. */
export function isNeverFenced(state: ClusterState, unit: string): boolean {
  const placement = state.placements.get(unit);
  return placement?.exclusive === true && isEndless(leaseDelayMs(state, placement));
}

/** Whether the machine has an endless hold that has not been revoked. */
export const hasEndlessHold = ({ hold }: MachineRecord): boolean => hold?.untilCs === endlessMs / 10;

/** Whether the machine has a hold whose end it has yet to acknowledge. */
export const hasObsoleteHold = ({ maintenance }: ClusterState, machine: MachineRecord): boolean =>
  machine.hold !== undefined && machine.hold.maintenance !== maintenance?.id && !hasEndlessHold(machine);

/** The hold that renewals carry. */
export const currentHold = (state: ClusterState, machine: MachineRecord): Hold | undefined =>
  machine.hold?.bootId === machine.bootId && !hasObsoleteHold(state, machine) ? machine.hold : undefined;

/** Whether the machine has acknowledged that it keeps its units until the end of the maintenance. */
export function isHolding(state: ClusterState, machine: MachineRecord): boolean {
  const hold = currentHold(state, machine);
  return (
    hold?.isAcknowledged === true && (hasEndlessHold(machine) || hold.until === state.maintenance?.until)
  );
}

/** Begins a maintenance, or changes its end. A duration of 0 ends it. */
function setMaintenance(ctx: ApplyContext, { durationMs }: { durationMs: number }): Answer {
  const { state, at } = ctx;
  if (durationMs === 0) return end(ctx, { isExpired: false });
  if (!(durationMs > 0 && durationMs <= maintenanceMaxMs)) {
    return refused("maintenance-invalid", "maintenance mode cannot last longer than 24 h");
  }

  const until = Math.round(at + durationMs);
  state.maintenance = { ...(state.maintenance ?? { id: ++state.generation, since: at }), until };
  touchAll(ctx);
  ctx.tell({ kind: "maintenance-on", until });

  return done();
}

function expireMaintenance(ctx: ApplyContext, { until }: { until: number }): Answer {
  return ctx.state.maintenance?.until === until ? end(ctx, { isExpired: true }) : done();
}

function end(ctx: ApplyContext, { isExpired }: { isExpired: boolean }): Answer {
  if (!ctx.state.maintenance) return done();

  ctx.state.maintenance = null;
  touchAll(ctx);

  // Moves of failed units were postponed during the maintenance.
  for (const unit of ctx.state.failures.keys()) ctx.changes.units.add(unit);
  for (const hooks of hooksOf("state")) hooks.maintenanceEnded?.(ctx);
  ctx.tell({ kind: "maintenance-off", isExpired });
  return done();
}

function touchAll({ state, changes }: ApplyContext): void {
  for (const id of state.machines.keys()) changes.machines.add(id);
}

function grantHold(ctx: ApplyContext, { machine: id, terms }: { machine: string; terms: HoldTerms }): Answer {
  const { machines, maintenance } = ctx.state;
  const machine = machines.get(id);
  const before = machine?.hold?.bootId === terms.bootId ? machine.hold.latestCs : 0;
  const hasEnded = terms.maintenance !== 0 && terms.maintenance !== maintenance?.id;
  if (machine?.bootId !== terms.bootId || hasEnded || terms.latestCs < before) {
    return refused("stale-decision", `the maintenance state of machine ${id} has changed`);
  }

  machines.set(id, { ...machine, hold: { ...terms, grant: ++ctx.state.generation } });
  ctx.changes.machines.add(id);
  return done();
}

/**
 * Records that the machine has accepted a renewal with this hold or, with `isOver`, one without it. Only that ends a hold,
 * because a machine that has not learned of the end of the maintenance keeps its units.
 */
function acknowledgeHold(
  ctx: ApplyContext,
  { machine: id, grant, isOver }: { machine: string; grant: number; isOver: boolean },
): Answer {
  const machine = ctx.state.machines.get(id);
  if (machine?.hold?.grant !== grant) return done();

  const hold = isOver ? undefined : { ...machine.hold, isAcknowledged: true as const };
  ctx.state.machines.set(machine.id, { ...machine, hold });
  ctx.changes.machines.add(machine.id);
  return done();
}
