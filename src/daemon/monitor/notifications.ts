// incidents.ts decides when the operator is notified, and this file what the notification says. It also turns events
// such as a failover into alerts.

import { callMachine, type Severity } from "../../api/contract/problem.ts";
import { healthWord } from "../../api/contract/run-problem.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { isLaunched } from "../../api/contract/unit-status.ts";
import { spanWords } from "../../api/contract/words.ts";
import { type EventId, formatId } from "../../api/views/event.ts";
import { type ClusterEvent, worded } from "../../core/cluster/events.ts";
import { nameMachines } from "../../core/cluster/machine-names.ts";
import type { HistoryEntry } from "../../core/cluster/placement-history.ts";
import type { ClusterState } from "../../core/cluster/state.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import { describeLostWrites, recoveryCommand } from "../../features/datasets/routes/lost-writes.ts";
import type { Alert, Incident, Notification } from "../../features/incidents/state.ts";

type History = Pick<ClusterState, "events" | "stays" | "machines">;

/** Returns an alert if the event is a failover, a restart after a fence, a loss of data, or the withdrawal or confirmation of a loss. */
export function alertOfEvent(history: History, event: ClusterEvent, id: EventId): Alert | undefined {
  const { unit = "", at } = event;
  const [previous, current] = (history.stays.get(unit) ?? []).filter(({ since }) => since <= at).slice(-2);

  const occurred = (kind: string, severity: Severity, message: string): Alert => ({
    id: formatId(id),
    kind,
    status: "occurred",
    severity,
    subject: unit,
    at: new Date(at).toISOString(),
    message: nameMachines(message, history.machines).replace(/ \([0-9a-f]{32}\)/g, ""),
  });

  if ("lostAt" in event && event.files === 0) {
    return event.isPartial
      ? occurred("data-loss", "warning", worded(event).message)
      : { ...occurred("data-loss", "info", worded(event).message), status: "resolved" };
  }

  // The very first placement has no earlier writes to lose.
  const missingMs = current ? current.missingMs : (previous?.missingMs ?? 0);
  const lacksWrites = event.kind === "data-restored" && missingMs !== 0;
  if (lacksWrites || event.kind === "data-stale" || event.kind === "data-left") {
    return occurred("data-loss", "critical", worded(event).message);
  }

  if (event.kind === "primary-forced" || event.kind === "writes-compared") {
    return occurred("data-loss", "critical", worded(event).message);
  }

  if (event.kind === "failed-over" || fencedSince(history, event) !== undefined) {
    return occurred("failover", "warning", worded(event).message);
  }

  if (event.kind !== "placed" || !previous || !current || !wasForcedOut(history, unit, previous)) {
    return undefined;
  }

  const action =
    previous.machine === current.machine
      ? `restarting ${unit} on`
      : `failing over ${unit} from machine ${previous.machine} to`;
  return occurred("failover", "warning", `${action} machine ${current.machine}: ${previous.left?.why}`);
}

/** If the event restarts a service after a fence: when its outage began. */
function fencedSince({ stays }: Pick<History, "stays">, event: ClusterEvent): number | undefined {
  if (!("fencedAt" in event)) return undefined;
  const outages = stays.get(event.unit)?.flatMap(({ outages = [] }) => outages);
  return outages?.findLast(({ since }) => since === event.fencedAt || since === event.at)?.since;
}

/** If the event shows what a failover really lost: the time of the event that reported the loss. */
export const comparedLossAt = (event: ClusterEvent): number | undefined =>
  "lostAt" in event ? event.lostAt : undefined;

/** Whether a launched unit left its machine because the machine or the unit failed, and not by plan. */
function wasForcedOut(
  { events }: History,
  unit: string,
  { machine, since, leaving, left }: HistoryEntry,
): boolean {
  if (!left || left.awayFrom === null) return false;

  const reboot = events.findLast(
    (event) =>
      event.machine === machine && event.at <= left.at && ["reboot-turn", "reboot-over"].includes(event.kind),
  );

  // A unit that cannot move waits for a planned reboot.
  if (reboot?.kind === "reboot-turn" && !leaving && ["stopped", "new-boot"].includes(left.proof)) {
    return false;
  }

  if (left.proof !== "stopped" || left.cause === "failed-start") return true;

  const during = events.filter(
    (event) => event.machine === machine && event.at >= since && event.at <= left.at,
  );
  if (!leaving) return during.some(({ kind }) => kind === "draining");

  const last = during.findLast(
    (event) => event.unit === unit && ["failed", "unhealthy", "healthy", "restarted"].includes(event.kind),
  );
  return last?.kind === "failed" || last?.kind === "unhealthy";
}

/** When the downtime began that led to this event. */
export function downtimeStartOf({ stays, events, downSince }: ClusterState, event: ClusterEvent): number {
  const { unit = "", kind } = event;
  const at = comparedLossAt(event) ?? event.at;

  const isOrigin = ({ left }: HistoryEntry): boolean =>
    left !== null && left.at <= at && left.cause !== "failed-start";

  if (kind === "placed" || kind === "writes-compared") {
    return stays.get(unit)?.findLast(isOrigin)?.left?.awayFrom ?? at;
  }

  if (kind !== "failed-over") return fencedSince({ stays }, event) ?? at;

  const { template } = parseUnitName(unit);
  const election = events.findLast(
    (one) => one.kind === "electing" && one.at <= at && "template" in one && one.template === template,
  );
  return Math.min(election?.at ?? at, downSince.get(election?.unit ?? "") ?? at);
}

