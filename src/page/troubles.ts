import type { WatchedCluster } from "../api/client/watched-cluster.ts";
import type { EventView } from "../api/contract/contract.ts";
import { needsAttention } from "../api/contract/health/problem.ts";
import { findProblems } from "../api/contract/health/verdict.ts";

/** Something that a person should know of. */
export interface Trouble {
  /** What it is about: units by name, or one machine by id; neither: the cluster as a whole. */
  readonly units: readonly string[];
  readonly machine?: string;
  readonly what: string;
  readonly why?: string;
  /** Milliseconds since the epoch. */
  readonly sinceMs?: number;
}

/** The problems that need attention. Units with the same problem share an entry. */
export function troublesIn(cluster: WatchedCluster, events: readonly EventView[] = []): readonly Trouble[] {
  const problems = findProblems({
    leader: cluster.leader,
    members: [...cluster.members.values()],
    machines: [...cluster.machines.values()],
    units: [...cluster.units.values()],
    volumes: [...cluster.volumes.values()],
  });
  const suspectedAt = (id: string) =>
    events.findLast(({ kind, machine }) => machine === id && kind === "suspect")?.at;
  const byCause = new Map<string, Trouble>();
  for (const { unit, machine, summary, detail, since } of problems.filter(needsAttention)) {
    const cause = `${summary}\n${detail}`;
    const known = byCause.get(cause);
    const subject = unit === undefined ? machine?.id : undefined;
    const beganMs = subject === undefined ? since && Date.parse(since) : suspectedAt(subject);
    const sinceMs = Math.min(known?.sinceMs ?? Infinity, beganMs || Infinity);
    byCause.set(cause, {
      units: unit === undefined ? [] : [...(known?.units ?? []), unit],
      ...(subject === undefined ? {} : { machine: subject }),
      what: summary,
      ...(detail === undefined ? {} : { why: detail }),
      ...(Number.isFinite(sinceMs) ? { sinceMs } : {}),
    });
  }
  return [...byCause.values()];
}
