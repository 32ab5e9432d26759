// A placement assigns a unit to a machine. It ends only with a release, which for an exclusive unit needs a proof that
// it has stopped. This file has the commands that place, move and release units.
//
// The leader may have decided on outdated facts, so each command checks the state again when it is applied. Those
// checks are what keeps an exclusive unit from running twice. Start at `place` and `release`.

import { hooksOf } from "../feature.ts";
import { introducedIn } from "../format.ts";
import type { Proof } from "../lease/proof.ts";
import {
  type ApplyContext,
  type Decision,
  decision,
  done,
  type PlacementRefs,
  refused,
  request,
} from "./command.ts";
import type { Fence } from "./events.ts";
import {
  clearLeaving,
  type MoveFailure,
  noteLeaving,
  type PlacementBasis,
  placementNumberOf,
  recordPlacement,
  recordRelease,
} from "./placement-history.ts";
import { inForce } from "./replay.ts";
import { awaitedMachines } from "./restore.ts";
import type { Answer, ClusterState, MachineRecord, Placement } from "./state.ts";
import { dropRequests } from "./unit-requests.ts";

interface Place {
  readonly machine: string;
  readonly bootId: string;
  readonly units: readonly {
    readonly unit: string;
    readonly exclusive: boolean;
    readonly delayS?: number;
    readonly resources: readonly string[];
  }[];
  readonly reason: string;
  readonly basis?: PlacementBasis;
  /** The units are assigned to this machine, and return there even if it is drained. The key's name is stored in the log. */
  readonly isSeated?: true;
}

export const placementCommands = {
  place: decision(place),
  release: decision(releaseStopped),
  move: request(move),
  // The log has this name for the cancellation of a move.
  stay: decision(cancelMove),
  "renew-generation": decision(renewGeneration),
  "join-lease": decision(joinLease, { format: introducedIn["leased-timers"] }),
  // The log has this name for the end of an unfenced copy.
  caught: decision(forgetUnfencedCopy),
};

/**
 * Places units on a machine. This is refused while one of them, or a device that it mounts, is placed elsewhere: a proof
 * must release the other placement first, even if its unit was destroyed.
 */
function place(ctx: ApplyContext, command: Place): Answer {
  const machine = ctx.state.machines.get(command.machine);
  if (machine?.status !== "up" || machine.bootId !== command.bootId || machine.isRemoving) {
    return refused("stale-decision", `machine ${command.machine} cannot accept units now`);
  }

  for (const { unit, exclusive, resources } of command.units) {
    if (!ctx.state.units.has(unit)) return refused("stale-decision", `${unit} no longer exists`);

    // A planned move may bring a unit back to a drained machine.
    if (isEmptied(ctx.state, machine) && !command.isSeated && ctx.state.moves.get(unit) !== machine.id) {
      return refused("stale-decision", `machine ${machine.id} is drained`);
    }

    if (ctx.state.placements.has(unit)) return refused("stale-decision", `${unit} is already placed`);

    const [awaited] = exclusive ? awaitedMachines(ctx.state) : [];
    if (awaited) return refused("machine-waits", `${unit} may still be running on machine ${awaited}`);

    const unfenced = exclusive && unfencedElsewhere(ctx.state, unit, machine.id);
    if (unfenced) {
      return refused("unit-loose", `${unit} may still be running on machine ${unfenced} without a lease`);
    }

    for (const hooks of hooksOf("state")) {
      const refusal = hooks.refusePlacement?.(ctx.state, unit, machine.id);
      if (refusal) return refusal;
    }

    const rival = placementUsing(ctx.state, unit, resources, (placement) => placement.machine !== machine.id);
    if (rival) {
      return refused(
        "resource-held",
        `${unit} needs a resource that ${rival.unit} holds on machine ${rival.machine}`,
      );
    }
  }

  for (const { unit, exclusive, resources, delayS } of command.units) {
    ctx.state.placements.set(unit, {
      unit,
      machine: command.machine,
      bootId: command.bootId,
      generation: ++ctx.state.generation,
      exclusive,
      ...(delayS === undefined ? {} : { delayS }),
      resources,
      since: ctx.at,
    });

    for (const hooks of hooksOf("state")) hooks.placed?.(ctx, unit, command.machine);
    dropRequests(ctx.state, unit, command.machine);
    ctx.state.moves.delete(unit);
    ctx.state.homes.set(unit, command.machine);
    recordPlacement(ctx, unit, command);
    ctx.changes.units.add(unit);
    ctx.tell({ kind: "placed", unit, machine: command.machine, reason: command.reason });
  }

  return done();
}

