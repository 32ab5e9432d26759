// What `cluster status --check` and `ready` must say about the two sites.
import { describeProblem, needsAttention } from "../../../src/api/contract/problem.ts";
import type { ClusterStatus } from "../../../src/cli/commands/cluster.ts";
import type { Machine } from "../rig/rig.ts";
import { persisting } from "./persisting.ts";
import { LAG_S } from "./rules.ts";
import type { Site } from "./site.ts";

/** `outage` is what clients miss, if anything. With all machines present, the sites must survive the loss of any. */
export async function judgeSiteReports(site: Site, outage: string | undefined, absent?: Machine) {
  const { operator, report, defect } = site;
  const trouble = outage ?? (absent && `${absent.name} is unreachable`);
  const problem = await persisting(LAG_S, async () => {
    const [status, ready] = await Promise.all([
      operator.ask("cluster", "status", "--check", "--json"),
      operator.ask("ready", "--no-look", "--unit", "web@*", "shop@*"),
    ]);
    if (trouble && status.code === 0) return `cluster status --check exits with status 0, but ${trouble}`;
    if (outage && ready.code === 0) return `ready exits with status 0, but ${outage}`;
    if (trouble || defect) return undefined;
    if (ready.code !== 0) return `ready fails, but both sites are served: ${ready.stdout}${ready.stderr}`;
    if (status.code === 0) return undefined;

    const { findings = [] }: Partial<ClusterStatus> = JSON.parse(status.stdout || "{}");

    // The warning about a rollback is true, and lasts until the next release.
    const alarms = findings.filter(needsAttention);
    if (alarms.length > 0 && alarms.every(({ kind }) => kind === "unit-rolled-back")) return undefined;
    return `cluster status --check fails, but both sites are served: ${alarms.map(describeProblem).join("; ")}`;
  });

  if (problem) report("false_reports", problem);
}
