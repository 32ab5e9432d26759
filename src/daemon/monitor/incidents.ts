// One failure causes many problems, and the operator should get one notification for them. An incident collects the
// problems of one project, service or machine. This file decides when an incident begins, gets worse and ends.
// subjects.ts assigns the problems, and notifications.ts words the result.

import { isDeepStrictEqual } from "node:util";
import { describeProblem, needsAttention, type Problem, subjectOf } from "../../api/contract/problem.ts";
import type { Alert, Incident, Ledger, LedgerUpdate, Notification } from "../../features/incidents/state.ts";
import { announce, conclude, DETAILS_MAX, inTimeOrder, isLoss, type Occasion } from "./notifications.ts";
import { OUTAGE, type Subjects } from "./subjects.ts";

const FIRE_AFTER_MS = 15_000;

/** Longer than an election. A longer TTL takes its place, because exclusive units keep running that long without a leader. */
const QUORUM_AFTER_MS = 3_000;

/** Longer than the default failover delay, so that the failover itself is the first notification. */
const UNREACHABLE_AFTER_MS = 60_000;

/** Work that is stuck must not hide its problems for good. */
const EXPECTED_MS_MAX = 600_000;

/** A unit that crashes repeatedly, or a backup that is retried, looks healthy in between. */
const RESOLVE_AFTER_MS = 15_000;

/** How long a failover or a data loss waits for the end of its incident. */
const DEFERRED_MS_MAX = 120_000;

/** Limits the size of a log entry. The next check continues with the other incidents. */
const CHANGES_MAX = 50;

interface ObservedEvent {
  readonly alert: Alert;
  /** The start of its downtime. */
  readonly since: number;
  /** It withdraws or confirms the loss that was reported at this time. */
  readonly lostAt?: number | undefined;
}

export interface Observation {
  readonly subjects: Subjects;
  readonly problems: readonly Problem[];
  /** The failovers and data losses since the last update. */
  readonly events: readonly ObservedEvent[];
  readonly nowMs: number;
  readonly wallMs: number;
  readonly ttlMs: number;
}

/** What one observation says about one incident. */
interface Findings {
  readonly name: string;
  readonly problems: Alert[];
  /** The problems that have lasted long enough for a notification. */
  readonly due: Alert[];
  readonly events: Alert[];
  readonly comparisons: ObservedEvent[];
  since: number;
  /** For each problem, since when its unit has been running; infinite while it is down. */
  readonly runningSince: number[];
}

/** The times at which a problem was seen, on the monotonic clock. */
interface Sighting {
  readonly firstMs: number;
  lastMs: number;
  expectedMs: number;
}

