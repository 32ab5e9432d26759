// Users ask why a unit left a machine, and how long it was down. The state therefore keeps the recent placements of
// each unit, with the reasons for which they began and ended. The commands in placements.ts call these functions to
// record them.

import type { Proof } from "../lease/proof.ts";
import type { ApplyContext } from "./command.ts";
import type { Move } from "./placements.ts";
import { inForce } from "./replay.ts";
import { mayHaveStoppedEarlier } from "./returns.ts";
import type { ClusterState, Placement } from "./state.ts";
import { changeGenerationOf } from "./unit-requests.ts";

/** The number of history entries that are kept for one unit, including the current one. */
export const HISTORY_MAX = 10;

/** The rule by which the scheduler chose a machine. */
export type PlacementBasis =
  | { readonly kind: "move" | "failover" | "instances" | "load" }
  | { readonly kind: "peer"; readonly unit: string }
  | { readonly kind: "metadata"; readonly keys: readonly string[] };

/** The unit that made a planned move fail. */
export interface MoveFailure {
  readonly unit: string;
  readonly why: string;
}

/** One placement of a unit, up to the proof that it has stopped. The times are wall-clock times. */
export interface HistoryEntry {
  readonly machine: string;
  /** The machine's address at that time, because the machine may have been removed since. */
  readonly address: string;
  /** See `placementNumberOf`. Stored entries may lack it. */
  readonly generation?: number;
  /** As in its placement. */
  readonly delayS?: number;
  /** When it was placed, in milliseconds since the epoch. It does not say whether the unit ran. */
  readonly since: number;
  /** Why it was placed there. */
  readonly reason: string;
  /** Stored entries may lack it. */
  readonly basis?: PlacementBasis;
  /** The planned move that ends this placement, if one has begun. */
  readonly leaving: {
    readonly at: number;
    readonly why: string;
    readonly isFailover?: true;
    readonly isManual?: true;
  } | null;
  readonly left: Leaving | null;
}

/** `outage`: the machine was lost, rebooted or shut down. `failed-start`: a failover went on to the next machine. */
type LeavingCause = "outage" | "failed-start" | "planned";

interface Leaving {
  readonly at: number;
  /** Stored entries may lack it. Read it with `causeOf`. */
  readonly cause?: LeavingCause;
  readonly why: string;
  readonly proof: Proof["kind"];
  /** The description of the proof. */
  readonly proven: string;
  /**
   * The start of the downtime: the silence of the machine, the decision to move the unit, or else its confirmed stop.
   * Null if the unit was not launched.
   */
  readonly awayFrom: number | null;
  /** The downtime may have begun before `awayFrom`. */
  readonly isLowerBound?: true;
  /** The unit was in a crash loop when it left. */
  readonly wasFailing?: true;
}

/**
 * The generation in which the unit was placed on its machine. It increases with each placement, but not with restarts on
 * the same machine.
 */
export const placementNumberOf = ({ stay, generation }: Pick<Placement, "stay" | "generation">): number =>
  stay ?? generation;

export function recordPlacement(
  ctx: ApplyContext,
  unit: string,
  { machine, reason, basis }: Pick<HistoryEntry, "machine" | "reason" | "basis">,
): void {
  const { state, at } = ctx;
  const address = state.machines.get(machine)?.address ?? "";
  const generation = inForce(state, "newest-data") ? state.placements.get(unit)?.generation : undefined;
  const delayS = state.placements.get(unit)?.delayS;

  const placed = {
    ...(generation === undefined ? {} : { generation }),
    ...(delayS === undefined ? {} : { delayS }),
    ...(basis && { basis }),
  };

  const entry: HistoryEntry = { machine, address, ...placed, since: at, reason, leaving: null, left: null };
  state.stays.set(unit, [...(state.stays.get(unit) ?? []), entry].slice(-HISTORY_MAX));
}

/**
 * The earliest generation whose process may keep running without a restart. This applies if the unit was released only
 * because its machine was unreachable, has not been placed elsewhere since, and no restart was requested.
 */
