// What notifications need to survive a change of leader. The ledger has the open incidents and the notifications that
// are still to be sent. The commands here also record when a service's outage ended, and why a fence rebooted a
// machine. daemon/monitor/ reads and updates these records.

import { type ApplyContext, decision, done, refused } from "../../core/cluster/command.ts";
import type { OfMachine, UnitOnMachine } from "../../core/cluster/events.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import { HISTORY_MAX } from "../../core/cluster/placement-history.ts";
import { inForce } from "../../core/cluster/replay.ts";
import type { Answer, ClusterState } from "../../core/cluster/state.ts";

declare module "../../core/cluster/state.ts" {
  interface ClusterState extends Ledger {
    /** When each service lost its machine or its lease, in ms since the epoch. An entry lasts until the service is ready again. */
    readonly downSince: Map<string, number>;
  }
}

declare module "../../core/cluster/placement-history.ts" {
  interface HistoryEntry {
    /** The last outages that a fence caused during the placement. `until` is null while one lasts. */
    readonly outages?: readonly { readonly since: number; readonly until: number | null }[];
  }
}

/** A problem or an event in the form that the webhook receives: see docs/reference/metrics.md. */
export interface Alert {
  readonly id: string;
  readonly kind: string;
  readonly status: "occurred" | "firing" | "resolved";
  readonly severity: "critical" | "warning" | "info";
  readonly subject: string;
  readonly at: string;
  readonly message: string;
}

/** One entry of a webhook request. It summarizes `details`. */
export interface Notification extends Alert {
  readonly incident: {
    readonly id: string;
    readonly name: string;
    readonly since: string;
    readonly isOver: boolean;
  };
  readonly downtimeMs?: number;
  readonly details: readonly Alert[];
}

/** An incident whose beginning has been reported. Times are in ms since the epoch. */
export interface Incident {
  /** The project, unit or machine. */
  readonly name: string;
  readonly since: number;
  /** The notifications that its end must resolve. */
  readonly firing: readonly Alert[];
  /** Its failovers and data losses. */
  readonly events: readonly Alert[];
  /** The IDs of the events that are held back for the final notification. */
  readonly held: readonly string[];
  /** Since when nothing has been wrong. */
  readonly healthyAt: number | null;
}

/** What a leader needs to continue the notifications of its predecessor. */
export interface Ledger {
  readonly incidents: Map<string, Incident>;
  /** The undelivered notifications, oldest first. */
  outbox: readonly Notification[];
  /** The ID of the last event that was added to an incident. */
  lastAlertId: string | null;
}

export const emptyLedger = (): Ledger => ({ incidents: new Map(), outbox: [], lastAlertId: null });

export interface LedgerUpdate {
  /** Null ends an incident. */
  readonly incidents?: readonly { readonly key: string; readonly incident: Incident | null }[];
  readonly notifications?: readonly Notification[];
  readonly lastAlertId?: string | undefined;
  /** The IDs of notifications. */
  readonly delivered?: readonly string[];
}

export const OUTBOX_MAX = 1_000;

export function updateLedger(ledger: Ledger, update: LedgerUpdate): Answer {
  const { incidents = [], notifications = [], delivered = [], lastAlertId = ledger.lastAlertId } = update;
  for (const { key, incident } of incidents) {
    if (incident) ledger.incidents.set(key, incident);
    else ledger.incidents.delete(key);
  }

  const waiting = ledger.outbox.filter(({ id }) => !delivered.includes(id));
  ledger.outbox = [...waiting, ...notifications].slice(-OUTBOX_MAX);
  ledger.lastAlertId = lastAlertId;
  return done();
}

declare module "../../core/cluster/events.ts" {
  interface EventFields extends IncidentEvents {}
}

interface IncidentEvents {
  recovered: UnitOnMachine & { downMs: number; isLowerBound?: true };
}

function beginFencedOutage({ state, at }: ApplyContext, unit: string, fencedAt: number): void {
  const history = state.stays.get(unit) ?? [];
  const current = history.at(-1);
  const isToRun = state.units.get(unit)?.desired === "launched" && !state.rests.has(unit);
  if (!current || !isToRun || !unit.endsWith(".service") || state.downSince.has(unit)) return;

  const earlier = current.outages ?? [];

  // The service has run since that fence, so something else has just stopped it.
  const since = fencedAt < (earlier.at(-1)?.until ?? current.since) ? at : fencedAt;
  const outages = [...earlier, { since, until: null }].slice(-HISTORY_MAX);
  state.stays.set(unit, history.with(-1, { ...current, outages }));
  state.downSince.set(unit, since);
}

