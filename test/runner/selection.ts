// Chooses the jobs of a run.
import type { Job } from "./job.ts";

/** Each name selects the job of that name, or else all jobs whose names contain it. No names select all jobs. */
export function namedJobs(jobs: readonly Job[], names: readonly string[]): readonly Job[] {
  if (names.length === 0) return jobs;

  const named = names.flatMap((name) => {
    const exact = jobs.find((job) => job.name === name);
    const matching = exact ? [exact] : jobs.filter((job) => job.name.includes(name));
    if (matching.length === 0) {
      throw new Error(`no job of this tier matches "${name}"; --list shows the names`);
    }

    return matching;
  });

  return jobs.filter((job) => named.includes(job));
}

/** Recorded durations are not used, since hosts with different records must agree on the shards. */
export function shardOf(jobs: readonly Job[], shard: string): readonly Job[] {
  const [, part = 0, parts = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.map(Number) ?? [];
  if (part < 1 || part > parts) throw new Error(`--shard must be I/N with I from 1 to N, not "${shard}"`);
  return jobs.filter((_, index) => index % parts === part - 1);
}
