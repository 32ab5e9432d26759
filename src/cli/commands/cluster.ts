// The subcommands of `flotillactl cluster`. `status` prints the cluster's health and its problems in a few lines. The
// others list, select and forget the clusters that this host knows how to reach.

import type { Command } from "commander";
import type { Client } from "../../api/client/client.ts";
import { type Counts, countCluster, formatCount } from "../../api/contract/counts.ts";
import { type ClusterView, findProblems } from "../../api/contract/health.ts";
import type { MachinesAnswer } from "../../api/contract/machine.ts";
import type { MemberView } from "../../api/contract/member.ts";
import { affectsHealth, describeProblem, type Problem } from "../../api/contract/problem.ts";
import { dataReason, healthWord, isHealthy } from "../../api/contract/run-problem.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { countReplicas, type ReplicaSet } from "../../api/contract/unit-problems.ts";
import { isLaunched } from "../../api/contract/unit-status.ts";
import { projectOf, projectsAmong, servicesAmong } from "../../features/containers/options/compose.ts";
import {
  defaultCluster,
  findContext,
  forgetContexts,
  readContexts,
  writeContexts,
} from "../connection/contexts.ts";
import { exitCodes } from "../exit.ts";
import { callMachine } from "../machines/names.ts";
import { formatTable } from "../output/table.ts";
import { output, print, printJson, printLines, tell } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { describeReason } from "../units/failures.ts";
import { machineNotes } from "./listings.ts";

const SLOW_ANSWER_MS = 3_000;

const slowAnswerNotice =
  "The cluster has not answered yet: its members may be busy, down or without a leader, or the network may drop packets.\n" +
  "flotillactl list-machines --stale needs no leader, and flotillactl bootstrap cluster.toml --dry-run tests the network.";

export function define(cluster: Command): void {
  cluster
    .command("list")
    .description("list the clusters that were bootstrapped from this host")
    .option("--json", "print the result as JSON")
    .action(({ json }: { readonly json?: boolean }) => {
      const contexts = readContexts();
      const { clusters } = contexts;
      const current = defaultCluster(contexts);
      if (json) return printJson({ current, clusters });

      const rows = Object.entries(clusters).map(([name, { endpoint }]) => [
        name === current ? "*" : "",
        name,
        endpoint,
      ]);

      printLines(formatTable([["CURRENT", "CLUSTER", "ENDPOINT"], ...rows]));
    });

  cluster
    .command("status")
    .description("show the health of the cluster and its problems")
    .option(
      "--check",
      "exit with status 1 if there is a critical problem, or a warning other than failover-blocked, site-failing and those about memory",
    )
    .option("--json", "print the result as JSON")
    .action(async ({ check, json }: { readonly check?: boolean; readonly json?: boolean }, self: Command) => {
      const { client, clock } = await openSession(self);
      const cancelNotice = clock.after(SLOW_ANSWER_MS, () => tell(slowAnswerNotice));
      const { status, units } = await askForCluster(client).finally(cancelNotice);
      if (check && !status.isHealthy) process.exitCode = exitCodes.failed;
      output({ json }, status, () => formatStatus(status, units));
    });

  cluster
    .command("use")
    .argument("<name>", "cluster name, as shown by cluster list")
    .description("select the cluster to use when --cluster is not given")
    .action((name: string, _options: unknown, self: Command) => {
      const contexts = readContexts();
      findContext(contexts, name);
      writeContexts({ ...contexts, current: name, chosen: name });
      print(`Switched to cluster ${name}`);

      if (defaultCluster(readContexts()) !== name) {
        tell("Warning: a service on a member ignores this choice; set HOME, or use --cluster");
      }

      for (const option of ["cluster", "endpoint", "tunnel"]) {
        if (self.getOptionValueSourceWithGlobals(option) === "env") {
          const suffix = option.toUpperCase();
          tell(
            `Warning: the environment overrides this choice; unset FLOTILLACTL_${suffix} and FLEETCTL_${suffix}`,
          );
        }
      }
    });

  cluster
    .command("forget")
    .argument("<name>", "cluster name, as shown by cluster list")
    .description("remove the local connection settings for a cluster; the cluster is not affected")
    .action((name: string) => {
      findContext(readContexts(), name);
      forgetContexts((other) => other === name);
      print(`Removed the connection settings for cluster ${name}`);
    });
}

/** The whole cluster in a few lines: counts and problems. */
export interface ClusterStatus extends Counts {
  readonly leader: string | null;
  readonly replicas: readonly ReplicaSet[];
  /** Absent if no Compose project is launched. */
  readonly projects?: readonly ProjectStatus[];
  readonly isHealthy: boolean;
  /** The problems as data, in the same order. */
  readonly findings: readonly Problem[];
  /** One sentence for each problem. */
  readonly problems: readonly string[];
}

