import type { WatchedCluster } from "../api/client/watched-cluster.ts";
import { needsAttention, type Problem } from "../api/contract/health/problem.ts";
import { findProblems } from "../api/contract/health/verdict.ts";
import type { EventView } from "../api/contract/member.ts";

/** Something that a person should know of. */
export interface Notice {
  /** What it is about: units by name, or one machine by id; neither: the cluster as a whole. */
  readonly units: readonly string[];
  readonly machine?: string;
  /** The units that are down or waiting because of that machine. */
  readonly affected?: readonly string[];
  readonly what: string;
  readonly why?: string;
  /** Milliseconds since the epoch. */
  readonly sinceMs?: number;
}

/** The problems that an unavailable machine causes for its units. */
const consequences: readonly string[] = ["unit-unreachable", "unit-waiting"];

/** The problems that need attention, one entry for each cause. */
export function noticesIn(cluster: WatchedCluster, events: readonly EventView[] = []): readonly Notice[] {
  const problems = findProblems({
    leader: cluster.leader,
    members: [...cluster.members.values()],
    machines: [...cluster.machines.values()],
    units: [...cluster.units.values()],
    volumes: [...cluster.volumes.values()],
  }).filter(needsAttention);
  const { causes, affected } = foldIntoMachines(cluster, foldIntoOwners(cluster, problems));
  const suspectedAt = (id: string) =>
    events.findLast(({ kind, machine }) => machine === id && kind === "suspect")?.at;
  const byCause = new Map<string, Notice>();
  for (const { kind, unit, machine, summary, detail, since } of causes) {
    const cause = `${summary}\n${detail}`;
    const known = byCause.get(cause);
    const subject = unit === undefined ? machine?.id : undefined;
    const hit = affected.get(subject ?? "");
    const beganMs = subject === undefined ? since && Date.parse(since) : suspectedAt(subject);
    const sinceMs = Math.min(known?.sinceMs ?? Infinity, beganMs || Infinity);
    byCause.set(cause, {
      units: unit === undefined ? [] : [...(known?.units ?? []), unit],
      ...(subject === undefined ? {} : { machine: subject }),
      ...(kind === "machine-unavailable" && hit ? { affected: hit } : {}),
      what: summary,
      ...(detail === undefined ? {} : { why: detail }),
      ...(Number.isFinite(sinceMs) ? { sinceMs } : {}),
    });
  }
  return [...byCause.values()];
}

/** The problem of a derived unit is shown as its owner's, unless the owner is down too and says why. */
function foldIntoOwners({ units }: WatchedCluster, problems: readonly Problem[]): readonly Problem[] {
  const down = new Set(
    problems
      .filter(({ kind }) => kind.startsWith("unit-") && kind !== "unit-rolled-back")
      .map(({ unit }) => unit),
  );
  return problems.flatMap((problem) => {
    const owner = units.get(problem.unit ?? "")?.partOf;
    if (owner === undefined) return problem;
    return down.has(owner)
      ? []
      : { ...problem, unit: owner, summary: `has a derived unit, ${problem.unit}, that ${problem.summary}` };
  });
}

/** An unavailable machine is one cause, however many units and members it takes with it. */
function foldIntoMachines({ machines }: WatchedCluster, problems: readonly Problem[]) {
  const unavailable = problems.flatMap(({ kind, machine }) =>
    kind === "machine-unavailable" && machine ? machine.id : [],
  );
  const members = unavailable.map((id) => machines.get(id)?.member);
  const affected = new Map<string, readonly string[]>();
  const causes: Problem[] = [];
  for (const problem of problems) {
    const { kind, unit, member, machine: { id = "" } = {} } = problem;
    if (unit !== undefined && consequences.includes(kind) && unavailable.includes(id))
      affected.set(id, [...(affected.get(id) ?? []), unit]);
    else if (kind !== "member-down" || !members.includes(member)) causes.push(problem);
  }
  return { causes, affected };
}
