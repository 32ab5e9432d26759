import type { ClusterView, Problem, ProblemKind } from "../../../api/contract/health.ts";
import { isHealthy, isLaunched } from "../../../api/contract/health.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { type Leading, machineRefOf, refer } from "../../../api/routes/leading.ts";
import { nameReason } from "../../../api/views/unit.ts";
import type { ClusterState, MachineRecord } from "../../../core/cluster/state.ts";
import { hostOf } from "../../../core/raft/address.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { type DataLoss, dataLossesOf, isAcceptableLoss } from "../../datasets/decisions/data-loss.ts";
import { replicaSetOf } from "../../replica-sets/decisions/assignments.ts";
import { isInSync } from "../../replica-sets/decisions/problems.ts";
import type { Looks } from "../controller/look.ts";
import type { GroupLoss, Loss } from "../decisions/loss.ts";
import type { GroupLossView, MachineLossView, ReadyAnswer } from "./ready.ts";

/** The state of the units before any loss. */
export interface Present {
  readonly wallMs: number;
  readonly failing: ReadonlySet<string>;
  readonly units: ReadonlyMap<string, UnitView>;
  readonly replicas: readonly UnitView[];
}

export const presentOf = (
  { units }: ClusterView,
  failing: ReadyAnswer["failing"],
  wallMs: number,
): Present => ({
  wallMs,
  failing: new Set(failing.map(({ unit }) => unit)),
  units: new Map(units.map((unit) => [unit.name, unit])),
  replicas: units.filter((unit) => unit.replicaOf !== undefined && isLaunched(unit)),
});

/** How many replicas remain without this group's machine. Undefined if the group has a service that no replica stands in for. */
function replicasLeft({ units, replicas }: Present, group: readonly string[]): GroupLossView["replicas"] {
  const views = group.flatMap((name) => units.get(name) ?? []);
  const own = views.find(({ replicaOf }) => replicaOf !== undefined);
  const isUnique = (unit: UnitView) =>
    isLaunched(unit) && (unit.isExclusive || parseUnitName(unit.name).template === undefined);
  if (!own || views.some(isUnique)) return undefined;
  const all = replicas.filter(({ replicaOf }) => replicaOf === own.replicaOf);
  return {
    left: all.filter((unit) => unit.machine?.id !== own.machine?.id && isHealthy(unit)).length,
    desired: all.length,
  };
}

/** What becomes of a replica set without a machine. Writes need two instances, and a failover needs both standbys. */
function viewSetLoss(
  present: Present,
  template: string,
  units: readonly string[],
  from: string,
  data: readonly DataLoss[],
): Omit<GroupLossView, "startMs"> {
  const instances = [...present.units.values()].filter(
    ({ replication }) => replication?.template === template,
  );
  const others = instances.filter(({ machine }) => machine?.id !== from);
  const left = others.filter(isInSync).length;
  const message = `${template} needs two instances in sync, and would have ${left}`;
  const reasons = left >= 2 ? [] : [refusalOf("PrimaryHook=", message)];
  return {
    units,
    survives: left >= 2 && data.every(isAcceptableLoss),
    replicas: { left, desired: instances.length },
    to: null,
    reasons,
    data,
    mounts: [],
  };
}

/** How many members would be left without the one on a machine; null: there is none. */
function votesWithout({ consensus }: Leading, { address }: MachineRecord): MachineLossView["votes"] {
  const voters = consensus.members().filter(({ isVoter }) => isVoter);
  const others = voters.filter((member) => hostOf(member) !== address);
  if (others.length === voters.length) return null;
  const isUp = (id: string) => id === consensus.id || consensus.health(id)?.status !== "down";
  return { left: others.filter(({ id }) => isUp(id)).length, needed: Math.floor(voters.length / 2) + 1 };
}

export const isLeadersMachine = ({ consensus }: Leading, { address }: MachineRecord): boolean =>
  consensus.members().some((member) => member.id === consensus.id && hostOf(member) === address);

export function viewLoss(
  leading: Leading,
  machine: MachineRecord,
  { takeoverMs, groups }: Loss,
  looks: Looks | undefined,
  present: Present,
): MachineLossView {
  const votes = votesWithout(leading, machine);
  const isLeaderless = votes !== null && votes.left < votes.needed;
  const without = `the cluster would lose quorum: ${votes?.left} of the members would remain, and ${votes?.needed} are required`;
  const view = (group: GroupLoss): Omit<GroupLossView, "startMs"> =>
    isLeaderless
      ? viewGroup(
          leading,
          { ...group, to: undefined, refusals: [refusalOf("members", without)] },
          present,
          machine.id,
        )
      : viewGroup(leading, group, present, machine.id, looks);
  const startOf = ({ units }: GroupLoss) => looks?.startMs(units, machine.id) ?? null;
  return {
    machine: refer(machine),
    isUp: machine.status === "up",
    takeoverMs: Math.round(takeoverMs),
    hasFence: machine.fence !== null,
    votes,
    groups: groups.map((group) => ({
      ...view(group),
      ...(group.takeoverMs && group.takeoverMs > takeoverMs + 1
        ? { takeoverMs: Math.round(group.takeoverMs) }
        : {}),
      startMs: startOf(group),
    })),
    stops: isLeaderless ? exclusiveElsewhere(leading.leader.view.state, machine.id) : [],
  };
}