interface ProjectStatus {
  readonly name: string;
  /** The machine of its group. */
  readonly machine: UnitView["machine"];
  /** The services that should run, and those of them that are not healthy. */
  readonly services: readonly string[];
  readonly unhealthy: readonly string[];
}

export const askForStatus = async (client: Client): Promise<ClusterStatus> =>
  (await askForCluster(client)).status;

async function askForCluster(client: Client): Promise<{ status: ClusterStatus; units: readonly UnitView[] }> {
  const [{ members }, { machines }, { units }, { volumes }] = await Promise.all([
    client.call("GET /v1/members"),
    client.machines(),
    client.units(),
    client.call("GET /v1/volumes"),
  ]);

  return { status: statusOf(members, machines, units, volumes), units };
}

export function statusOf(
  members: readonly MemberView[],
  machines: MachinesAnswer["machines"],
  units: readonly UnitView[],
  volumes: ClusterView["volumes"] = [],
): ClusterStatus {
  const leader = members.find(({ role }) => role === "leader")?.id ?? null;
  const cluster = { leader, members, machines, units, volumes };
  const findings = findProblems(cluster);

  const projects = projectsAmong(units.filter(isLaunched)).map(({ name, services, units: own }) => ({
    name,
    machine: units.find((unit) => unit.name === `${name}.service`)?.machine ?? null,
    services,
    unhealthy: servicesAmong(own.filter((unit) => !isHealthy(unit))),
  }));

  return {
    leader,
    ...countCluster(cluster),
    replicas: [...countReplicas(units).values()],
    ...(projects.length > 0 && { projects }),
    isHealthy: !findings.some(affectsHealth),
    problems: findings.map((problem) => asInLists(problem, cluster) ?? describeProblem(problem)),
    findings,
  };
}

/** Scripts match these lines, so they keep the wording and the machine ids of the list commands. */
function asInLists({ kind, unit, machine }: Problem, { machines, units }: ClusterView): string | undefined {
  if (kind.startsWith("machine-")) {
    return machineNotes(machines.filter(({ id }) => id === machine?.id))[0]?.replace("Warning: ", "");
  }

  const view = units.find(({ name }) => name === unit);
  const { reasons = [], observed = [] } = view ?? {};
  if (kind === "unit-unplaced" && reasons[0]) {
    const data = dataReason(reasons);
    return `${unit} waits: ${describeReason(reasons[0], view)}${data && data !== reasons[0] ? `; ${data.message}` : ""}`;
  }

  const failedOn = observed.filter(({ active }) => active === "failed").map((on) => callMachine(on.machine));
  if ((kind !== "unit-failed" && kind !== "backup-failed") || failedOn.length === 0) return undefined;
  return `${unit} has failed on ${failedOn.join(", ")}: flotillactl journal ${unit}`;
}

/** A thousand units may wait for one missing machine. */
const LINES_MAX = 30;

export function formatStatus(
  { leader, members, machines, units, replicas, projects = [], problems }: ClusterStatus,
  views: readonly UnitView[],
): string[] {
  const launched = views.filter(isLaunched);
  return [
    `members   ${formatCount(members)} up, ${leader === null ? "no leader" : `leader ${leader}`}`,
    `machines  ${formatCount(machines)} ready`,
    `units     ${formatCount(units)} ${healthWord(launched)}`,
    ...replicas.map(({ template, healthy, desired }) => {
      const word = healthWord(launched.filter(({ replicaOf }) => replicaOf === template));
      return `replicas  ${healthy} of ${desired} ${word}: ${template}`;
    }),
    ...projects.map((project) => formatProject(project, launched)),
    ...problems.slice(0, LINES_MAX).map((problem) => `  ${problem}`),
    ...(problems.length > LINES_MAX
      ? [`  and ${problems.length - LINES_MAX} more; use --json to list all`]
      : []),
  ];
}

function formatProject(
  { name, machine, services, unhealthy }: ProjectStatus,
  launched: readonly UnitView[],
): string {
  const word = healthWord(launched.filter((unit) => projectOf(unit) === name));
  const place = machine ? (machine.name ?? machine.address) : "no machine";
  const which = unhealthy.length > 0 ? `not ${unhealthy.join(", ")}` : services.join(", ");
  return `project   ${name} on ${place}, ${services.length - unhealthy.length} of ${services.length} services ${word} (${which || "none is launched"})`;
}
