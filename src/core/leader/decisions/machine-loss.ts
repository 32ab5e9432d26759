// When a machine stops answering, its exclusive units may still be running there. This file decides when it becomes
// suspect, and when its lease has certainly expired, so that those units may start elsewhere (`decideTakeover`). It
// also decides on holds, which let a lease last without renewals. ../../lease/bound.ts does the arithmetic, and
// docs/internals/lease.md numbers the rules.

import type { CommandOf, Decision, PlacementRefs } from "../../cluster/command.ts";
import { currentHold, type Hold, hasEndlessHold, hasObsoleteHold } from "../../cluster/leases.ts";
import { isObeying } from "../../cluster/machines.ts";
import type { ClusterState, MachineRecord, Placement } from "../../cluster/state.ts";
import {
  endlessMs,
  isEndless,
  maintenanceMaxMs,
  safeTakeoverAt,
  takeoverAfter,
  waitFor,
} from "../../lease/bound.ts";
import type { Proof } from "../../lease/proof.ts";
import type { Registration } from "../../machine/link.ts";
import { isAnyAt } from "../../raft/address.ts";
import type { ClusterMember } from "../../raft/consensus.ts";
import { failoverDelayMs, isExclusive, localData } from "../../schedule/exclusive.ts";
import { isGlobalLoadedOn } from "../../schedule/fleet-rules.ts";
import type { View } from "../../schedule/view.ts";
import { setupWaitMsMax } from "../machines/setup-queue.ts";
import type { Verdict } from "../queue.ts";
import type { ObservedMachine, Situation } from "./situation.ts";

/** The wall clock only decides when a maintenance ends. Safety rests on the holds, which do not use it. */
const maintenanceLeftMs = ({ view, wallMs }: Situation): number =>
  Math.min(Math.max(0, (view.state.maintenance?.until ?? 0) - wallMs), maintenanceMaxMs);

export function decideMaintenanceEnd(now: Situation): Verdict<Decision> {
  const { maintenance } = now.view.state;
  if (!maintenance) return {};

  const againMs = maintenanceLeftMs(now);
  return againMs > 0 ? { againMs } : { task: { kind: "maintenance-over", until: maintenance.until } };
}

/**
 * Grants a connected machine its hold. The clock reading is older than the proposal, so the hold ends within `termMs` of the
 * moment at which any member applies it (lease.md, rule 21).
 */
export function decideHold(
  now: Situation,
  id: string,
  link: Pick<Registration, "reading" | "inventory"> | undefined,
  voters: readonly ClusterMember[],
): Verdict<Decision> {
  const machine = now.view.state.machines.get(id);
  if (!link || !machine?.isExclusiveCapable || !isObeying(machine)) return {};

  const { bootId } = link.inventory;
  const { machineCs } = link.reading;
  const next = nextHold(now, machine, machineCs, voters);
  if (!next) return {};

  const latestCs = Math.max(next.untilCs, machine.hold?.bootId === bootId ? machine.hold.latestCs : 0);
  const terms = { ...next, bootId, latestCs, termMs: Math.max(0, (latestCs - machineCs) * 10) };
  return { task: { kind: "hold", machine: id, terms } };
}

/** The hold that must replace the machine's present one, if any (lease.md, rules 21 and 26). */
function nextHold(
  now: Situation,
  machine: MachineRecord,
  machineCs: number,
  voters: readonly ClusterMember[],
): Pick<Hold, "maintenance" | "until" | "untilCs"> | undefined {
  const { state } = now.view;
  const current = currentHold(state, machine);
  const isNeededForQuorum = voters.length < 3 && isAnyAt(voters, machine.address);
  if (isNeededForQuorum) {
    return current && hasEndlessHold(machine)
      ? undefined
      : { maintenance: 0, until: 0, untilCs: endlessMs / 10 };
  }

  const leftMs = maintenanceLeftMs(now);
  if (!state.maintenance || leftMs === 0) {
    return hasEndlessHold(machine) ? { maintenance: 0, until: 0, untilCs: 0 } : undefined;
  }

  const { id, until } = state.maintenance;
  return current?.until === until
    ? undefined
    : { maintenance: id, until, untilCs: machineCs + Math.floor(leftMs / 10) };
}