export function runsOnSince(state: ClusterState, placement: Placement): number | undefined {
  const { unit, machine, generation, exclusive } = placement;
  const [before, present] = (state.stays.get(unit) ?? []).slice(-2);
  const isBack = before?.machine === machine && before.left?.proof === "lease-bound";
  if (exclusive || !isBack || present?.generation !== generation) return undefined;

  const record = state.units.get(unit);
  const asked = record ? changeGenerationOf(record) : generation;
  return before.generation === undefined ? undefined : Math.max(before.generation, asked);
}

export function noteLeaving(
  { state, at }: ApplyContext,
  unit: string,
  why: string,
  { isFailover, isManual }: Pick<Move, "isFailover" | "isManual"> = {},
): void {
  const leaving = {
    at,
    why,
    ...(isFailover && inForce(state, "leaving-causes") && { isFailover }),
    ...(isManual && { isManual }),
  };

  updateCurrent(state, unit, (entry) => ({ ...entry, leaving }));
}

/** A stored entry without `cause` has only a sentence, whose wording is frozen here. */
export function causeOf({ cause, proof, why }: Leaving): LeavingCause {
  if (cause) return cause;
  if (why.includes("the failover continues")) return "failed-start";
  return proof !== "stopped" || why === "its machine shut down" ? "outage" : "planned";
}

/** The prefix of the message for a cancelled move. */
export const cancelledMovePrefix = (unit: string, machine: string): string =>
  `${unit} stays on machine ${machine}: `;

/** A stored event, which may lack `reason`, or one from the API. */
interface MoveEvent {
  readonly kind: string;
  readonly unit?: string | undefined;
  readonly machine?: string | undefined;
  readonly reason?: string | null | undefined;
  readonly message?: string;
  readonly failure?: MoveFailure | undefined;
}

const lastOfMove = (events: readonly MoveEvent[], units: readonly string[]): MoveEvent | undefined =>
  events.findLast(({ kind, unit = "" }) => (kind === "moving" || kind === "stays") && units.includes(unit));

/** Why the last planned move of these units was cancelled, or undefined if it was not. */
export function whyMoveCancelled(events: readonly MoveEvent[], units: readonly string[]): string | undefined {
  const last = lastOfMove(events, units);
  if (last?.kind !== "stays") return undefined;
  return last.reason ?? last.message?.slice(cancelledMovePrefix(last.unit ?? "", last.machine ?? "").length);
}

/** The reason for the move that returns a group after a failed move. */
export const reasonForRevert = (unit: string, why: string): string =>
  `${unit} did not become active there: ${why}`;

/** If the last move of these units was a return after a failed move: the unit that failed, and why. */
export function failureOfMove(
  events: readonly MoveEvent[],
  units: readonly string[],
): MoveFailure | undefined {
  const last = lastOfMove(events, units);
  if (last?.failure) return last.failure;

  // A stored event without `failure` has only a sentence, whose wording is frozen here.
  const text = last?.kind === "moving" ? (last.reason ?? last.message ?? "") : "";
  const [, unit, why] = /(?:^|: )(\S+) did not become active there: (.*)$/s.exec(text) ?? [];
  return unit === undefined || why === undefined ? undefined : { unit, why };
}

export function clearLeaving({ state }: ApplyContext, unit: string): void {
  updateCurrent(state, unit, (entry) => ({ ...entry, leaving: null }));
}

/** Must be called before the unit, its placement or its machine changes. */
export function recordRelease({ state, at }: ApplyContext, placement: Placement, proof: Proof): void {
  const { unit } = placement;
  updateCurrent(state, unit, (entry) => {
    const wasToRun = state.units.get(unit)?.desired === "launched";
    const awayFrom = wasToRun ? awayFromOf(state, placement, entry, at) : null;
    const why = whyLeft(state, placement, entry, proof);
    const proven = describeProof(proof, state);
    const isUncertain = proof.kind !== "stopped" && mayHaveStoppedEarlier(state, placement);
    const bound = isUncertain && inForce(state, "uncertain-outages") && { isLowerBound: true as const };
    const left = { at, why, proof: proof.kind, proven, awayFrom, ...bound };

    if (!inForce(state, "leaving-causes")) return { ...entry, left };
    return { ...entry, left: { ...left, cause: causeOfLeaving(state, placement, entry, proof) } };
  });
}

