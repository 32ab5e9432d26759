import { grantConsent, noteDeparture, withdrawConsent } from "../../features/datasets/state/datasets.ts";
import { stayOf } from "../../features/datasets/state/newest-data.ts";
import { isEmptied } from "../../features/maintenance/state/reboots.ts";
import {
  detachedFrom,
  notePlaced,
  noteReleased,
  noteStartAgain,
} from "../../features/volumes/state/volumes.ts";
import { supports } from "../format.ts";
import type { Proof } from "../lease/proof.ts";
import { type ApplyContext, done, refused } from "./apply-context.ts";
import type { CommandOf, Held } from "./command.ts";
import { beginStay, endStay, noteLeaving, noteStaying } from "./placement-history.ts";
import { awaitedMachines } from "./restored-machines.ts";
import type { Answer, ClusterState, Placement } from "./state.ts";
import { noteUnfencedCopy, unfencedElsewhere } from "./unfenced-copies.ts";

/**
 * Puts units on a machine. Refused while one of them, or a device that it mounts, is placed elsewhere: a proof has to
 * release the other placement first, even if its unit was destroyed.
 */
export function place(ctx: ApplyContext, decision: CommandOf<"place">): Answer {
  const machine = ctx.state.machines.get(decision.machine);
  if (machine?.status !== "up" || machine.bootId !== decision.bootId || machine.isRemoving)
    return refused("stale-decision", `machine ${decision.machine} cannot accept units now`);
  for (const { unit, exclusive, resources } of decision.units) {
    if (!ctx.state.units.has(unit)) return refused("stale-decision", `${unit} no longer exists`);
    // A planned move may bring a unit back to a drained machine.
    if (isEmptied(ctx.state, machine) && !decision.isSeated && ctx.state.moves.get(unit) !== machine.id)
      return refused("stale-decision", `machine ${machine.id} is drained`);
    if (ctx.state.placements.has(unit)) return refused("stale-decision", `${unit} is already placed`);
    const [awaited] = exclusive ? awaitedMachines(ctx.state) : [];
    if (awaited) return refused("machine-waits", `${unit} may still be running on machine ${awaited}`);
    const loose = exclusive && unfencedElsewhere(ctx.state, unit, machine.id);
    if (loose)
      return refused("unit-loose", `${unit} may still be running on machine ${loose} without a lease`);
    if (detachedFrom(ctx.state, unit, machine.id))
      return refused(
        "volume-detaching",
        `the volume of ${unit} is being detached from machine ${machine.id}`,
      );
    const rival = holderOf(ctx.state, unit, resources, (placement) => placement.machine !== machine.id);
    if (rival)
      return refused(
        "resource-held",
        `${unit} needs a resource that ${rival.unit} holds on machine ${rival.machine}`,
      );
  }
  for (const { unit, exclusive, resources, delayS } of decision.units) {
    ctx.state.placements.set(unit, {
      unit,
      machine: decision.machine,
      bootId: decision.bootId,
      generation: ++ctx.state.generation,
      exclusive,
      ...(delayS === undefined ? {} : { delayS }),
      resources,
      since: ctx.at,
    });
    notePlaced(ctx.state, unit, decision.machine);
    withdrawConsent(ctx, unit, decision.machine);
    ctx.state.moves.delete(unit);
    ctx.state.homes.set(unit, decision.machine);
    beginStay(ctx, unit, decision.machine, decision.reason);
    ctx.changes.units.add(unit);
    ctx.tell({ kind: "placed", unit, machine: decision.machine, reason: decision.reason });
  }
  return done();
}

/** Releases all of the units or none, by a proof that was true when it was proposed. */
export function release(ctx: ApplyContext, held: Held, proof: Proof, again: readonly string[] = []): Answer {
  if (!isHeld(ctx.state, held)) return heldChanged(held);
  for (const { unit } of held.units) {
    const placement = ctx.state.placements.get(unit) as Placement;
    endStay(ctx, placement, proof);
    noteDeparture(ctx, placement, proof);
    ctx.state.placements.delete(unit);
    ctx.state.ailments.delete(unit);
    noteReleased(ctx.state, unit, held.machine, proof);
    ctx.changes.proofs.push(proof.kind);
    ctx.changes.units.add(unit);
    ctx.tell({ kind: "released", unit, machine: held.machine, proof });
  }
  startAgain(ctx, again);
  return done();
}