/** Releases all of the units or none, by a proof that was true when it was proposed. */
export function release(
  ctx: ApplyContext,
  placed: PlacementRefs,
  proof: Proof,
  again: readonly string[] = [],
): Answer {
  if (!arePlacementsCurrent(ctx.state, placed)) return placementsChanged(placed);

  for (const { unit } of placed.units) {
    const placement = ctx.state.placements.get(unit) as Placement;
    recordRelease(ctx, placement, proof);
    ctx.state.placements.delete(unit);
    for (const hooks of hooksOf("state")) hooks.released?.(ctx, placement, proof);
    ctx.changes.proofs.push(proof.kind);
    ctx.changes.units.add(unit);
    ctx.tell({ kind: "released", unit, machine: placed.machine, proof });
  }

  startAgain(ctx, again);
  return done();
}

interface Release {
  readonly held: PlacementRefs;
  readonly proof: Proof;
  /** Units on the same machine that start again, for a final run after the stop. */
  readonly again?: readonly string[];
  /**
   * The units remain as unfenced copies: they have stopped, but systemd may still have them loaded, and no gate keeps them
   * from starting. The key's name is stored in the log.
   */
  readonly isLoose?: true;
}

function releaseStopped(ctx: ApplyContext, command: Release): Answer {
  const { held: placed, proof, again, isLoose } = command;
  const answer = release(ctx, placed, proof, again);
  if (answer.ok && isLoose) for (const { unit } of placed.units) noteUnfencedCopy(ctx, placed.machine, unit);
  return answer;
}

export interface Move {
  readonly to: string;
  /** The units to move, by machine. */
  readonly from: readonly PlacementRefs[];
  /** Services that may leave their newest data behind. */
  readonly lossy?: readonly string[];
  /** The move continues a failover, because the units cannot start where they are. */
  readonly isFailover?: true;
  /** An operator asked for the move. */
  readonly isManual?: true;
  /** The units return, because their last move has failed. */
  readonly failure?: MoveFailure;
  readonly reason: string;
}

/** Begins a planned move. The units are placed on `to` once all of them are released. */
function move(ctx: ApplyContext, command: Move): Answer {
  const to = ctx.state.machines.get(command.to);
  if (to?.status !== "up" || to.isRemoving) {
    return refused("machine-unavailable", `machine ${command.to} cannot accept units now`);
  }

  if (
    !command.from.every((placed) => placed.machine !== command.to && arePlacementsCurrent(ctx.state, placed))
  ) {
    return refused("stale-decision", "the placements changed before the move was committed");
  }

  const { reason, failure } = command;
  for (const { machine, units } of command.from) {
    for (const { unit } of units) {
      ctx.state.moves.set(unit, command.to);
      noteLeaving(ctx, unit, `it was moved: ${reason}`, command);
      ctx.changes.units.add(unit);
      ctx.tell({ kind: "moving", unit, machine, to: command.to, reason, ...(failure && { failure }) });
    }
  }

  for (const hooks of hooksOf("state")) hooks.moving?.(ctx, command);
  return done({ to: to.id, units: command.from.flatMap(({ units }) => units.map(({ unit }) => unit)) });
}

/** Cancels a planned move. Units that have already left the machine are placed there again. */
function cancelMove(
  ctx: ApplyContext,
  { machine, units, reason }: { machine: string; units: readonly string[]; reason: string },
): Answer {
  const { placements, moves } = ctx.state;
  const isThere = (unit: string) => (placements.get(unit)?.machine ?? machine) === machine;
  if (!units.every((unit) => isThere(unit) && (placements.has(unit) || moves.has(unit)))) {
    return refused("stale-decision", "the placements changed before the move was cancelled");
  }

  for (const unit of units) {
    if (!placements.has(unit)) moves.set(unit, machine);
    else if (moves.delete(unit)) clearLeaving(ctx, unit);

    for (const hooks of hooksOf("state")) hooks.moveCancelled?.(ctx, unit, machine);
    ctx.changes.units.add(unit);
    ctx.tell({ kind: "stays", unit, machine, reason });
  }

  return done();
}

/** Restarts units on their machine. */
function renewGeneration(
  ctx: ApplyContext,
  { held: placed, reason, fencedAt }: { held: PlacementRefs; reason: string } & Fence,
): Answer {
  if (!arePlacementsCurrent(ctx.state, placed)) return placementsChanged(placed);

  for (const { unit } of placed.units) {
    startAgain(ctx, [unit]);
    ctx.tell({
      kind: "restarted",
      unit,
      machine: placed.machine,
      reason,
      ...(fencedAt !== undefined && { fencedAt }),
    });

    if (fencedAt !== undefined) for (const hooks of hooksOf("state")) hooks.fenced?.(ctx, unit, fencedAt);
  }

  return done();
}

