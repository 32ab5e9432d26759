// What `ready` and `cluster status` must say about a replica set that does not work.
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterStatus } from "../../../src/cli/commands/cluster.ts";
import { persisting } from "./persisting.ts";
import { contentReports, LAG_S } from "./rules.ts";
import type { Site } from "./site.ts";

/** A failover or a switchover may block commits this long before the reports are asked. */
const BLOCKED_S = 10;

/** `trouble` describes a fault for as long as it lasts. Within `seconds`, it must end, or both reports must show it. */
export async function judgeReports(
  { operator, report }: Site,
  trouble: () => Promise<string | undefined>,
  { seconds = LAG_S, isCritical = false } = {},
) {
  const check = async () => {
    if (!(await trouble())) return undefined;

    const [ready, { stdout }] = await Promise.all([
      operator.ask("ready", "--no-look", "--unit", "db@*"),
      operator.ask("cluster", "status", "--json"),
    ]);

    const status: ClusterStatus | undefined = stdout ? JSON.parse(stdout) : undefined;
    const content = contentReports(ready.code, status?.findings, isCritical);
    const fault = await trouble();
    return content && fault ? `${content}, but ${fault}` : undefined;
  };

  // On a busy host, one check can use up all the time, and see only the last moment of a failover.
  const problem = (await check()) && (await persisting(seconds, check));
  if (problem) report("false_reports", problem);
}

/** Returns when a commit is acknowledged, or when the reports have been judged for the lack of one. */
export async function judgeBlockedCommits(site: Site, sinceMs: number) {
  const isBlocked = () => !site.database.hasWrittenSince(sinceMs);
  while (isBlocked() && Date.now() < sinceMs + BLOCKED_S * 1000) await sleep(100);

  await judgeReports(site, async () => (isBlocked() ? "commits are blocked" : undefined), {
    seconds: LAG_S - BLOCKED_S,
    isCritical: true,
  });
}
