import { supports } from "../format.ts";
import { describeProof, type Proof } from "../lease/proof.ts";
import type { ApplyContext } from "./command.ts";
import { earlierTexts } from "./hooks.ts";
import type { ClusterState, Placement } from "./state.ts";

/** How many stays of one unit are remembered, with the current one. */
export const HISTORY_MAX = 10;

/** A unit's time on a machine, from its placement to the proof that it is gone. Times are for people. */
export interface HistoryEntry {
  readonly machine: string;
  /** The machine's address then. The machine may be removed since. */
  readonly address: string;
  /** The number of the stay: see `placementNumberOf`. Absent if an older member recorded it. */
  readonly generation?: number;
  /** As in its placement. */
  readonly delayS?: number;
  /** When it was placed, in milliseconds since the epoch. It does not say whether the unit ran. */
  readonly since: number;
  /** Why it was placed there. */
  readonly reason: string;
  /** The planned move away from here. */
  readonly leaving: { readonly at: number; readonly why: string; readonly isFailover?: true } | null;
  readonly left: Leaving | null;
}

/** `outage`: the machine was lost, rebooted or shut down. `failed-start`: a failover went on to the next machine. */
type LeavingCause = "outage" | "failed-start" | "planned";

interface Leaving {
  readonly at: number;
  /** Absent if an older format recorded it. Read it with `causeOf`. */
  readonly cause?: LeavingCause;
  readonly why: string;
  readonly proof: Proof["kind"];
  /** The proof in words. */
  readonly proven: string;
  /**
   * Since when it was down: since the suspicion of its machine, the decision to move it, or else its confirmed stop. Null:
   * nobody wanted it to run.
   */
  readonly awayFrom: number | null;
}

/**
 * The number of a placement's stay: the generation in which the unit was placed there. It only grows, and later starts in
 * the same place do not change it.
 */
export const placementNumberOf = ({ stay, generation }: Pick<Placement, "stay" | "generation">): number =>
  stay ?? generation;

export function recordPlacement(ctx: ApplyContext, unit: string, machine: string, reason: string): void {
  const { state, at } = ctx;
  const address = state.machines.get(machine)?.address ?? "";
  const generation = supports(state, "newest-data") ? state.placements.get(unit)?.generation : undefined;
  const delayS = state.placements.get(unit)?.delayS;
  const placed = {
    ...(generation === undefined ? {} : { generation }),
    ...(delayS === undefined ? {} : { delayS }),
  };
  const stay: HistoryEntry = { machine, address, ...placed, since: at, reason, leaving: null, left: null };
  state.stays.set(unit, [...(state.stays.get(unit) ?? []), stay].slice(-HISTORY_MAX));
}

/**
 * The first generation of a unit that may keep running as it is: it was released only because nobody reached its machine,
 * was placed nowhere else since, and nobody asked for another start. Undefined: a new start is wanted.
 */
export function runsOnSince(state: ClusterState, placement: Placement): number | undefined {
  const { unit, machine, generation, exclusive } = placement;
  const [before, present] = (state.stays.get(unit) ?? []).slice(-2);
  const isBack = before?.machine === machine && before.left?.proof === "lease-bound";
  if (exclusive || !isBack || present?.generation !== generation) return undefined;
  const asked = state.units.get(unit)?.generation ?? generation;
  return before.generation === undefined ? undefined : Math.max(before.generation, asked);
}

export function noteLeaving({ state, at }: ApplyContext, unit: string, why: string, isFailover?: true): void {
  const leaving = { at, why, ...(isFailover && supports(state, "leaving-causes") && { isFailover }) };
  changeStay(state, unit, (stay) => ({ ...stay, leaving }));
}

/** Formats before "leaving-causes" stored only a sentence, whose wording is frozen here. */
export function causeOf({ cause, proof, why }: Leaving): LeavingCause {
  if (cause) return cause;
  if (why.includes("the failover continues")) return "failed-start";
  return proof !== "stopped" || why === "its machine shut down" ? "outage" : "planned";
}

/** The beginning of an event that says why a unit stays where it is. */
export const staysOn = (unit: string, machine: string): string => `${unit} stays on machine ${machine}: `;