/** Makes the placements of timers exclusive. Each counts as an unfenced copy until its machine has the gate. */
function joinLease(
  ctx: ApplyContext,
  { held: placed, delayS }: { held: PlacementRefs; delayS?: number },
): Answer {
  if (!arePlacementsCurrent(ctx.state, placed)) return placementsChanged(placed);

  for (const { unit } of placed.units) {
    const placement = ctx.state.placements.get(unit) as Placement;
    if (placement.exclusive || unfencedElsewhere(ctx.state, unit, placed.machine)) continue;

    ctx.state.placements.set(unit, {
      ...placement,
      exclusive: true,
      ...(delayS === undefined ? {} : { delayS }),
    });
    noteUnfencedCopy(ctx, placed.machine, unit);
    ctx.changes.units.add(unit);
  }

  return done();
}

export const restartDecision = (
  { unit, machine, bootId, generation }: Placement,
  reason: string,
): Decision => ({
  kind: "renew-generation",
  held: { machine, bootId, units: [{ unit, generation }] },
  reason,
});

/** Every start of a placed unit has its own generation (lease.md, rule 14). */
export function startAgain(ctx: ApplyContext, units: readonly string[]): void {
  const { state, changes } = ctx;
  for (const unit of units) {
    const placement = state.placements.get(unit);
    if (!placement) continue;

    // Stored logs replay without the placement number.
    const number = inForce(state, "newest-data") ? { stay: placementNumberOf(placement) } : {};
    const { keptStart: _, ...rest } = placement;
    state.placements.set(unit, { ...rest, ...number, generation: ++state.generation });
    for (const hooks of hooksOf("state")) hooks.restarted?.(ctx, unit, placement.machine);
    changes.units.add(unit);
  }
}

/** Whether a machine must be cleared of units and accepts no new ones, for example because it is drained. */
export const isEmptied = (state: ClusterState, machine: MachineRecord): boolean =>
  machine.isDrained || isRebooting(state, machine.id);

export const isRebooting = (state: ClusterState, machine: string): boolean =>
  hooksOf("state").some((hooks) => hooks.isRebooting?.(state, machine));

/** Whether every one of these units is placed on that machine, in that boot and that generation. */
export function arePlacementsCurrent(
  { placements }: ClusterState,
  { machine, bootId, units }: PlacementRefs,
): boolean {
  return units.every(({ unit, generation }) => {
    const placement = placements.get(unit);
    return (
      placement?.machine === machine && placement.bootId === bootId && placement.generation === generation
    );
  });
}

export const placementsChanged = ({ machine }: PlacementRefs): Answer =>
  refused("stale-decision", `the placements on machine ${machine} have changed`);

/** Finds a placement of another unit that holds one of these resources and passes `counts`. */
export function placementUsing(
  state: ClusterState,
  unit: string,
  resources: readonly string[],
  counts: (placement: Placement) => boolean,
): Placement | undefined {
  if (resources.length === 0) return undefined;

  for (const placement of state.placements.values()) {
    if (
      placement.unit !== unit &&
      placement.resources.some((resource) => resources.includes(resource)) &&
      counts(placement)
    ) {
      return placement;
    }
  }

  return undefined;
}

/** Records that `unit` may be running on `machine` without a placement or a lease. */
export function noteUnfencedCopy({ state, changes }: ApplyContext, machine: string, unit: string): void {
  const units = new Set(state.loose.get(machine)).add(unit);
  state.loose.set(machine, [...units]);
  changes.machines.add(machine);
}

/** The leader has observed that the unit is gone from the machine, or now runs there under the lease. */
function forgetUnfencedCopy(
  { state, changes, tell }: ApplyContext,
  { machine, bootId, unit }: { machine: string; bootId: string; unit: string },
): Answer {
  const isRemoved = leftBehind(state, machine) !== undefined;

  // Nothing is started on a machine that was removed, so its boot does not matter.
  if (!isRemoved && state.machines.get(machine)?.bootId !== bootId) return done();

  const left = (state.loose.get(machine) ?? []).filter((other) => other !== unit);
  if (left.length > 0) state.loose.set(machine, left);
  else state.loose.delete(machine);

  if (!isRemoved || left.length > 0) return done();

  changes.machines.add(machine);
  tell({ kind: "cleaned", machine });
  return done();
}

/** Returns a machine that was removed while unreachable, if units may still be running there. */
export const leftBehind = (state: ClusterState, id: string): MachineRecord | undefined =>
  state.loose.has(id) ? state.leftLeases.get(id)?.machine : undefined;

/** Another machine that may run a copy of the unit without a lease. */
export function unfencedElsewhere(state: ClusterState, unit: string, machine: string): string | undefined {
  for (const [other, units] of state.loose) if (other !== machine && units.includes(unit)) return other;
  return undefined;
}