/** Must be called after `recordRelease`. */
export function recordEarlierFailure(state: ClusterState, unit: string): void {
  const history = state.stays.get(unit) ?? [];
  const last = history.at(-1);
  if (last?.left && inForce(state, "earlier-failures")) {
    state.stays.set(unit, history.with(-1, { ...last, left: { ...last.left, wasFailing: true } }));
  }
}

function causeOfLeaving(
  state: ClusterState,
  { unit, machine }: Placement,
  entry: HistoryEntry,
  proof: Proof,
): LeavingCause {
  if (proof.kind !== "stopped") return "outage";
  if (entry.leaving) return entry.leaving.isFailover ? "failed-start" : "planned";

  const isUnloaded = state.units.get(unit)?.desired === "inactive";
  return !isUnloaded && state.machines.get(machine)?.status === "draining" ? "outage" : "planned";
}

function updateCurrent(state: ClusterState, unit: string, next: (entry: HistoryEntry) => HistoryEntry): void {
  const history = state.stays.get(unit);
  const last = history?.at(-1);
  if (history && last && last.left === null) state.stays.set(unit, [...history.slice(0, -1), next(last)]);
}

/** A suspicion applies only to the boot in which it arose. From then on it is unknown whether the unit runs. */
function awayFromOf(
  state: ClusterState,
  { machine, bootId }: Placement,
  entry: HistoryEntry,
  at: number,
): number {
  const suspected = state.machines.get(machine)?.suspected;
  if (suspected?.bootId === bootId) return suspected.silentSince ?? suspected.at;
  return entry.leaving?.at ?? at;
}

function whyLeft(
  state: ClusterState,
  { unit, machine: id }: Placement,
  entry: HistoryEntry,
  proof: Proof,
): string {
  const machine = state.machines.get(id);
  switch (proof.kind) {
    case "operator":
    case "fence-device":
    case "lease-bound":
      return `its machine was lost: ${machine?.statusReason ?? "no answer"}`;
    case "new-boot":
      return "its machine was rebooted";
    case "stopped":
      if (entry.leaving) return entry.leaving.why;
      if (state.units.get(unit)?.desired === "inactive") return "it was unloaded";
      if (machine?.status === "draining") return "its machine shut down";
      if (machine?.isRemoving) return "its machine is being removed";

      return "its placement constraints changed";
  }
}

const anchors = {
  renewal: "the last renewal was sent",
  suspicion: "the machine became suspect",
  election: "the leader was elected",
};

/** The proof in one sentence for people. A sentence that is stored in a state must keep the wording of its format. */
export function describeProof(proof: Proof, storedIn?: ClusterState): string {
  const { machine } = proof;
  switch (proof.kind) {
    case "stopped":
      return `systemd on ${machine} acknowledged the stop`;
    case "new-boot":
      return `machine ${machine} rebooted (boot ID ${proof.now}) and is not running the unit`;
    case "fence-device":
      return `${proof.device} reported that machine ${machine} is powered off`;
    case "lease-bound":
      return `the lease of ${machine} has expired: ${seconds(proof.waitedMs)} since ${anchors[proof.since]}`;
    case "operator": {
      const isDated = proof.earlyMs > 0 || (storedIn && !inForce(storedIn, "uncertain-outages"));
      const when = isDated ? `, ${seconds(proof.earlyMs)} before the failover delay ended` : "";
      return `${proof.operator} confirmed that machine ${machine} is down${when}`;
    }
  }
}

const seconds = (ms: number) => `${(ms / 1000).toFixed(1)} s`;