export function releaseStopped(ctx: ApplyContext, command: CommandOf<"release">): Answer {
  const { held, proof, again, isLoose } = command;
  const answer = release(ctx, held, proof, again);
  if (answer.ok && isLoose) for (const { unit } of held.units) noteUnfencedCopy(ctx, held.machine, unit);
  return answer;
}

type Move = CommandOf<"move">;
type Stay = CommandOf<"stay">;

/** From now on the units leave their machines for `to`. Each is placed there once all of them are released. */
export function move(ctx: ApplyContext, order: Move): Answer {
  const to = ctx.state.machines.get(order.to);
  if (to?.status !== "up" || to.isRemoving)
    return refused("machine-unavailable", `machine ${order.to} cannot accept units now`);
  if (!order.from.every((held) => held.machine !== order.to && isHeld(ctx.state, held)))
    return refused("stale-decision", "the placements changed before the move was committed");
  for (const { machine, units } of order.from)
    for (const { unit } of units) {
      ctx.state.moves.set(unit, order.to);
      noteLeaving(ctx, unit, `it was moved: ${order.reason}`, order.isFailover);
      ctx.changes.units.add(unit);
      ctx.tell({ kind: "moving", unit, machine, to: order.to, reason: order.reason });
    }
  grantConsent(ctx, order.lossy);
  return done({ to: to.id, units: order.from.flatMap(({ units }) => units.map(({ unit }) => unit)) });
}

/** Takes a planned move back, and records why. Units that have left the machine already are placed there again. */
export function keepHere(ctx: ApplyContext, { machine, units, reason }: Stay): Answer {
  const { placements, moves } = ctx.state;
  const isThere = (unit: string) => (placements.get(unit)?.machine ?? machine) === machine;
  if (!units.every((unit) => isThere(unit) && (placements.has(unit) || moves.has(unit))))
    return refused("stale-decision", "the placements changed before the move was cancelled");
  for (const unit of units) {
    if (!placements.has(unit)) moves.set(unit, machine);
    else if (moves.delete(unit)) noteStaying(ctx, unit);
    withdrawConsent(ctx, unit, machine);
    ctx.changes.units.add(unit);
    ctx.tell({ kind: "stays", unit, machine, reason });
  }
  return done();
}

/** A new start in the same place. */
export function renewGeneration(ctx: ApplyContext, held: Held, reason: string): Answer {
  if (!isHeld(ctx.state, held)) return heldChanged(held);
  for (const { unit } of held.units) {
    startAgain(ctx, [unit]);
    ctx.tell({ kind: "restarted", unit, machine: held.machine, reason });
  }
  return done();
}

/** Every start of a placed unit has its own generation (lease.md, rule 14). */
export function startAgain({ state, changes }: ApplyContext, units: readonly string[]): void {
  for (const unit of units) {
    const placement = state.placements.get(unit);
    if (!placement) continue;
    // Older members apply the same entry without stays.
    const stay = supports(state, "newest-data") ? { stay: stayOf(placement) } : {};
    const { keptStart: _, ...rest } = placement;
    state.placements.set(unit, { ...rest, ...stay, generation: ++state.generation });
    noteStartAgain(state, unit, placement.machine);
    changes.units.add(unit);
  }
}

/** Whether every one of these units is placed on that machine, in that boot and that generation. */
export function isHeld({ placements }: ClusterState, { machine, bootId, units }: Held): boolean {
  return units.every(({ unit, generation }) => {
    const placement = placements.get(unit);
    return (
      placement?.machine === machine && placement.bootId === bootId && placement.generation === generation
    );
  });
}

export const heldChanged = ({ machine }: Held): Answer =>
  refused("stale-decision", `the placements on machine ${machine} have changed`);

/** Another unit's placement that holds one of these devices, among those that count. */
export function holderOf(
  state: ClusterState,
  unit: string,
  resources: readonly string[],
  counts: (placement: Placement) => boolean,
): Placement | undefined {
  if (resources.length === 0) return undefined;
  for (const placement of state.placements.values())
    if (
      placement.unit !== unit &&
      placement.resources.some((resource) => resources.includes(resource)) &&
      counts(placement)
    )
      return placement;
  return undefined;
}
