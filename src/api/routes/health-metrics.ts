import { Gauge, type Registry } from "prom-client";
import { callMachine, severities, subjectOf } from "../contract/health/problem.ts";
import { type ClusterView, countReplicas, findProblems } from "../contract/health/verdict.ts";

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
