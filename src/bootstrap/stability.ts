// Bootstrap may restart members, which a healthy cluster tolerates. This file warns beforehand if the cluster has
// problems that such a restart could turn into an outage.

import type { Client } from "../api/client/client.ts";
import { findProblems } from "../api/contract/health.ts";
import { describeProblem, type ProblemKind } from "../api/contract/problem.ts";
import { describeError } from "../util/error.ts";
import type { Run } from "./run.ts";

/** The problems that a restart of members or a change of leader can turn into an outage. */
const RISKS: ReadonlySet<ProblemKind> = new Set([
  "member-down",
  "member-disk-full",
  "member-disk-slow",
  "machine-unavailable",
  "lease-tight",
  "login-failing",
  "primary-missing",
  "writes-blocked",
]);

const RECENT_MS = 600_000;

/** It does not refuse, because the upgrade may be the remedy. */
export async function warnIfUnstable(run: Run, client: Client): Promise<void> {
  const signs = await findInstability(client, run.clock.wall()).catch((error) => {
    run.signal.throwIfAborted();
    return [`its status is unknown (${describeError(error)})`];
  });
  if (signs.length === 0) return;

  run.report.warn("cluster", {
    message: `the cluster is unstable, so the upgrade may interrupt services: ${signs.join("; ")}`,
    hint: "consider stopping with Ctrl-C until flotillactl cluster status is clear; if machines are slow, raise lease.ttl_ms in cluster.toml",
  });
}

async function findInstability(client: Client, nowMs: number): Promise<string[]> {
  const [{ members }, { machines }, { units }, { events }] = await Promise.all([
    client.call("GET /v1/members"),
    client.machines(),
    client.units(),
    client.call("GET /v1/events"),
  ]);

  const leader = members.find(({ role }) => role === "leader")?.id ?? null;
  const problems = findProblems({ leader, members, machines, units, volumes: [] }, nowMs);
  const losses = events.filter(({ kind, at }) => kind === "suspect" && nowMs - at < RECENT_MS).length;
  const times = losses === 1 ? "once" : `${losses} times`;

  return [
    ...problems.filter(({ kind }) => RISKS.has(kind)).map(describeProblem),
    ...(losses > 0 ? [`the leader lost contact with a machine ${times} in the last 10 minutes`] : []),
  ];
}