const refusalOf = (constraint: string, message: string) => ({ machine: null, constraint, message });

function viewGroup(
  leading: Leading,
  { units, to, refusals }: GroupLoss,
  present: Present,
  from: string,
  looks?: Looks,
): Omit<GroupLossView, "startMs"> {
  const { view } = leading.leader;
  const [template] = units.flatMap((unit) => replicaSetOf(view, unit) ?? []);
  const isSuspended = refusals.some(
    ({ constraint }) => constraint === "members" || constraint === "maintenance",
  );
  const losses = units.flatMap((unit) => dataLossesOf(view, unit, present.wallMs));
  if (template !== undefined && !isSuspended) {
    const directories = losses.filter(({ kind }) => kind === "state");
    return viewSetLoss(present, template, units, from, directories);
  }
  const data = to === undefined ? [] : losses;
  const problems = looks?.problems(units, to ?? "") ?? new Map<string, string>();
  const start = to === undefined ? undefined : looks?.start(units, from, to);
  const replicas = to === undefined ? replicasLeft(present, units) : undefined;
  const failsOver =
    to !== undefined && problems.size === 0 && !start?.obstacles.length && data.every(isAcceptableLoss);
  return {
    units,
    survives: (failsOver || (replicas?.left ?? 0) > 0) && !units.some((unit) => present.failing.has(unit)),
    ...start,
    replicas,
    to: to === undefined ? null : machineRefOf(leading, to),
    reasons: refusals.map((refusal) => nameReason(view.state, refusal)),
    data,
    mounts: [...problems].map(([unit, problem]) => ({ unit, problem })),
  };
}

/** Without a majority nobody renews a lease. */
const exclusiveElsewhere = ({ placements, units }: ClusterState, machine: string): string[] =>
  [...placements.values()].flatMap((placement) => {
    const runs = placement.exclusive && units.get(placement.unit)?.desired === "launched";
    return runs && placement.machine !== machine ? [placement.unit] : [];
  });

/** Launched groups that are on no machine now. */
export function waitingGroups({ leader }: Leading): ReadyAnswer["waiting"] {
  const { state, catalog } = leader.view;
  const isWaiting = (unit: string) => {
    const { isTemplate, fleet } = catalog.get(unit) ?? {};
    return !isTemplate && !fleet?.isGlobal && !state.placements.has(unit);
  };
  const launched = [...state.units.values()].filter(
    ({ name, desired }) => desired === "launched" && isWaiting(name),
  );
  const groups = new Set(launched.map(({ name }) => catalog.group(name)));
  return [...groups].map((group) => {
    const units = group.filter(isWaiting);
    const reasons = units.flatMap((unit) => leader.placer.refusals(unit));
    const unique = new Map(reasons.map((reason) => [JSON.stringify(reason), nameReason(state, reason)]));
    return { units, reasons: [...unique.values()] };
  });
}

export const badBackups = ({ backups }: ClusterState): ReadyAnswer["badBackups"] =>
  [...backups].flatMap(([unit, { verification }]) =>
    verification?.problem ? [{ unit, problem: verification.problem }] : [],
  );

export const lateBackups = ({ backups }: ClusterState): ReadyAnswer["lateBackups"] =>
  [...backups].flatMap(([unit, { by, at, isLate }]) =>
    isLate ? [{ unit, by, at: at === null ? null : new Date(at).toISOString() }] : [],
  );

const failures: readonly ProblemKind[] = [
  "unit-failed",
  "unit-unhealthy",
  "unit-restarting",
  "unit-stopped",
  "backup-failed",
];

/** Launched groups that do not run where they are. Another machine might take them, and they would fail there as well. */
export function failingGroups(leading: Leading, problems: readonly Problem[]): ReadyAnswer["failing"] {
  const { state, catalog } = leading.leader.view;
  const byGroup = new Map<readonly string[], ReadyAnswer["failing"][number]>();
  for (const { kind, unit = "", machine, detail } of problems) {
    if (!failures.includes(kind) || !machine || state.units.get(unit)?.desired !== "launched") continue;
    const group = catalog.group(unit);
    // A unit that failed only because of its dependency explains the least.
    if (byGroup.get(group)?.problem.includes('"dependency"') === false) continue;
    const rest = state.rests.get(unit);
    const reason = rest?.kind === "given-up" ? rest.reason : detail;
    byGroup.set(group, {
      units: group.filter((one) => state.placements.has(one) || catalog.globals.has(one)),
      unit,
      machine: machineRefOf(leading, machine.id),
      problem: reason || (kind === "unit-stopped" ? "the unit is not running" : "the unit failed"),
    });
  }
  return [...byGroup.values()];
}
