import { poolProblem } from "../../../features/datasets/routes/pool.ts";
import { proxyProblems } from "../../../features/proxy/routes/problems.ts";
import { replicationProblems } from "../../../features/replica-sets/routes/problems.ts";
import type { VolumeView } from "../../../features/volumes/routes/contract.ts";
import type { MachineView } from "../machine.ts";
import type { UnitView } from "../unit.ts";
import type { WatchedMember } from "../watch.ts";
import { callMachine, type Problem, problem, problemKinds } from "./problem.ts";
import { dataProblems, isHealthy, isLaunched, runProblem } from "./units.ts";

/** The cluster as the API shows it. Members, flotillactl and the web UI all have this view, so they reach the same verdict. */
export interface ClusterView {
  readonly leader: string | null;
  readonly members: readonly WatchedMember[];
  readonly machines: readonly MachineView[];
  readonly units: readonly UnitView[];
  readonly volumes: readonly VolumeView[];
}

export interface ReplicaSet {
  readonly template: string;
  readonly healthy: number;
  readonly desired: number;
}

const MIB = 2 ** 20;
/** A member writes its whole snapshot again before it removes the old one. */
const DISK_FULL_BYTES = 32 * MIB;
const DISK_LOW_BYTES = 256 * MIB;
/** An election takes several syncs in a row. At 400 ms each, it outlasts the default lease. */
const SYNC_SLOW_MS = 250;

export const noQuorum: Problem = problem("no-quorum", "The cluster has no leader", {
  detail: "without quorum, exclusive units stop and nothing fails over",
});

/** Decides what is wrong with the cluster. Every status display and alert shows this result. */
export function findProblems(cluster: ClusterView, nowMs: number = Date.now()): Problem[] {
  const order = Object.keys(problemKinds);
  const { leader, members, machines, volumes } = cluster;
  return [
    ...(leader === null ? [noQuorum] : members.flatMap((member) => [...memberProblems(member, machines)])),
    ...maintenanceProblems(machines),
    ...machines.flatMap((machine) => [...machineProblems(machine)]),
    ...machines.flatMap((machine) => loginProblem(machine, members) ?? []),
    ...machines.flatMap((machine) => poolProblem(machine) ?? []),
    ...replicationProblems(cluster.units),
    ...unitProblems(cluster),
    ...cluster.units.flatMap((unit) => portProblem(unit) ?? []),
    ...cluster.units.flatMap((unit) => [...proxyProblems(unit, nowMs)]),
    ...volumes.flatMap((volume) => volumeProblem(volume) ?? []),
  ].sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind));
}

export function countReplicas(units: Iterable<UnitView>): ReadonlyMap<string, ReplicaSet> {
  const sets = new Map<string, ReplicaSet>();
  for (const unit of units) {
    const template = unit.replicaOf;
    if (template === undefined || !isLaunched(unit)) continue;
    const { healthy = 0, desired = 0 } = sets.get(template) ?? {};
    sets.set(template, { template, healthy: healthy + Number(isHealthy(unit)), desired: desired + 1 });
  }
  return sets;
}

function* maintenanceProblems(machines: readonly MachineView[]): Generator<Problem> {
  const until = machines.find(({ maintenance }) => maintenance)?.maintenance?.until;
  if (until === undefined) return;
  yield problem("maintenance", `Maintenance is on until ${until.slice(0, 19).replace("T", " ")} UTC`, {
    detail: "fencing and failover are suspended",
  });
  for (const { id, address, name, maintenance } of machines) {
    const machine = { id, address, name };
    if (maintenance?.isConfirmed === false)
      yield problem("maintenance-unconfirmed", `${callMachine(machine)} has not confirmed maintenance mode`, {
        machine,
        detail: "its exclusive units may stop, and will not fail over",
      });
  }
}

function* memberProblems(view: WatchedMember, machines: readonly MachineView[]): Generator<Problem> {
  const { id: member, status, disk, webhookError } = view;
  const name = `member ${member}`;
  const isRebooting = machines.some((machine) => machine.isRebooting && machine.member === member);
  if (status !== "up")
    yield problem(`member-${status}`, `${name} is ${status}`, {
      member,
      ...(isRebooting && { severity: "info" }),
    });
  if (webhookError)
    yield problem("webhook-failing", `${name} cannot call the webhook`, { member, detail: webhookError });
  yield* diskProblems(member, disk);
}

export function* diskProblems(member: string, disk: WatchedMember["disk"]): Generator<Problem> {
  if (!disk) return;
  const name = `member ${member}`;
  const space = {
    member,
    detail: disk.error ?? `${Math.floor(disk.freeBytes / MIB)} MiB free in ${disk.path}`,
  };
  if (disk.error || disk.freeBytes < DISK_FULL_BYTES)
    yield problem(
      "member-disk-full",
      `the disk of ${name} ${disk.error ? "is not writable" : "is full"}`,
      space,
    );
  else if (disk.freeBytes < DISK_LOW_BYTES)
    yield problem("member-disk-low", `the disk of ${name} is nearly full`, space);
  if (disk.syncMs >= SYNC_SLOW_MS) {
    const detail = `a sync in ${disk.path} takes ${disk.syncMs} ms, so leases can expire during an election`;
    yield problem("member-disk-slow", `the disk of ${name} is slow`, { member, detail });
  }
}