/** What the machine proves about its hold if it accepts a renewal that is sent now. */
export function holdAcknowledgement(state: ClusterState, machine: MachineRecord): Decision | undefined {
  const { id, hold } = machine;
  if (!hold) return undefined;

  const isOver = hasObsoleteHold(state, machine);
  const isNews = isOver || (currentHold(state, machine) && !hold.isAcknowledged);
  return isNews ? { kind: "hold-acknowledged", machine: id, grant: hold.grant, isOver } : undefined;
}

/**
 * How long a new leader waits for a machine to accept it before the machine is suspect, as a share of the TTL. The lease from the
 * earlier leader is nearly over by then, and a takeover takes longer than this anyway.
 */
const FIRST_CONTACT_PER_TTL = 5 / 6;

/** How long a machine that has accepted a new leader may take to become ready, in milliseconds. */
export const READY_MS_MAX = 8_000;

/** A setup reads the files and properties of every unit. This allows for a leader and a machine that are both overloaded. */
export const readUnitsMsMax = (view: View, machine: string): number => 100 * view.placedOn(machine).size;

/** A long lease indicates slow machines. */
const readyLimitMs = (view: View, machine: string): number =>
  Math.max(READY_MS_MAX, 2 * view.state.lease.ttlMs, readUnitsMsMax(view, machine));

export type TakeoverTask =
  | { readonly do: "suspect"; readonly reason: string }
  | { readonly do: "take-over"; readonly losses: readonly Loss[] };

type Loss = CommandOf<"lose">;

/**
 * First suspects a machine that this leader cannot reach, and releases its units once its lease has certainly expired. Other
 * proofs release them sooner: a fencing device (fencing.ts), an operator's confirmation (requests/requests.ts), or a new boot
 * (machines/controller.ts).
 */
export function decideTakeover(now: Situation, id: string): Verdict<TakeoverTask> {
  const machine = now.view.state.machines.get(id);
  const seen = now.machines.get(id);
  if (!machine || !seen || machine.status === "enrolled") return {};
  if (isObeying(machine)) return decideSuspicion(now, id, seen);
  if (now.view.state.maintenance) return {};

  const bound = boundOf(now, machine);

  // A new leader may well reach a machine that was suspect for long.
  const dueMs = seen.phase === "connecting" ? Math.max(bound.atMs, contactEndsMs(now, id, seen)) : bound.atMs;
  const atMs = afterStall(now, dueMs);
  if (now.nowMs < atMs) return { againMs: atMs - now.nowMs };

  const leftMs = (unit: string) => afterStall(now, freeAtMs(now, machine, bound, unit)) - now.nowMs;
  const all = placementsUnderLease(now.view, machine);
  const waits = all.flatMap(({ units }) => units.map(({ unit }) => leftMs(unit))).filter((ms) => ms > 0);

  const due = all.map((placed) => ({
    ...placed,
    units: placed.units.filter(({ unit }) => leftMs(unit) <= 0),
  }));

  const losses = lossesOf(now.view, machine, due, ({ bootId }) => ({
    kind: "lease-bound",
    machine: id,
    bootId,
    since: bound.since,
    waitedMs: Math.round(now.nowMs - bound.fromMs),
  }));

  const again = waits.length === 0 ? {} : { againMs: Math.min(...waits) };

  // An endless delay must not postpone what waits for the status `lost`, such as the replacement of standbys. A machine with an
  // endless hold is alive, because its member is a part of the quorum.
  if (waits.every(isEndless) && !hasEndlessHold(machine)) {
    return losses.length === 0 ? again : { task: { do: "take-over", losses } };
  }

  const partial = losses.flatMap((loss) =>
    loss.held.units.length > 0 ? { ...loss, isPartial: true as const } : [],
  );
  return partial.length === 0 ? again : { task: { do: "take-over", losses: partial } };
}

