// The cluster's health is a list of problems. This file defines a problem, and lists every kind with its severity. The
// leader, flotillactl and the web UI share it.

import type { MachineRef } from "./common.ts";

/** `critical`: a service is down, or it or its data are in danger. `info`: planned or temporary; the cluster still counts as healthy. */
export const severities = ["critical", "warning", "info"] as const;
export type Severity = (typeof severities)[number];

/** Every kind of problem with its usual severity, in the order of display. The names are part of the API. */
export const problemKinds = {
  "no-quorum": "critical",
  "member-returned": "critical",
  maintenance: "warning",
  "maintenance-unconfirmed": "warning",
  "member-down": "warning",
  "member-behind": "info",
  "member-disk-full": "critical",
  "member-disk-low": "warning",
  "member-disk-slow": "warning",
  "webhook-failing": "warning",
  "machine-unavailable": "warning",
  "machine-changing": "info",
  "machine-memory-low": "warning",
  "mesh-filter-blocking": "warning",
  "mesh-filter-missing": "warning",
  "lease-tight": "info",
  "login-failing": "critical",
  "disk-frozen": "critical",
  "pool-unavailable": "critical",
  "pool-full": "critical",
  "pool-low": "warning",
  "drain-stuck": "warning",
  "reboot-overdue": "warning",
  "primary-missing": "critical",
  "writes-blocked": "critical",
  "replication-at-risk": "critical",
  "replication-degraded": "warning",
  "replication-warning": "warning",
  "unit-unplaced": "critical",
  "unit-unreachable": "critical",
  "unit-failed": "critical",
  "unit-unhealthy": "critical",
  "unit-stopped": "critical",
  "rollback-unfinished": "critical",
  "claim-collision": "warning",
  "port-collision": "warning",
  "port-unreachable": "warning",
  "unit-restarting": "warning",
  "unit-out-of-memory": "warning",
  "unit-unchecked": "warning",
  "unit-waiting": "warning",
  "unit-rolled-back": "warning",
  "proxy-outdated": "critical",
  "certificate-expired": "critical",
  "certificate-expiring": "warning",
  "site-failing": "warning",
  "data-unprotected": "warning",
  "failover-blocked": "warning",
  "process-escaped": "critical",
  "wal-archive-failing": "critical",
  "backup-failed": "warning",
  "backup-missing": "warning",
  "backup-late": "warning",
  "backup-invalid": "critical",
  "volume-failed": "critical",
  "volume-degraded": "warning",
  "volume-full": "critical",
  "backup-shared": "warning",
  "writes-lost": "info",
  "backup-slow": "info",
  "unit-moving": "info",
} as const satisfies Record<string, Severity>;

export type ProblemKind = keyof typeof problemKinds;

export interface Problem {
  readonly kind: ProblemKind;
  readonly severity: Severity;
  readonly unit?: string | undefined;
  readonly machine?: MachineRef | undefined;
  readonly member?: string | undefined;
  readonly site?: string | undefined;
  /** Printed after the name of the unit, if there is one, so that units with the same problem can share a line. */
  readonly summary: string;
  readonly detail?: string | undefined;
  readonly since?: string | undefined;
}

export const problem = (kind: ProblemKind, summary: string, more: Partial<Problem> = {}): Problem => ({
  kind,
  severity: problemKinds[kind],
  summary,
  ...more,
});

export const needsAttention = ({ severity }: Problem): boolean => severity !== "info";

/** A blocked failover is a forecast, and a site also depends on DNS and a CA. Lack of memory is a cause, whose effects are problems too. */
const advisoryKinds: readonly ProblemKind[] = [
  "failover-blocked",
  "site-failing",
  "machine-memory-low",
  "unit-out-of-memory",
];

export const affectsHealth = (found: Problem): boolean =>
  needsAttention(found) && !advisoryKinds.includes(found.kind);

export const describeProblem = ({ unit, summary, detail }: Problem): string =>
  `${unit === undefined ? "" : `${unit} `}${summary}${detail ? `: ${detail}` : ""}`;

/** A machine's name, or its address, or the beginning of its id once it has been removed. */
export const callMachine = ({ id, address, name }: MachineRef): string => name || address || id.slice(0, 8);

/** Together with its kind, the subject identifies a problem over time. */
export const subjectOf = ({ unit, member, site, machine }: Problem): string =>
  unit ?? member ?? site ?? (machine ? callMachine(machine) : "cluster");
