import type { Client } from "../../api/client/client.ts";
import { describeProblem, needsAttention, type Problem } from "../../api/contract/health/problem.ts";
import { isHealthy, isLaunched } from "../../api/contract/health/units.ts";
import { type ClusterView, countReplicas, findProblems, type ReplicaSet } from "../../api/contract/health/verdict.ts";
import type { MachinesAnswer } from "../../api/contract/machine.ts";
import type { MemberView } from "../../api/contract/member.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { callMachine } from "../output/machine-name.ts";
import { describeReason } from "../units/shortfall.ts";
import { machineNotes } from "../commands/list-machines.ts";

/** The whole cluster in a few lines: counts and problems. */
export interface ClusterStatus {
  readonly leader: string | null;
  readonly members: Count;
  readonly machines: Count;
  /** Counts the units that should run. */
  readonly units: Count;
  readonly replicas: readonly ReplicaSet[];
  readonly isHealthy: boolean;
  /** The problems as data, in the same order. */
  readonly findings: readonly Problem[];
  /** One sentence for each problem. */
  readonly problems: readonly string[];
}

interface Count {
  readonly good: number;
  readonly all: number;
}

export async function askForStatus(client: Client): Promise<ClusterStatus> {
  const [{ members }, { machines }, { units }, { volumes }] = await Promise.all([
    client.call("GET /v1/members"),
    client.machines(),
    client.units(),
    client.call("GET /v1/volumes"),
  ]);
  return statusOf(members, machines, units, volumes);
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
  return {
    leader,
    members: count(members, ({ status }) => status === "up"),
    machines: count(machines, ({ status }) => status === "ready"),
    units: count(units.filter(isLaunched), isHealthy),
    replicas: [...countReplicas(units).values()],
    isHealthy: !findings.some(needsAttention),
    problems: findings.map((problem) => asInLists(problem, cluster) ?? describeProblem(problem)),
    findings,
  };
}

/** Scripts match these lines, so they keep the wording and the machine ids of the list commands. */
function asInLists({ kind, unit, machine }: Problem, { machines, units }: ClusterView): string | undefined {
  if (kind.startsWith("machine-"))
    return machineNotes(machines.filter(({ id }) => id === machine?.id))[0]?.replace("Warning: ", "");
  const { reasons = [], observed = [] } = units.find(({ name }) => name === unit) ?? {};
  if (kind === "unit-unplaced" && reasons[0]) return `${unit} waits: ${describeReason(reasons[0])}`;
  const failedOn = observed.filter(({ active }) => active === "failed").map((on) => callMachine(on.machine));
  if ((kind !== "unit-failed" && kind !== "backup-failed") || failedOn.length === 0) return undefined;
  return `${unit} has failed on ${failedOn.join(", ")}: flotillactl journal ${unit}`;
}

const count = <Item>(items: readonly Item[], isCounted: (item: Item) => boolean): Count => ({
  good: items.filter(isCounted).length,
  all: items.length,
});

/** A thousand units may wait for one missing machine. */
const LINES_MAX = 30;

export function formatStatus({
  leader,
  members,
  machines,
  units,
  replicas,
  problems,
}: ClusterStatus): string[] {
  const of = ({ good, all }: Count) => `${good} of ${all}`;
  return [
    `members   ${of(members)} up, ${leader === null ? "no leader" : `leader ${leader}`}`,
    `machines  ${of(machines)} ready`,
    `units     ${of(units)} healthy`,
    ...replicas.map(
      ({ template, healthy, desired }) => `replicas  ${healthy} of ${desired} healthy: ${template}`,
    ),
    ...problems.slice(0, LINES_MAX).map((problem) => `  ${problem}`),
    ...(problems.length > LINES_MAX
      ? [`  and ${problems.length - LINES_MAX} more; use --json to list all`]
      : []),
  ];
}
