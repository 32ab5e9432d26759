// The figures that GET /metrics gives to Prometheus. Counters grow as things happen on this member, and gauges are read
// at each request. Only the leader reports on the cluster as a whole. docs/reference/metrics.md lists them.

import { Counter, collectDefaultMetrics, Gauge, Histogram, Registry } from "prom-client";
import type { Replica } from "../../core/cluster/apply.ts";
import type { Meter } from "../../core/leader/context.ts";
import { proofSchema } from "../../core/lease/proof.ts";
import type { Consensus } from "../../core/raft/consensus.ts";
import type { Backup } from "../../features/datasets/state/backups.ts";
import { sleep, systemClock } from "../../util/clock.ts";
import { type ClusterView, findProblems } from "../contract/health.ts";
import { callMachine, severities, subjectOf } from "../contract/problem.ts";
import { countReplicas } from "../contract/unit-problems.ts";
import { viewCluster } from "../views/cluster.ts";
import { viewMachine } from "../views/machine.ts";
import { healthOf } from "../views/unit.ts";
import { cachedUnitView } from "../views/unit-cache.ts";
import { inTurns, type Leading } from "./leading.ts";

/** systemd's active states. Any other word counts as `other`, so that there are few labels. */
const activeStates = ["active", "reloading", "inactive", "failed", "activating", "deactivating", "unknown"];
const statuses = ["waiting", "ready", "connecting", "draining", "suspect", "lost", "removing"];
const healths = ["starting", "healthy", "unhealthy", "unknown"];
const desires = ["inactive", "loaded", "launched"];

export interface Metered {
  readonly consensus: Consensus;
  readonly replica: Replica;
  leading(): Leading | undefined;
}

/** Counts what happens on this member, and reads its state when somebody asks for the metrics. */
export interface Metrics extends Meter {
  /** A request was answered. `route` is the pattern of its route, so that there are few labels. */
  answered(method: string, route: string, status: number, ms: number): void;
  /** A DNS query was answered. */
  dnsAnswered(rcode: number): void;
  text(): Promise<string>;
  readonly contentType: string;
}

export function createMetrics(metered: Metered): Metrics {
  const registry = new Registry();
  let processMetrics: Promise<void> | undefined;
  observeMember(registry, metered);
  observeCluster(registry, metered);

  const setHealth = createHealthMetrics(registry);
  const registers = [registry];
  const releases = new Counter({
    name: "flotilla_releases_total",
    help: "Units released from a machine while this member was the leader, by kind of proof.",
    labelNames: ["proof"] as const,
    registers,
  });

  // Prometheus detects an increase only in a series that already exists.
  for (const { shape } of proofSchema.options) releases.inc({ proof: shape.kind.value }, 0);
  metered.replica.onChange((changes) => {
    if (changes === "all" || !metered.leading()) return;
    for (const proof of changes.proofs) releases.inc({ proof });
  });

  const renewals = new Counter({
    name: "flotilla_lease_renewals_total",
    help: "Lease renewals, by result.",
    labelNames: ["result"] as const,
    registers,
  });

  for (const result of ["accepted", "failed"]) renewals.inc({ result }, 0);

  const renewalSeconds = new Histogram({
    name: "flotilla_lease_renewal_seconds",
    help: "Round-trip time of lease renewals.",
    buckets: [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1],
    registers,
  });

  const requests = new Counter({
    name: "flotilla_api_requests_total",
    help: "API requests, by method, route and status.",
    labelNames: ["method", "route", "status"] as const,
    registers,
  });

  const requestSeconds = new Histogram({
    name: "flotilla_api_request_seconds",
    help: "Duration of API requests, including long polls and streams.",
    buckets: [0.0005, 0.001, 0.002, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 30],
    registers,
  });

  const queries = new Counter({
    name: "flotilla_dns_answers_total",
    help: "DNS responses, by rcode: 0 NOERROR, 2 SERVFAIL, 3 NXDOMAIN, 5 REFUSED.",
    labelNames: ["rcode"] as const,
    registers,
  });

  return {
    dnsAnswered: (rcode) => queries.inc({ rcode: String(rcode) }),
    renewed: (isAccepted, ms) => {
      renewals.inc({ result: isAccepted ? "accepted" : "failed" });
      renewalSeconds.observe(ms / 1000);
    },
    answered: (method, route, status, ms) => {
      requests.inc({ method, route, status: String(status) });
      requestSeconds.observe(ms / 1000);
    },
    text: async () => {
      processMetrics ??= observeProcess(registry);
      await processMetrics;

      const leading = metered.leading();
      setHealth(leading && (await inTurns(viewCluster(leading))));
      return registry.metrics();
    },
    contentType: registry.contentType,
  };
}