/** Returns a function that compares an observation with the ledger. It remembers only how long each problem has lasted. */
export function createIncidentTracker(
  member: string,
): (ledger: Ledger, observation: Observation) => LedgerUpdate {
  const sightings = new Map<string, Sighting>();

  /** When each open incident will have ended, if nothing fails again. */
  const ends = new Map<string, number>();

  function sight(id: string, isExpected: boolean, nowMs: number): Sighting {
    const sighting = sightings.get(id) ?? { firstMs: nowMs, lastMs: nowMs, expectedMs: nowMs };
    sighting.lastMs = nowMs;
    if (isExpected && nowMs - sighting.firstMs < EXPECTED_MS_MAX) sighting.expectedMs = nowMs + 1;
    sightings.set(id, sighting);

    return sighting;
  }

  function collect(
    ledger: Ledger,
    { subjects, problems, events, nowMs, wallMs, ttlMs }: Observation,
  ): Map<string, Findings> {
    const all = new Map<string, Findings>();

    const findingsOf = (key: string, name: string, since: number): Findings => {
      const findings = all.get(key) ?? {
        name,
        problems: [],
        due: [],
        events: [],
        comparisons: [],
        since,
        runningSince: [],
      };

      findings.since = Math.min(findings.since, since);
      all.set(key, findings);
      return findings;
    };

    for (const [key, { name, since }] of ledger.incidents) findingsOf(key, name, since);
    for (const event of events) {
      const { alert, since, lostAt } = event;
      const name = subjects.nameOf(alert.subject);
      if (lostAt === undefined) findingsOf(`${OUTAGE}/${name}`, name, since).events.push(alert);
      else findingsOf(`${OUTAGE}/${name}`, name, wallMs).comparisons.push(event);
    }

    const classified = problems.filter(needsAttention).flatMap((problem) => {
      const found = subjects.classify(problem);
      return found ? { problem, ...found } : [];
    });

    const unreachable = new Set(
      classified.filter(({ problem }) => problem.kind === "unit-unreachable").map(({ name }) => name),
    );

    const down = new Set(classified.filter(({ topic }) => topic === OUTAGE).map(({ name }) => name));
    for (const { problem, name, topic } of classified) {
      const id = `${member}/${problem.kind}/${subjectOf(problem)}`;
      const isConsequence =
        topic !== OUTAGE &&
        problem.severity !== "critical" &&
        (down.has(name) || all.has(`${OUTAGE}/${name}`));

      const { firstMs, expectedMs } = sight(id, isConsequence || subjects.isExpected(problem), nowMs);
      const since = Math.min(wallMs - (nowMs - firstMs), subjects.beganAt(problem) ?? wallMs);
      const findings = findingsOf(`${topic}/${name}`, name, Math.round(since));
      findings.runningSince.push(subjects.runningSince(problem) ?? Infinity);

      const alert = alertOf(problem, id, wallMs);
      findings.problems.push(alert);
      if (nowMs - expectedMs >= delayOf(problem, unreachable.has(name), ttlMs)) findings.due.push(alert);
    }

    return all;
  }

  return (ledger, observation) => {
    const { subjects, nowMs, wallMs, events } = observation;
    const incidents: { key: string; incident: Incident | null }[] = [];
    const notifications: Notification[] = [];

    for (const [key, findings] of collect(ledger, observation)) {
      if (incidents.length >= CHANGES_MAX && findings.events.length + findings.comparisons.length === 0) {
        continue;
      }

      const [topic = ""] = key.split("/");
      const before = ledger.incidents.get(key) ?? null;
      const occasion = occasionOf(key, findings.name, observation);
      const isGood = findings.problems.length === 0 && subjects.isKnownGood(findings.name, topic);
      const endedAt = Math.min(ends.get(key) ?? wallMs, wallMs);
      const open = before && withComparisons(before, findings);

      const { incident, send = [] } = open
        ? advance(open, findings, isGood ? endedAt : null, occasion)
        : begin(findings, isGood, occasion);

      if (incident && findings.problems.length > 0) {
        ends.set(key, Math.max(before ? endedAt : findings.since, ...findings.runningSince));
      } else {
        ends.delete(key);
      }

      for (const { alert, since } of findings.comparisons.filter((one) => !isDeferredIn(open, one))) {
        notifications.push(
          ...announce({ name: findings.name, since }, [alert], occasion, incident?.since !== since),
        );
      }

      notifications.push(...send);
      if (!isDeepStrictEqual(incident, before)) incidents.push({ key, incident });
    }

    for (const [id, { lastMs }] of sightings) if (nowMs - lastMs >= RESOLVE_AFTER_MS) sightings.delete(id);
    return { incidents, notifications: inTimeOrder(notifications), lastAlertId: events.at(-1)?.alert.id };
  };
}

const occasionOf = (key: string, name: string, { subjects, wallMs }: Observation): Occasion => ({
  key,
  wallMs,
  isOutage: key.startsWith(`${OUTAGE}/`),
  units: subjects.unitsOf(name),
  failedOverAt: subjects.failedOverAt(name),
  undatedOutageEndedAt: subjects.undatedOutageEndedAt(name),
});

function delayOf({ kind }: Problem, isUnreachable: boolean, ttlMs: number): number {
  if (isUnreachable) return UNREACHABLE_AFTER_MS;
  if (kind === "no-quorum") return Math.max(QUORUM_AFTER_MS, ttlMs);
  return kind === "backup-failed" ? 0 : FIRE_AFTER_MS;
}

const alertOf = (problem: Problem, id: string, wallMs: number): Alert => ({
  id: `${id}/${wallMs}`,
  kind: problem.kind,
  status: "firing",
  severity: problem.severity,
  subject: subjectOf(problem),
  at: new Date(wallMs).toISOString(),
  message: describeProblem(problem),
});

