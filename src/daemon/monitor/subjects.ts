// An incident is about one subject: a project, a service or a machine. This file finds the subject of each problem. It
// also recognizes problems that are only the side effects of planned work, such as a move, so that they raise no alarm.

import type { ClusterView } from "../../api/contract/health.ts";
import { callMachine, type Problem, type ProblemKind, subjectOf } from "../../api/contract/problem.ts";
import { isHealthy } from "../../api/contract/run-problem.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { isLaunched, isRunning } from "../../api/contract/unit-status.ts";
import { isObeying } from "../../core/cluster/machines.ts";
import type { View } from "../../core/schedule/view.ts";
import { projectOf } from "../../features/containers/options/compose.ts";

/** What the leader knows about the projects, services and machines that can have incidents. */
export interface Subjects {
  /** The project of a unit, or else the service or template that stands for its group. */
  nameOf(unit: string): string;
  unitsOf(name: string): readonly UnitView[];
  /** Problems with the same name and topic are one incident. Undefined: the problem needs no notification. */
  classify(problem: Problem): { readonly name: string; readonly topic: string } | undefined;
  /** When the outage began that causes the problem, in ms since the epoch, if that is recorded. */
  beganAt(problem: Problem): number | undefined;
  /** A crash loop stays a problem until a run has lasted. This is when the present run began. */
  runningSince(problem: Problem): number | undefined;
  /** When the replica set last replaced a failed primary. */
  failedOverAt(name: string): number | undefined;
  /** When the last outage ended whose beginning no leader saw. */
  undatedOutageEndedAt(name: string): number | undefined;
  /** Whether work that is under way explains the problem. */
  isExpected(problem: Problem): boolean;
  /** The absence of problems proves nothing while a unit starts, or before a new leader has reached its machine. */
  isKnownGood(name: string, topic: string): boolean;
}

export const OUTAGE = "outage";

const outageKinds: readonly ProblemKind[] = [
  "primary-missing",
  "writes-blocked",
  "unit-unplaced",
  "unit-unreachable",
  "unit-failed",
  "unit-unhealthy",
  "unit-stopped",
  "unit-restarting",
  "unit-waiting",
];

const firstSnapshotKinds: readonly ProblemKind[] = ["data-unprotected", "backup-missing", "backup-late"];

const redundancyKinds: readonly ProblemKind[] = [
  ...firstSnapshotKinds,
  "backup-failed",
  "replication-degraded",
  "volume-degraded",
];

/** Successful starts, moves, rollbacks and reboots pass through these states. */
const transientKinds: readonly ProblemKind[] = [
  ...redundancyKinds,
  "rollback-unfinished",
  "primary-missing",
  "writes-blocked",
  "unit-unplaced",
  "unit-stopped",
  "unit-waiting",
];

const plannedEvents = ["submitted", "replaced", "desired", "moving", "promoted"];

/** A backup that planned work has interrupted stays failed until its next run. */
const AFTERMATH_MS = 120_000;

/** Many services end with an error when they are stopped. But another unit may have started one that is only loaded. */
function isStoppedByUser(unit: UnitView, group: readonly UnitView[]): boolean {
  if (unit.type !== "service" || isLaunched(unit) || unit.runsOnce || unit.isGlobal) return false;

  const mayStartIt = (other: UnitView): boolean =>
    isLaunched(other) && !other.partOf && other.type !== "mount";

  return projectOf(unit) !== undefined || !group.some(mayStartIt);
}

function outageStartOf(state: View["state"], { kind, unit = "", machine }: Problem): number | undefined {
  if (kind !== "machine-unavailable" && !outageKinds.includes(kind)) return undefined;

  const host = state.machines.get(machine?.id ?? "");
  const suspected = host && !isObeying(host) ? host.suspected : null;
  return state.downSince.get(unit) ?? suspected?.silentSince ?? suspected?.at;
}

function recoveringSince(unit: UnitView | undefined): number | undefined {
  const { health, observed = [] } = unit ?? {};
  const starts = observed.flatMap(({ since }) => (since ? Date.parse(since) : []));
  const isRecovering = health?.code === "crash-loop" && observed.every(isRunning);
  return isRecovering && starts.length > 0 ? Math.max(...starts) : undefined;
}

/** Whether the unit or a copy of its data is on the machine, or the unit has left it for its reboot. */
function usesMachine(state: View["state"], { name, observed, backup }: UnitView, id: string): boolean {
  const turn = state.events.findLast(({ kind, machine }) => kind === "reboot-turn" && machine === id);
  const volume = [...state.syncVolumes.values()].find(({ unit }) => unit === name);
  return (
    [backup?.copiedTo?.id, volume?.primary.machine, volume?.secondary?.machine].includes(id) ||
    observed.some(({ machine }) => machine.id === id) ||
    (state.stays.get(name) ?? []).some(
      ({ machine, left }) => machine === id && (!left || left.at >= (turn?.at ?? 0)),
    )
  );
}