/** Without a sample, the event loop's delay would be reported as NaN. */
const FIRST_SAMPLES_MS = 50;

/** Node's own metrics wake the process every 10 ms to measure its event loop, so they begin only when somebody reads them. */
async function observeProcess(registry: Registry): Promise<void> {
  collectDefaultMetrics({ register: registry });
  await sleep(systemClock, FIRST_SAMPLES_MS);
}

/** Raft, as this member sees it. */
function observeMember(registry: Registry, { consensus }: Metered): void {
  const gauge = (name: string, help: string, value: () => number) =>
    new Gauge({
      name,
      help,
      registers: [registry],
      collect() {
        this.set(value());
      },
    });

  const { status } = consensus;
  gauge("flotilla_raft_leader", "1 if this member is the leader.", () => Number(status().role === "leader"));

  gauge("flotilla_raft_has_leader", "1 if this member knows of a leader.", () =>
    Number(status().leader !== undefined),
  );

  gauge("flotilla_raft_term", "Current Raft term.", () => status().term);
  gauge(
    "flotilla_raft_commit_index",
    "Index of the latest log entry known to be committed.",
    () => status().commit,
  );

  gauge(
    "flotilla_raft_applied_index",
    "Index of the latest log entry applied by this member.",
    () => status().applied,
  );

  gauge("flotilla_members", "Members, including learners.", () => consensus.members().length);
}

/** The cluster, as its leader sees it. Other members report nothing about it. */
function observeCluster(registry: Registry, { leading }: Metered): void {
  const gauge = (name: string, help: string, label: string, values: readonly string[], count: Count) =>
    new Gauge({
      name,
      help,
      labelNames: [label],
      registers: [registry],
      collect() {
        this.reset();
        const now = leading();
        if (!now) return;

        const counts = new Map(values.map((value) => [value, 0]));
        for (const one of count(now)) {
          const value = values.includes(one) ? one : "other";
          counts.set(value, (counts.get(value) ?? 0) + 1);
        }

        for (const [value, total] of counts) this.set({ [label]: value }, total);
      },
    });

  gauge("flotilla_machines", "Machines, by status.", "status", statuses, ({ leader }) =>
    [...leader.view.state.machines.values()].map((machine) => viewMachine(leader, machine, null).status),
  );

  gauge(
    "flotilla_units_health",
    "Units that have a HealthCheck= or keep failing, by health.",
    "health",
    healths,
    ({ leader }) =>
      [...leader.view.state.placements.keys()].flatMap((name) => healthOf(leader, name)?.status ?? []),
  );

  gauge("flotilla_units_desired", "Units, by desired state.", "desired", desires, ({ leader }) =>
    [...leader.view.state.units.values()].map(({ desired }) => desired),
  );

  gauge(
    "flotilla_units_active",
    "Units on machines, by systemd active state; unknown if the machine is unreachable.",
    "active",
    activeStates,
    ({ leader }) =>
      [...new Set([...leader.view.state.units.keys(), ...leader.view.state.placements.keys()])].flatMap(
        (name) => cachedUnitView(leader, name)?.observed.map(({ active }) => active) ?? [],
      ),
  );

  const ofBackups = (name: string, help: string, read: (backup: Backup) => number | undefined) =>
    new Gauge({
      name,
      help,
      labelNames: ["unit"],
      registers: [registry],
      collect() {
        this.reset();
        for (const [unit, backup] of leading()?.leader.view.state.backups ?? []) {
          const value = read(backup);
          if (value !== undefined) this.set({ unit }, value);
        }
      },
    });

  ofBackups(
    "flotilla_backup_timestamp_seconds",
    "Start time of a unit's last successful backup, in seconds since the epoch.",
    ({ at }) => (at === null ? undefined : at / 1000),
  );

  ofBackups(
    "flotilla_backup_verified_timestamp_seconds",
    "Time of the last successful verification of a unit's backup, in seconds since the epoch.",
    ({ verification }) => (verification?.good ? verification.good.at / 1000 : undefined),
  );

  ofBackups(
    "flotilla_backup_verification_failed",
    "1 if the last verification of a unit's backup failed, otherwise 0.",
    ({ verification }) => verification && Number(verification.problem !== null),
  );
}