interface Outcome {
  readonly incident: Incident | null;
  readonly send?: readonly Notification[];
}

const isCritical = ({ severity }: Alert): boolean => severity === "critical";
const idsOf = (alerts: readonly Alert[]): string[] => alerts.map(({ id }) => id);

function begin(
  { name, since, problems, due, events }: Findings,
  isGood: boolean,
  occasion: Occasion,
): Outcome {
  const [losses, failovers] = [events.filter(isLoss), events.filter((event) => !isLoss(event))];
  const incident = {
    name,
    since,
    firing: [],
    events: latest(events),
    held: idsOf(losses),
    healthyAt: isGood ? occasion.wallMs : null,
  };

  if (failovers.length > 0) return { incident, send: announce(incident, failovers, occasion) };

  // A loss without an outage, as in a move with --accept-data-loss, has no end to wait for.
  if (losses.length > 0) return { incident: null, send: announce(incident, losses, occasion, true) };

  const cause = due.find(isCritical) ?? problems.find(({ kind }) => kind === "machine-unavailable") ?? due[0];
  if (!cause || due.length === 0) return { incident: null };

  return {
    incident: { ...incident, firing: [cause] },
    send: announce(incident, [cause, ...problems], occasion),
  };
}

/** Keeps the record of a long incident small. Losses are dropped last. */
const latest = (events: readonly Alert[]): Alert[] =>
  events.toSorted((a, b) => Number(isLoss(a)) - Number(isLoss(b))).slice(-DETAILS_MAX);

const isResultOf = (loss: Alert, { alert, lostAt }: ObservedEvent): boolean =>
  isLoss(loss) && alert.subject === loss.subject && lostAt === Date.parse(loss.at);

/** An incident must report neither a loss that has been withdrawn, nor the estimate of one that has been confirmed. */
function withComparisons(incident: Incident, { comparisons }: Findings): Incident {
  const events = incident.events.flatMap((event) => {
    const { status, message } = comparisons.find((one) => isResultOf(event, one))?.alert ?? event;
    return status === "resolved" ? [] : { ...event, message };
  });
  return { ...incident, events };
}

/** A loss whose notification is still deferred will carry the result of its comparison. */
const isDeferredIn = (incident: Incident | null, comparison: ObservedEvent): boolean =>
  incident?.events.some((event) => incident.held.includes(event.id) && isResultOf(event, comparison)) ===
  true;

function advance(
  before: Incident,
  findings: Findings,
  goodSince: number | null,
  occasion: Occasion,
): Outcome {
  const { wallMs } = occasion;
  const isGood = goodSince !== null;
  const events = latest([...before.events, ...findings.events]);

  const deferred = events.filter(
    (event) => before.held.includes(event.id) || findings.events.includes(event),
  );

  const hasRelapsed = findings.problems.length > 0 || !findings.events.every(isLoss);
  const healthyAt = (hasRelapsed ? null : before.healthyAt) ?? goodSince;
  const incident = { ...before, events, held: idsOf(deferred), healthyAt };

  // An incident that began with a problem announces its first failover too.
  const failovers = findings.events.filter((event) => !isLoss(event));
  if (failovers.length > 0 && before.events.every(isLoss)) {
    return {
      incident: { ...incident, held: idsOf(deferred.filter(isLoss)) },
      send: announce(incident, failovers, occasion),
    };
  }

  if (isGood && wallMs - (healthyAt ?? wallMs) >= RESOLVE_AFTER_MS) {
    return { incident: null, send: conclude(incident, occasion) };
  }

  const isOld = ({ at }: Alert): boolean => wallMs - Date.parse(at) >= DEFERRED_MS_MAX;
  if (!isGood && deferred.some(isOld)) {
    return { incident: { ...incident, held: [] }, send: announce(incident, deferred.toReversed(), occasion) };
  }

  // Neither a warning nor a failover may hide that a service stays down.
  const worse = findings.due.find(isCritical);
  if (!worse || before.firing.some(isCritical) || !events.every(isOld)) return { incident };

  return {
    incident: { ...incident, firing: [...before.firing, worse] },
    send: announce(incident, [worse, ...findings.problems], occasion),
  };
}