/** A machine that reports an error while it connects, such as a full /run, can stay in that status for good. */
export const isUnavailable = ({ status, statusReason, isRebooting }: MachineView): boolean =>
  !isRebooting &&
  (["suspect", "lost", "waiting"].includes(status) || (status === "connecting" && statusReason !== null));

function* machineProblems(view: MachineView): Generator<Problem> {
  const { id, address, name, status, statusReason, drain, isRebooting } = view;
  const machine = { id, address, name };
  const state = isRebooting ? "rebooting" : status === "ready" && drain ? "drained" : status;
  if (state !== "ready")
    yield problem(
      isUnavailable(view) ? "machine-unavailable" : "machine-changing",
      `${callMachine(machine)} is ${state}`,
      {
        machine,
        detail: statusReason?.replace(`${id}: `, ""),
      },
    );
  if (isUnavailable(view)) return;
  if (view.isRebootOverdue)
    yield problem(
      "reboot-overdue",
      `the update agent of ${callMachine(machine)} is blocking all other reboots`,
      {
        machine,
        detail:
          "it has held the reboot slot for 30 minutes; check it, then run flotillactl machine reboot --cancel",
      },
    );
  for (const { unit, reason } of drain?.stuck ?? [])
    yield problem("drain-stuck", `cannot be moved off ${callMachine(machine)}`, {
      unit,
      machine,
      detail: reason,
    });
}

/** A machine that is not ready has a problem of its own, with the leader's reason. */
function loginProblem(view: MachineView, members: readonly WatchedMember[]): Problem | undefined {
  const { id, address, name, status } = view;
  const failing = members.filter(({ loginFailures }) => loginFailures?.[id] !== undefined);
  if (status !== "ready" || failing.length === 0) return undefined;
  const machine = { id, address, name };
  const from = failing.map((member) => member.id).join(", ");
  return problem("login-failing", `a new leader could not log in to ${callMachine(machine)} from ${from}`, {
    machine,
    detail: [...new Set(failing.map(({ loginFailures }) => loginFailures?.[id]))].join("; "),
  });
}

function* unitProblems({ units, machines }: ClusterView): Generator<Problem> {
  const replicas = countReplicas(units);
  const unavailable = new Set(machines.filter(isUnavailable).map(({ id }) => id));
  const unreachable = (unit: UnitView): Problem | undefined => {
    const { name, machine } = unit;
    if (!machine || !unavailable.has(machine.id) || !isLaunched(unit) || isHealthy(unit)) return undefined;
    return problem("unit-unreachable", `is on ${callMachine(machine)}, which is unavailable`, {
      unit: name,
      machine,
    });
  };
  const backedUp = new Set(units.flatMap(({ backupOf, machine }) => (machine && backupOf) ?? []));
  const failingJobs = new Set(
    units
      .flatMap(({ backup, archive }) => [backup, archive])
      .flatMap((one) => (one?.failingSince ? one.by : [])),
  );
  for (const unit of units) {
    // The problem of the service that it backs up names this job.
    if (failingJobs.has(unit.name) && !isLaunched(unit)) continue;
    // The problem of its replica set says why there is no primary to follow.
    if (unit.name.startsWith("flotilla-primary@") && !unit.machine) continue;
    const found = runProblem(unit) ?? unreachable(unit);
    const set = replicas.get(unit.replicaOf ?? "");
    if (found && set) {
      const summary = `${found.summary} (${set.healthy} of ${set.desired} replicas healthy)`;
      yield { ...found, summary, severity: set.healthy > 0 ? "warning" : found.severity };
    } else if (found) yield found;
    // The instances of a replica set share one backup.
    if (unit.replication && unit.replication.role !== "primary" && !unit.undone) continue;
    yield* dataProblems(
      unit,
      machines.length > 1,
      backedUp.has(unit.name) || backedUp.has(unit.replicaOf ?? ""),
    );
  }
}

/** Of two units that collide, the first in alphabetical order has the problem. */
function portProblem({ name, portCollisions = [] }: UnitView): Problem | undefined {
  const collision = portCollisions.find(({ unit }) => name < unit);
  if (!collision) return undefined;
  const { unit, port, machine } = collision;
  return problem("port-collision", `shares port ${port} with ${unit} on ${callMachine(machine)}`, {
    unit: name,
    machine,
    detail: "clients may reach the wrong service; move or unload one of them, or change its port",
  });
}

function volumeProblem({ name, unit, problem: failure, copies }: VolumeView): Problem | undefined {
  if (failure)
    return problem("volume-failed", `cannot use volume ${name}`, { unit, detail: failure.message });
  if (!copies) return undefined;
  if (copies.problem)
    return problem("volume-degraded", "has replicas in an unknown state", {
      unit,
      detail: copies.problem.message,
    });
  const behind = copies.each.filter(({ state }) => state !== "whole");
  if (behind.length === 0) return undefined;
  const total = copies.each.length;
  return problem("volume-degraded", `has ${total - behind.length} of ${total} replicas in sync`, {
    unit,
    detail: behind
      .map((copy) => `${copy.machine ? callMachine(copy.machine) : copy.name}: ${copy.state}`)
      .join(", "),
    since: behind.map(({ since }) => since).sort()[0],
  });
}