export const DETAILS_MAX = 20;

export const isLoss = ({ kind }: Alert): boolean => kind === "data-loss";

export const inTimeOrder = <Each extends Alert>(alerts: readonly Each[]): Each[] =>
  alerts.toSorted((a, b) => Date.parse(a.at) - Date.parse(b.at));

/** The circumstances of a notification. */
export interface Occasion {
  readonly key: string;
  readonly wallMs: number;
  readonly isOutage: boolean;
  readonly units: readonly UnitView[];
  readonly failedOverAt: number | undefined;
  readonly undatedOutageEndedAt: number | undefined;
}

/** One notification for all these alerts. It takes its fields from the first, or from the same alert of the main unit. */
export function announce(
  { name, since }: Pick<Incident, "name" | "since">,
  alerts: readonly Alert[],
  { key }: Occasion,
  isOver = false,
): Notification[] {
  const [first] = alerts;
  if (!first) return [];

  const isMain = ({ kind, subject }: Alert): boolean =>
    kind === first.kind && [name, `${name}.service`].includes(subject);

  const lead = (first.status === "occurred" && alerts.find(isMain)) || first;
  const details = inTimeOrder([...new Set([lead, ...alerts])].slice(0, DETAILS_MAX));
  return [
    {
      ...lead,
      incident: { id: `${key}/${since}`, name, since: new Date(since).toISOString(), isOver },
      details,
    },
  ];
}

/** Receivers pair `firing` with `resolved` by kind and subject, and select losses by kind, so the end must serve both. */
export function conclude(incident: Incident, occasion: Occasion): Notification[] {
  const { name, since, firing, events, held: deferred, healthyAt } = incident;
  const { key, wallMs, isOutage } = occasion;
  const downtimeMs = Math.max(0, (healthyAt ?? wallMs) - since);

  const resolve = (alert: Alert): Alert => ({
    ...alert,
    id: `${alert.id}/resolved`,
    status: "resolved",
    at: new Date(wallMs).toISOString(),
  });

  // An incident that got worse may have fired the same problem twice.
  const resolved = [...new Map(firing.map((one) => [`${one.kind}/${one.subject}`, resolve(one)])).values()];
  const ends = [
    ...events.filter((event) => isLoss(event) && deferred.includes(event.id)).slice(-1),
    ...resolved,
  ];

  const recovered = announce(incident, events, occasion).map((one) => resolve({ ...one, kind: "recovered" }));
  return (ends.length > 0 ? ends : recovered).map((alert) => ({
    ...alert,
    ...(isOutage && { message: describeOutage(incident, downtimeMs, occasion), downtimeMs }),
    incident: { id: `${key}/${since}`, name, since: new Date(since).toISOString(), isOver: true },
    details: inTimeOrder([...events, ...resolved]),
  }));
}

function describePresent(launched: readonly UnitView[]): string {
  if (launched.length === 0) return "it has been stopped";

  const serving = launched.filter(({ replication }) => !replication || replication.role === "primary");
  const [place, ...others] = new Set(serving.flatMap(({ machine }) => (machine ? callMachine(machine) : [])));
  return `it is ${healthWord(launched)} again${place && others.length === 0 ? ` on ${place}` : ""}`;
}

function describeOutage(
  { name, since, events, firing }: Incident,
  downtimeMs: number,
  { units, failedOverAt = -Infinity, undatedOutageEndedAt = -Infinity }: Occasion,
): string {
  const hasReplicas = units.some((unit) => unit.isGlobal || (unit.replicaOf === name && !unit.replication));
  const standbys = units.filter(({ replication }) => replication && replication.role !== "primary");

  // After a failover, a present standby may have been the primary.
  const isOfStandbys =
    standbys.length > 0 &&
    failedOverAt < since &&
    [...events, ...firing].every(({ subject }) => standbys.some((unit) => unit.name === subject));

  const length = `${undatedOutageEndedAt >= since ? "at least " : ""}${spanWords(downtimeMs)}`;
  const downtime = `${name} ${hasReplicas || isOfStandbys ? "had replicas down" : "was down"} for ${length}`;
  const present = describePresent(units.filter(isLaunched));

  const setAside = units.flatMap(({ name: unit, lostWrites = [] }) =>
    lostWrites.filter(({ at }) => Date.parse(at) >= since).map((lost) => ({ unit, lost })),
  );

  const losses = events.filter(isLoss).map(({ message }) => message);
  if (losses.length > setAside.length) return `${downtime} and lost data; ${present}. ${losses.join("; ")}`;
  if (setAside.length === 0) {
    return `${downtime}; ${present}${firing[0] ? `. The problem was: ${firing[0].message}` : ""}`;
  }

  const amounts = setAside.map(({ lost }) => describeLostWrites(lost)).join(" and ");
  const commands = setAside.flatMap(({ unit, lost }) => recoveryCommand(unit, lost) ?? []);
  const purpose = setAside.some(({ lost }) => lost.older)
    ? "go back to the older data of the restored disk"
    : "read the lost writes";
  const advice = commands.length > 0 ? `. To ${purpose}, run ${commands.join("; ")}` : "";
  return `${downtime} and ${amounts}; ${present}${advice}`;
}