/** The service may have moved before it recovered. */
function endFencedOutage({ state, at }: ApplyContext, unit: string): void {
  const history = state.stays.get(unit) ?? [];
  const entry = history.find(({ outages }) => outages?.at(-1)?.until === null);
  if (!entry?.outages) return;

  const outages = entry.outages.map(({ since, until }) => ({ since, until: until ?? at }));
  state.stays.set(unit, history.with(history.indexOf(entry), { ...entry, outages }));
}

/** Without a machine, the service has not recovered, but is no longer meant to run. */
function endOutage(ctx: ApplyContext, { unit, machine }: { unit: string; machine: string | null }): Answer {
  const since = ctx.state.downSince.get(unit);
  if (since === undefined || (machine !== null && ctx.state.placements.get(unit)?.machine !== machine)) {
    return refused("stale-decision", `the placement of ${unit} has changed`);
  }

  ctx.state.downSince.delete(unit);
  endFencedOutage(ctx, unit);
  ctx.changes.units.add(unit);
  if (machine === null) return done();

  const downMs = Math.max(0, ctx.at - since);
  const isLowerBound = inForce(ctx.state, "undated-outages") && failedUnobserved(ctx.state, unit, since);
  ctx.tell({ kind: "recovered", unit, machine, downMs, ...(isLowerBound && { isLowerBound }) });
  return done();
}

/** Whether no leader saw the outage begin. After a rescue or a restore, for example, it counts from the operator's confirmation. */
const failedUnobserved = ({ stays }: ClusterState, unit: string, since: number): boolean =>
  (stays.get(unit) ?? []).some(
    ({ left }) =>
      (left?.isLowerBound && left.awayFrom === since) || (left?.proof === "operator" && left.at === since),
  );

/** What kept a fence from ending, by the word that core/lease/reboot-note.sh writes. */
export const rebootCauses = {
  outside: "a unit had started processes outside its cgroup",
  mount: "a file system could not be unmounted in time",
  setup: "the stop commands of a unit had not succeeded in time",
  processes: "killed processes had not ended in time",
  unconfirmed: "its guards could not confirm in time that all units had stopped",
} as const;

export type RebootCause = keyof typeof rebootCauses;

declare module "../../core/cluster/events.ts" {
  interface EventFields {
    "fence-rebooted": OfMachine & { cause: RebootCause; isShortOfMemory: boolean };
  }
}

function noteFenceReboot(ctx: ApplyContext, { machine, cause }: OfMachine & { cause: RebootCause }): Answer {
  const isShortOfMemory = ctx.state.machines.get(machine)?.memoryShortage !== undefined;
  ctx.tell({ kind: "fence-rebooted", machine, cause, isShortOfMemory });
  return done();
}

const commands = {
  "fence-rebooted": decision(noteFenceReboot),
  "outage-ended": decision(endOutage),
  "incidents-changed": decision(({ state }, update: LedgerUpdate) => updateLedger(state, update)),
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

const initial: NonNullable<StateHooks["initial"]> = () => ({ ...emptyLedger(), downSince: new Map() });

export const hooks: StateHooks = {
  initial,
  restored: initial,
  commands,
  wording: {
    "fence-rebooted": ({ machine, cause, isShortOfMemory }) =>
      `Flotilla rebooted machine ${machine}, because its lease had ended and ${rebootCauses[cause]}${isShortOfMemory ? "; the machine was short of memory" : ""}`,
    recovered: ({ unit, machine, downMs, isLowerBound }) =>
      `${unit} is ready on machine ${machine} after an outage of ${isLowerBound ? "at least " : ""}${(downMs / 1000).toFixed(1)} s`,
  },
  released: ({ state }, { unit }) => {
    const { cause, awayFrom = null } = state.stays.get(unit)?.at(-1)?.left ?? {};
    if (!inForce(state, "incidents") || !unit.endsWith(".service") || state.downSince.has(unit)) return;
    if (cause === "outage" && awayFrom !== null) state.downSince.set(unit, awayFrom);
  },
  fenced: beginFencedOutage,
  destroyed: ({ state }, unit) => void state.downSince.delete(unit),
};