/** A stall that begins this long after a deadline no longer postpones it, or a slow leader would never fail a dead machine over. */
const STALLS_MS_MAX = 60_000;

/** Postpones a deadline until a stalled leader has given the machines as long to answer as a new leader does (lease.md, rule 30). */
function afterStall({ stall, view }: Situation, dueMs: number): number {
  if (!stall || stall.fromMs > dueMs + STALLS_MS_MAX) {
    return dueMs;
  }

  return Math.max(dueMs, stall.untilMs + view.state.lease.ttlMs * FIRST_CONTACT_PER_TTL);
}

/** When a unit may start elsewhere: its delay follows the bound, and the hold if the unit is exclusive (lease.md, rules 19 and 21). */
function freeAtMs(now: Situation, machine: MachineRecord, bound: Bound, unit: string): number {
  const { hold, leaseInForce, id } = machine;
  const errors = now.clockErrors(machine);
  const { machines, placements } = now.view.state;

  // The release of a non-exclusive unit from the only machine would just take away its name and routes.
  const isUnderHold = hold !== undefined && (placements.get(unit)?.exclusive || machines.size === 1);
  const holdEndsMs = isUnderHold
    ? takeoverAfter(now.holdGrantedMs(id) ?? now.nowMs, leaseInForce, errors, hold.termMs)
    : 0;
  return Math.max(bound.atMs, holdEndsMs) + waitFor(failoverDelayMs(now.view, unit, leaseInForce), errors);
}

/** Until when a machine that this leader has never reached may become ready. */
const contactEndsMs = (
  { view }: Situation,
  id: string,
  { obeysSinceMs, keptSinceMs }: ObservedMachine,
): number =>
  obeysSinceMs === undefined
    ? keptSinceMs + view.state.lease.ttlMs * FIRST_CONTACT_PER_TTL
    : obeysSinceMs + setupWaitMsMax(view.state.machines.size) + readyLimitMs(view, id);

function decideSuspicion(now: Situation, id: string, seen: ObservedMachine): Verdict<TakeoverTask> {
  const { nowMs } = now;
  const { phase, obeysSinceMs, toleratedUntilMs, problem } = seen;

  const suspectAt = (atMs: number, reason: string): Verdict<TakeoverTask> =>
    nowMs < atMs ? { againMs: atMs - nowMs } : { task: { do: "suspect", reason } };

  if (phase === "ready") return {};

  // A machine that has accepted this leader again will either become ready or be disconnected again.
  if (phase === "away") {
    return obeysSinceMs === undefined ? suspectAt(toleratedUntilMs, problem ?? "no connection") : {};
  }

  const isSilent = obeysSinceMs === undefined;
  const reason = isSilent
    ? "the leader has not been able to connect"
    : `not ready after ${readyLimitMs(now.view, id) / 1000} s`;
  return suspectAt(afterStall(now, contactEndsMs(now, id, seen)), reason);
}

/**
 * Milliseconds from now until a unit of a suspect machine may be taken over, which may be endless. Without `unit`, until the
 * last finite wait ends. Undefined: the machine is not suspect.
 */
export function takeoverInMs(now: Situation, id: string, unit?: string): number | undefined {
  const machine = awayMachine(now.view, id);
  if (!machine) return undefined;

  const bound = boundOf(now, machine);
  const units = unit === undefined ? [...now.view.placedOn(id)] : [unit];
  const times = units.map((one) => freeAtMs(now, machine, bound, one));
  const atMs = Math.max(bound.atMs, ...times.filter((ms) => unit !== undefined || !isEndless(ms)));

  return Math.max(maintenanceLeftMs(now), atMs - now.nowMs);
}

/** Explains an endless wait for a machine, and how to end it. */
export function whyNoFailover({ hold, name, id }: MachineRecord): string {
  const cause = isEndless(hold?.termMs) ? "fewer than three members" : "FailoverDelay=infinity";
  return `no automatic failover with ${cause}; if the machine is powered off, run: flotillactl machine confirm-dead ${name ?? id.slice(0, 8)}`;
}