type Count = (leading: Leading) => readonly string[];

/** Registers the metrics of the health verdict. The returned function sets them; a member that does not lead passes undefined. */
export function createHealthMetrics(registry: Registry): (cluster: ClusterView | undefined) => void {
  const gauge = (name: string, help: string, ...labelNames: string[]) =>
    new Gauge({ name, help, labelNames, registers: [registry] });

  const gauges = {
    total: gauge("flotilla_problems", "Current problems, by severity.", "severity"),
    each: gauge("flotilla_problem", "1 for each current problem.", "kind", "severity", "subject"),
    healthy: gauge("flotilla_replicas_healthy", "Healthy replicas of a template.", "template"),
    desired: gauge("flotilla_replicas_desired", "Launched replicas of a template.", "template"),
    role: gauge(
      "flotilla_replication_role",
      "1 for the present role of an instance of a replica set.",
      "unit",
      "role",
    ),
    lag: gauge(
      "flotilla_replication_lag_bytes",
      "How far a connected standby is behind its primary.",
      "unit",
    ),
    poolSize: gauge("flotilla_pool_size_bytes", "Size of a machine's pool.", "machine"),
    poolFree: gauge("flotilla_pool_free_bytes", "Free space in a machine's pool.", "machine"),
    free: gauge("flotilla_member_disk_free_bytes", "Free space in a member's data directory.", "member"),
    sync: gauge(
      "flotilla_member_disk_sync_seconds",
      "Median duration of a sync in a member's data directory.",
      "member",
    ),
  };

  return (cluster) => {
    for (const metric of Object.values(gauges)) metric.reset();
    if (!cluster) return;

    for (const severity of severities) gauges.total.set({ severity }, 0);
    for (const problem of findProblems(cluster)) {
      const { kind, severity } = problem;
      gauges.total.inc({ severity });
      gauges.each.set({ kind, severity, subject: subjectOf(problem) }, 1);
    }

    for (const { template, healthy, desired } of countReplicas(cluster.units).values()) {
      gauges.healthy.set({ template }, healthy);
      gauges.desired.set({ template }, desired);
    }

    for (const { name: unit, replication } of cluster.units) {
      if (replication) gauges.role.set({ unit, role: replication.role }, 1);
      if (replication?.lagBytes !== undefined) gauges.lag.set({ unit }, replication.lagBytes);
    }

    for (const { pool, ...machine } of cluster.machines) {
      if (!pool || !("sizeBytes" in pool)) continue;
      gauges.poolSize.set({ machine: callMachine(machine) }, pool.sizeBytes);
      gauges.poolFree.set({ machine: callMachine(machine) }, pool.freeBytes);
    }

    for (const { id: member, disk } of cluster.members) {
      if (!disk) continue;
      gauges.free.set({ member }, disk.freeBytes);
      gauges.sync.set({ member }, disk.syncMs / 1000);
    }
  };
}