/** A stored event, which has a `reason` from format 11 on, or one from the API. */
interface Told {
  readonly kind: string;
  readonly unit?: string | undefined;
  readonly machine?: string | undefined;
  readonly reason?: string | null;
  readonly message?: string;
}

const lastOfMove = (events: readonly Told[], units: readonly string[]): Told | undefined =>
  events.findLast(({ kind, unit = "" }) => (kind === "moving" || kind === "stays") && units.includes(unit));

/** Why the last planned move of these units was taken back; undefined: it was not. */
export function whyTakenBack(events: readonly Told[], units: readonly string[]): string | undefined {
  const last = lastOfMove(events, units);
  if (last?.kind !== "stays") return undefined;
  return last.reason ?? last.message?.slice(staysOn(last.unit ?? "", last.machine ?? "").length);
}

/** Why a group goes back to where it ran before its move. */
export const whyBack = (unit: string, why: string): string => `${unit} did not become active there: ${why}`;

/** The unit that made these come back from their last move, and what was wrong with it; undefined: they did not. */
export function failureOfMove(
  events: readonly Told[],
  units: readonly string[],
): { readonly unit: string; readonly why: string } | undefined {
  const last = lastOfMove(events, units);
  const text = last?.kind === "moving" ? (last.reason ?? last.message ?? "") : "";
  const [, unit, why] = /(?:^|: )(\S+) did not become active there: (.*)$/s.exec(text) ?? [];
  return unit === undefined || why === undefined ? undefined : { unit, why };
}

export function noteStaying({ state }: ApplyContext, unit: string): void {
  changeStay(state, unit, (stay) => ({ ...stay, leaving: null }));
}

/** Must be called before the unit, its placement or its machine changes. */
export function recordRelease({ state, at }: ApplyContext, placement: Placement, proof: Proof): void {
  const { unit } = placement;
  changeStay(state, unit, (stay) => {
    const wasToRun = state.units.get(unit)?.desired === "launched";
    const awayFrom = wasToRun ? awayFromOf(state, placement, stay, at) : null;
    const why = whyLeft(state, placement, stay, proof);
    const proven = earlierTexts(state).proof?.(proof) ?? describeProof(proof);
    const left = { at, why, proof: proof.kind, proven, awayFrom };
    if (!supports(state, "leaving-causes")) return { ...stay, left };
    return { ...stay, left: { ...left, cause: causeOfLeaving(state, placement, stay, proof) } };
  });
}

function causeOfLeaving(
  state: ClusterState,
  { unit, machine }: Placement,
  stay: HistoryEntry,
  proof: Proof,
): LeavingCause {
  if (proof.kind !== "stopped") return "outage";
  if (stay.leaving) return stay.leaving.isFailover ? "failed-start" : "planned";
  const isUnloaded = state.units.get(unit)?.desired === "inactive";
  return !isUnloaded && state.machines.get(machine)?.status === "draining" ? "outage" : "planned";
}

function changeStay(state: ClusterState, unit: string, next: (stay: HistoryEntry) => HistoryEntry): void {
  const stays = state.stays.get(unit);
  const last = stays?.at(-1);
  if (stays && last && last.left === null) state.stays.set(unit, [...stays.slice(0, -1), next(last)]);
}

/** A suspicion counts for its own boot: since then nobody knows whether the unit runs. */
function awayFromOf(
  state: ClusterState,
  { machine, bootId }: Placement,
  stay: HistoryEntry,
  at: number,
): number {
  const suspected = state.machines.get(machine)?.suspected;
  return (suspected?.bootId === bootId ? suspected.at : undefined) ?? stay.leaving?.at ?? at;
}

function whyLeft(
  state: ClusterState,
  { unit, machine: id }: Placement,
  stay: HistoryEntry,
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
      if (stay.leaving) return stay.leaving.why;
      if (state.units.get(unit)?.desired === "inactive") return "it was unloaded";
      if (machine?.status === "draining") return "its machine shut down";
      if (machine?.isRemoving) return "its machine is being removed";
      return earlierTexts(state).constraintsChanged ?? "its placement constraints changed";
  }
}
