// What is wrong with a unit often depends on its surroundings: its machine, its fellow replicas, or a neighbour with
// the same port. This file reports the problems of units in that context. run-problem.ts and data-problems.ts judge a
// unit by itself.

import { dataProblems } from "./data-problems.ts";
import type { ClusterView } from "./health.ts";
import { isUnavailable } from "./machine-problems.ts";
import { callMachine, type Problem, problem } from "./problem.ts";
import { isHealthy, runProblem } from "./run-problem.ts";
import type { UnitView } from "./unit.ts";
import { isLaunched } from "./unit-status.ts";

export interface ReplicaSet {
  readonly template: string;
  readonly healthy: number;
  readonly desired: number;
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

export function* unitProblems({ units, machines }: ClusterView): Generator<Problem> {
  const replicas = countReplicas(units);
  const canFailOver = machines.filter(({ isWitness }) => !isWitness).length > 1;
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
      const summary = `${found.summary} (${set.healthy} of ${set.desired} replicas ready)`;
      yield { ...found, summary, severity: set.healthy > 0 ? "warning" : found.severity };
    } else if (found) {
      yield found;
    }

    // The instances of a replica set share one backup.
    if (unit.replication && unit.replication.role !== "primary" && !unit.undone) continue;
    yield* dataProblems(unit, canFailOver, backedUp.has(unit.name) || backedUp.has(unit.replicaOf ?? ""));
  }
}

export function moveNotice({ name, partOf, move }: UnitView): Problem | undefined {
  if (!move || partOf !== undefined) return undefined;
  return problem("unit-moving", `is moving to ${callMachine(move.to)}`, { unit: name, detail: move.step });
}

/** Of two units that collide, the first in alphabetical order has the problem. */
export function portProblem({ name, portCollisions = [] }: UnitView): Problem | undefined {
  const collision = portCollisions.find(({ unit }) => name < unit);
  if (!collision) return undefined;

  const { unit, port, machine } = collision;
  return problem("port-collision", `shares port ${port} with ${unit} on ${callMachine(machine)}`, {
    unit: name,
    machine,
    detail: "clients may reach the wrong service; move or unload one of them, or change its port",
  });
}

export function claimProblem({ name, claimCollisions = [] }: UnitView): Problem | undefined {
  const collision = claimCollisions.find(({ unit }) => name < unit);
  if (!collision) return undefined;

  const { unit, claim, machine } = collision;
  return problem("claim-collision", `shares ${claim} with ${unit} on ${callMachine(machine)}`, {
    unit: name,
    machine,
    detail: "only one of them can work there; move or unload the other",
  });
}

export function reachabilityProblem({
  name: unit,
  machine,
  portWarning: detail,
}: UnitView): Problem | undefined {
  if (detail === undefined) return undefined;
  return problem("port-unreachable", "may be unreachable", { unit, machine: machine ?? undefined, detail });
}

export function failoverProblem({ name: unit, failoverObstacle: detail }: UnitView): Problem | undefined {
  if (detail === undefined) return undefined;
  return problem("failover-blocked", "would not survive the loss of its machine", { unit, detail });
}
