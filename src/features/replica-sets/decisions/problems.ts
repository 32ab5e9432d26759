// Derives the problems of replica sets for the cluster's health. All instances of a set often report the same thing,
// which is then listed once.

import { type Problem, problem } from "../../../api/contract/problem.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { isInSync, replicaSetsIn } from "../../datasets/decisions/replica-set.ts";

const INSTANCES = 3;

/** Names each finding of the hooks once, after the instances that report it. */
export function locateFindings(
  instances: readonly UnitView[],
  textsOf: (unit: UnitView) => readonly string[],
): string[] {
  return [...new Set(instances.flatMap(textsOf))].map((text) => {
    const names = instances.filter((unit) => textsOf(unit).includes(text)).map(({ name }) => name);
    return `${names.join(", ")}: ${text}`;
  });
}

function* findingsOf(unit: string, instances: readonly UnitView[]): Generator<Problem> {
  for (const [key, kind, summary] of [
    ["risks", "replication-at-risk", "might not survive a failover"],
    ["warnings", "replication-warning", "needs attention"],
  ] as const) {
    const located = locateFindings(instances, ({ replication }) => replication?.[key] ?? []);
    if (located.length > 0) yield problem(kind, summary, { unit, detail: located.join("; ") });
  }
}

const remedyFor = (instances: readonly UnitView[]): string =>
  instances.some(({ desired, machine }) => desired === "launched" && machine === null)
    ? "; to replace a lost machine, remove it, list a new one in cluster.toml, and run: flotillactl bootstrap cluster.toml"
    : "";

/** The problems of the replica sets that should be running. */
export function* replicationProblems(units: readonly UnitView[], isComplete = true): Generator<Problem> {
  for (const [unit, instances] of replicaSetsIn(units)) {
    if (!instances.some(({ desired }) => desired === "launched")) continue;

    const noPrimary = instances[0]?.replication?.noPrimary;
    const inSync = instances.filter(isInSync).length;
    const isCatchingUp = instances.some(({ replication }) => replication?.role === "catching-up");

    const detail = instances
      .filter((instance) => !isInSync(instance))
      .map(
        ({ name, replication }) =>
          `${name} is ${replication?.role}${replication?.problem ? ` (${replication.problem})` : ""}`,
      )
      .join("; ");

    const blocked = instances.find(({ replication }) => replication?.blocked)?.replication?.blocked;
    yield* findingsOf(unit, instances);

    // A listing of single instances cannot tell how many are in sync.
    const canCountInstances = isComplete || instances.length >= INSTANCES;
    const hasNoStandby = inSync === 1 && !isCatchingUp;

    if (noPrimary !== undefined) {
      yield problem("primary-missing", "has no primary", { unit, detail: noPrimary });
    } else if (blocked !== undefined && (inSync > 1 || isCatchingUp)) {
      yield problem("writes-blocked", "does not commit writes", {
        unit,
        detail: detail ? `${blocked}; ${detail}` : blocked,
      });
    } else if (canCountInstances && hasNoStandby) {
      yield problem("writes-blocked", "has no standby, so writes wait", {
        unit,
        detail: `${detail}${remedyFor(instances)}`,
      });
    } else if (canCountInstances && inSync < INSTANCES) {
      yield problem("replication-degraded", `has ${inSync} of ${INSTANCES} instances in sync`, {
        unit,
        detail: `${detail}${remedyFor(instances)}`,
      });
    }
  }
}
