// `flotillactl`, the web UI and the alerts must agree on what is wrong with a cluster. `findProblems` derives that list
// from the API's views alone, so it runs in members and clients alike. It collects the problems from
// member-problems.ts, machine-problems.ts, unit-problems.ts and the features.

import { inTermsOf } from "../../features/containers/decisions/compose/hints.ts";
import { frozenDiskProblem } from "../../features/datasets/routes/frozen-disks.ts";
import { lostWritesProblems } from "../../features/datasets/routes/lost-writes.ts";
import { poolProblem } from "../../features/datasets/routes/pool.ts";
import { syncVolumeProblems } from "../../features/datasets/routes/volume-problems.ts";
import { walArchiveProblems } from "../../features/datasets/routes/wal-archives.ts";
import { escapeProblems } from "../../features/escapes/routes.ts";
import { killProblem, shortageProblem } from "../../features/memory/routes/problems.ts";
import { meshFilterProblems } from "../../features/mesh/routes.ts";
import { proxyProblems, siteProblems } from "../../features/proxy/routes/problems.ts";
import { replicationProblems } from "../../features/replica-sets/decisions/problems.ts";
import type { VolumeView } from "../../features/volumes/routes/contract.ts";
import { volumeProblem } from "./data-problems.ts";
import { certificateProblem } from "./expiry.ts";
import type { MachineView } from "./machine.ts";
import { leaseProblems, loginProblem, machineProblems, maintenanceProblems } from "./machine-problems.ts";
import { memberProblems, noQuorum, returnProblems } from "./member-problems.ts";
import { type Problem, problemKinds } from "./problem.ts";
import type { UnitView } from "./unit.ts";
import {
  claimProblem,
  failoverProblem,
  moveNotice,
  portProblem,
  reachabilityProblem,
  unitProblems,
} from "./unit-problems.ts";
import type { WatchedMember } from "./watch.ts";

/** The cluster as the API shows it. Members, flotillactl and the web UI all have this view, so they reach the same verdict. */
export interface ClusterView {
  readonly leader: string | null;
  readonly members: readonly WatchedMember[];
  readonly machines: readonly MachineView[];
  readonly units: readonly UnitView[];
  readonly volumes: readonly VolumeView[];
}

/** Decides what is wrong with the cluster. Every status display and alert shows this result. */
export function findProblems(cluster: ClusterView, nowMs: number = Date.now()): Problem[] {
  const order = Object.keys(problemKinds);
  const { leader, members, machines, volumes } = cluster;
  const ofProjects = new Map(cluster.units.filter(({ compose }) => compose).map((unit) => [unit.name, unit]));

  const inUsersTerms = (found: Problem): Problem =>
    found.detail ? { ...found, detail: inTermsOf(ofProjects.get(found.unit ?? ""), found.detail) } : found;

  return [
    ...(leader === null ? [noQuorum] : members.flatMap((member) => [...memberProblems(member, machines)])),
    ...returnProblems(members),
    ...maintenanceProblems(machines),
    // A machine that runs out of memory delays renewals, which a longer lease would not cure.
    ...(machines.some(({ memoryShortage }) => memoryShortage) ? [] : leaseProblems(machines)),
    ...machines.flatMap((machine) => shortageProblem(machine) ?? []),
    ...cluster.units.flatMap((unit) => killProblem(unit, nowMs) ?? []),
    ...machines.flatMap((machine) => [...machineProblems(machine)]),
    ...meshFilterProblems(machines),
    ...machines.flatMap((machine) => loginProblem(machine, members) ?? []),
    ...machines.flatMap((machine) => frozenDiskProblem(machine) ?? poolProblem(machine) ?? []),
    ...replicationProblems(cluster.units),
    ...escapeProblems(cluster.units),
    ...cluster.units.flatMap(({ name, syncVolume }) => [...syncVolumeProblems(name, syncVolume)]),
    ...cluster.units.flatMap(lostWritesProblems),
    ...walArchiveProblems(cluster.units),
    ...members.flatMap((member) => certificateProblem(member, nowMs) ?? []),
    ...unitProblems(cluster),
    ...cluster.units.flatMap((unit) => moveNotice(unit) ?? []),
    ...cluster.units.flatMap((unit) => portProblem(unit) ?? []),
    ...cluster.units.flatMap((unit) => claimProblem(unit) ?? []),
    ...cluster.units.flatMap((unit) => reachabilityProblem(unit) ?? []),
    ...cluster.units.flatMap((unit) => failoverProblem(unit) ?? []),
    ...cluster.units.flatMap((unit) => [...proxyProblems(unit, nowMs)]),
    ...siteProblems(cluster.units),
    ...volumes.flatMap((volume) => volumeProblem(volume) ?? []),
  ]
    .map(inUsersTerms)
    .sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind));
}