/** The machine, if its lease is not renewed at present. */
function awayMachine(view: View, id: string): MachineRecord | undefined {
  const machine = view.state.machines.get(id);
  return machine && machine.status !== "enrolled" && !isObeying(machine) ? machine : undefined;
}

interface Bound {
  readonly atMs: number;
  readonly since: "renewal" | "suspicion" | "election";
  readonly fromMs: number;
}

/** When the last lease of a machine has certainly ended, and from which moment that is counted. */
function boundOf(now: Situation, machine: MachineRecord): Bound {
  const { electedMs } = now;
  const [lease, errors] = [machine.leaseInForce, now.clockErrors(machine)];
  const sentMs = now.machines.get(machine.id)?.lease.sentUntilMs();

  // An earlier leader confirmed all that it sent before the present one was elected, and before the suspicion arrived here. The
  // leader of another cluster sent its last renewal before we registered there, and so before the suspicion.
  const { termMs = 0, isForeign = false } = machine.granted ?? {};
  const suspectedMs = now.suspectedSinceMs(machine.id) ?? (isForeign ? now.nowMs : electedMs);
  const fromMs = isForeign ? suspectedMs : Math.min(suspectedMs, electedMs);
  const since = isForeign || fromMs < electedMs ? "suspicion" : "election";
  const atMs = takeoverAfter(fromMs, lease, errors, Math.max(termMs, lease.ttlMs));
  const ofOthers: Bound = { atMs, since, fromMs };

  if (sentMs === undefined) return ofOthers;

  const ownMs = safeTakeoverAt(sentMs, lease, errors);

  // The earlier leader's lease may have been longer than ours, and perhaps none of ours has arrived.
  return ownMs < ofOthers.atMs ? ofOthers : { atMs: ownMs, since: "renewal", fromMs: sentMs - lease.ttlMs };
}

/** The commands that release all units of a machine that a fencing device has powered off. */
export function lossesByDevice(view: View, id: string, device: string): readonly Loss[] {
  const machine = awayMachine(view, id);
  if (!machine) return [];

  return lossesOf(view, machine, placementsByBoot(view, machine), ({ bootId }) => ({
    kind: "fence-device",
    machine: id,
    bootId,
    device,
  }));
}

function lossesOf(
  view: View,
  machine: MachineRecord,
  byBoot: readonly PlacementRefs[],
  proofOf: (placed: PlacementRefs) => Proof,
): Loss[] {
  const globals = [...view.catalog.globals].filter((unit) => isGlobalLoadedOn(view, unit, machine));
  const runOn = globals.length > 0 ? { globals } : {};
  return byBoot
    .filter(({ units }) => machine.status !== "lost" || units.length > 0)
    .map((placed) => ({ kind: "lose", held: placed, proof: proofOf(placed), ...runOn }));
}

/**
 * The units placed on a machine, grouped by boot. The machine may have rebooted and disconnected again before the units of the
 * earlier boot were released.
 */
export function placementsByBoot(
  view: View,
  machine: MachineRecord,
  counts: (placement: Placement) => boolean = () => true,
): readonly PlacementRefs[] {
  const byBoot = new Map<string, PlacementRefs["units"]>([[machine.bootId ?? "", []]]);
  for (const unit of view.placedOn(machine.id)) {
    const placement = view.state.placements.get(unit);
    if (!placement || !counts(placement)) continue;

    const { bootId, generation } = placement;
    byBoot.set(bootId, [...(byBoot.get(bootId) ?? []), { unit, generation }]);
  }

  return [...byBoot].map(([bootId, units]) => ({ machine: machine.id, bootId, units }));
}

/**
 * The units that the expiry of the lease releases. A unit that started before it became exclusive keeps running without the
 * lease, so it is excluded. A unit with data on the machine's own disk waits for its machine, and may keep running meanwhile.
 */
export const placementsUnderLease = (view: View, machine: MachineRecord): readonly PlacementRefs[] =>
  placementsByBoot(view, machine, ({ unit, exclusive }) => {
    if (!exclusive && isExclusive(view.catalog, unit)) return false;
    return machine.isRemoving || localData(view, [unit]).length === 0;
  });