export function subjectsOf(
  { units, machines }: ClusterView,
  { state, catalog, failoverObstacles }: View,
  wallMs: number,
): Subjects {
  const views = new Map(units.map((unit) => [unit.name, unit]));

  const nameOf = (unit: string): string => {
    const owner = views.get(unit)?.partOf ?? views.get(unit)?.backupOf ?? unit;
    const own = views.get(owner);
    if (!own) return owner;

    const group = catalog
      .group(owner)
      .toSorted()
      .flatMap((name) => views.get(name) ?? []);

    const services = group.filter(({ type, partOf }) => type === "service" && partOf === undefined);
    const main =
      services.find(({ name }) => state.newestData.has(name)) ??
      services.find(({ runsOnce }) => !runsOnce) ??
      services[0] ??
      own;

    return projectOf(own) ?? projectOf(main) ?? main.replicaOf ?? main.name;
  };

  // Built on demand, because a healthy cluster with thousands of units needs none of it.
  const members = new Map<string, UnitView[]>();

  const unitsOf = (name: string): readonly UnitView[] => {
    for (const unit of members.size === 0 ? units : []) {
      const key = nameOf(unit.name);
      if (!members.get(key)?.push(unit)) members.set(key, [unit]);
    }

    return members.get(name) ?? [];
  };

  const recent = state.events.filter(({ at }) => wallMs - at < AFTERMATH_MS);
  const changed = new Set(recent.filter(({ kind }) => plannedEvents.includes(kind)).map(({ unit }) => unit));
  const rebooting = machines.find(({ isRebooting }) => isRebooting)?.id;
  const rebooted = recent.flatMap(({ kind, machine }) => (kind === "reboot-over" && machine ? machine : []));

  return {
    nameOf,
    unitsOf,
    classify: (problem) => {
      const { kind, unit, member } = problem;
      if (unit === undefined) {
        const host = kind === "member-down" && machines.find((machine) => machine.member === member);
        return host
          ? { name: callMachine(host), topic: "machine-unavailable" }
          : { name: subjectOf(problem), topic: kind };
      }

      const [name, view] = [nameOf(unit), views.get(unit)];
      const isStopped = (): boolean => !unitsOf(name).some((one) => isLaunched(one) && one.type !== "timer");
      if (redundancyKinds.includes(kind)) return isStopped() ? undefined : { name, topic: "redundancy" };
      if (kind === "unit-failed" && view && isStoppedByUser(view, unitsOf(name))) return undefined;

      // A failed job is no outage, and a replica set reports its own outages.
      if (!outageKinds.includes(kind) || (view && !view.isTemplate && !isLaunched(view))) {
        return { name, topic: kind };
      }

      return { name, topic: view?.replication && problem.severity !== "critical" ? "redundancy" : OUTAGE };
    },
    beganAt: (problem) => outageStartOf(state, problem),
    runningSince: ({ unit = "" }) => recoveringSince(views.get(unit)),
    failedOverAt: (name) =>
      state.events.findLast(({ kind, unit = "" }) => kind === "failed-over" && nameOf(unit) === name)?.at,
    undatedOutageEndedAt: (name) =>
      state.events.findLast((event) => "isLowerBound" in event && nameOf(event.unit) === name)?.at,
    isExpected: ({ kind, unit = "" }) => {
      const view = views.get(unit);
      const isSlowStart = kind === "unit-unhealthy" && view?.health?.code === "slow-start";
      if (!transientKinds.includes(kind) && !isSlowStart) return false;

      const own = unitsOf(nameOf(unit));
      const isSaving = own.some(({ backupOf, observed }) => backupOf && observed[0]?.active === "activating");
      if (firstSnapshotKinds.includes(kind) && !view?.backup?.at && isSaving) return true;

      const awaited = own.flatMap(({ startsAfter = "" }) => views.get(startsAfter) ?? []);

      // Any machine may hold a repository, or a replica of a shared volume.
      const isAffectedBy = (id: string): boolean =>
        redundancyKinds.includes(kind) || [...own, ...awaited].some((one) => usesMachine(state, one, id));

      if (rebooting !== undefined && isAffectedBy(rebooting)) return true;
      if (own.some(({ downSince, replication }) => downSince && !replication)) return false;

      return (
        rebooted.some(isAffectedBy) || own.some(({ name, move, trial }) => move || trial || changed.has(name))
      );
    },
    isKnownGood: (name, topic) => {
      if (topic === "site-failing") {
        return !units.some(({ siteFaults }) => siteFaults?.some(({ origin }) => origin === name));
      }

      // A new leader reports an obstacle only once it has seen it last.
      if (topic === "failover-blocked") {
        return unitsOf(name).every((unit) => failoverObstacles?.has(unit.name) === false);
      }

      const host = machines.find((machine) => callMachine(machine) === name);
      if (topic !== OUTAGE) {
        return host
          ? host.status === "ready"
          : unitsOf(name).every(({ observed }) => observed[0]?.active !== "unknown");
      }

      const serving = unitsOf(name).filter((unit) => isLaunched(unit) && !unit.replication);
      return serving.every((unit) => isHealthy(unit) && unit.downSince === undefined);
    },
  };
}

/** A member that does not lead can judge only quorum. */
export const memberAlone = (hasLeader: boolean, heardAt: number | undefined): Subjects => ({
  nameOf: (unit) => unit,
  unitsOf: () => [],
  classify: ({ kind }) => ({ name: "cluster", topic: kind }),
  beganAt: () => heardAt,
  runningSince: () => undefined,
  failedOverAt: () => undefined,
  undatedOutageEndedAt: () => undefined,
  isExpected: () => false,
  isKnownGood: () => hasLeader,
});
