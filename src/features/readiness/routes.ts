// `flotillactl ready` asks whether every service would survive the loss of its machine. This file answers: it simulates
// each loss on a copy of the state (decisions/loss.ts), has the chosen targets inspected (controller/inspection.ts),
// and adds what the failover would lose. Start at `readyRoutes`; routes/contract.ts describes the answer.

import { type ClusterView, findProblems } from "../../api/contract/health.ts";
import { type Problem, type ProblemKind, problem } from "../../api/contract/problem.ts";
import { isHealthy } from "../../api/contract/run-problem.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { isLaunched } from "../../api/contract/unit-status.ts";
import type { RouteHooks } from "../../api/hooks.ts";
import {
  afterOthers,
  inTurns,
  type Leading,
  machineRefOf,
  refer,
  revisionOf,
} from "../../api/routes/leading.ts";
import { route } from "../../api/server/route.ts";
import { viewCluster } from "../../api/views/cluster.ts";
import { nameReason } from "../../api/views/unit.ts";
import { isNeverFenced } from "../../core/cluster/leases.ts";
import { nameMachines } from "../../core/cluster/machine-names.ts";
import type { ClusterState, MachineRecord } from "../../core/cluster/state.ts";
import { hostOf } from "../../core/raft/address.ts";
import { refusals } from "../../core/schedule/constraint.ts";
import { draftOf, type InPieces } from "../../core/schedule/draft.ts";
import { rank } from "../../core/schedule/schedule.ts";
import type { View } from "../../core/schedule/view.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import { sleep } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import { projectsAmong } from "../containers/options/compose.ts";
import { type DataLoss, dataLossesOf, isAcceptableLoss } from "../datasets/decisions/data-loss.ts";
import { whyNoRoom } from "../datasets/decisions/pool-space.ts";
import { whyUnchecked } from "../datasets/decisions/replica-checks.ts";
import { isInSync } from "../datasets/decisions/replica-set.ts";
import { replicaSetOf } from "../replica-sets/decisions/hooks.ts";
import { machineWarnings } from "../sync-volumes/decisions/status.ts";
import { inspectTargets, type TargetInspections } from "./controller/inspection.ts";
import { type GroupLoss, type Loss, simulateLoss } from "./decisions/loss.ts";
import {
  type GroupLossView,
  type MachineLossView,
  type ReadyAnswer,
  readyAnswer,
  readyQuery,
} from "./routes/contract.ts";
import { whyRoutes } from "./routes/why.ts";

/** The state of the units before any loss. */
export interface Present {
  readonly wallMs: number;
  readonly failing: ReadonlySet<string>;
  readonly units: ReadonlyMap<string, UnitView>;
  readonly replicas: readonly UnitView[];
}

const presentOf = ({ units }: ClusterView, failing: ReadyAnswer["failing"], wallMs: number): Present => ({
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

/** The effect of losing a machine on a replica set. Writes need two instances, and a failover needs both standbys. */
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

/** How many members would remain after the loss of a machine; null if it runs no member. */
function votesWithout({ consensus }: Leading, { address }: MachineRecord): MachineLossView["votes"] {
  const voters = consensus.members().filter(({ isVoter }) => isVoter);
  const others = voters.filter((member) => hostOf(member) !== address);
  if (others.length === voters.length) return null;

  const isUp = (id: string) => id === consensus.id || consensus.health(id)?.status !== "down";
  return { left: others.filter(({ id }) => isUp(id)).length, needed: Math.floor(voters.length / 2) + 1 };
}

export const isLeadersMachine = ({ consensus }: Leading, { address }: MachineRecord): boolean =>
  consensus.members().some((member) => member.id === consensus.id && hostOf(member) === address);

function viewLoss(
  leading: Leading,
  machine: MachineRecord,
  { takeoverMs, groups }: Loss,
  inspections: TargetInspections | undefined,
  present: Present,
): MachineLossView {
  const votes = votesWithout(leading, machine);
  const isLeaderless = votes !== null && votes.left < votes.needed;
  const without = `the cluster would lose quorum: ${votes?.left} of the members would remain, and ${votes?.needed} are required`;

  const view = (group: GroupLoss): Omit<GroupLossView, "startMs"> =>
    isLeaderless
      ? {
          ...viewGroup(
            leading,
            { ...group, to: undefined, overload: undefined, refusals: [refusalOf("members", without)] },
            present,
            machine.id,
          ),
          // A rescue needs a surviving member.
          ...(votes.left > 0 && viewRescue(leading, group.units, machine.id, present)),
        }
      : viewGroup(leading, group, present, machine.id, inspections);

  const startOf = ({ units }: GroupLoss) => inspections?.startMs(units, machine.id) ?? null;
  return {
    machine: refer(machine),
    isUp: machine.status === "up",
    takeoverMs: Math.round(takeoverMs),
    hasFence: machine.fence !== null,
    votes,
    groups: groups.map((group) => ({
      ...view(group),
      ...projectsIn(leading.leader.view, group.units),
      ...(group.takeoverMs && group.takeoverMs > takeoverMs + 1
        ? { takeoverMs: Math.round(group.takeoverMs) }
        : {}),
      startMs: startOf(group),
    })),
    visitors: leading.leader.sites.describeVisitors(machine.id),
    stops: isLeaderless ? exclusiveElsewhere(leading.leader.view.state, machine.id) : [],
  };
}

/** Where a group could start after a rescue without its machine, and with which data. */
function viewRescue(
  leading: Leading,
  units: readonly string[],
  from: string,
  { wallMs }: Present,
): Partial<Pick<GroupLossView, "afterRescue" | "data">> {
  const { view } = leading.leader;
  if (units.some((unit) => view.catalog.globals.has(unit) || replicaSetOf(view, unit) !== undefined)) {
    return {};
  }

  const target = rank(view, units).inOrder.find(
    (machine) => machine.id !== from && refusals(view, units, machine).length === 0,
  );
  if (!target) {
    return {};
  }

  return { afterRescue: refer(target), data: units.flatMap((unit) => dataLossesOf(view, unit, wallMs)) };
}

function projectsIn({ catalog }: View, group: readonly string[]): Pick<GroupLossView, "projects"> {
  const found = projectsAmong(group.flatMap((name) => catalog.get(name) ?? []));
  if (found.length === 0) return {};
  return { projects: found.map((project) => ({ ...project, units: project.units.map(({ name }) => name) })) };
}

const refusalOf = (constraint: string, message: string) => ({ machine: null, constraint, message });

/** Whether a group would move with its data, regardless of the health of its units. */
export const failsOver = (
  group: Pick<GroupLossView, "to" | "mounts" | "obstacles"> & { readonly data: readonly DataLoss[] },
): boolean =>
  group.to !== null &&
  group.mounts.length === 0 &&
  !group.obstacles?.length &&
  group.data.every(isAcceptableLoss);

function viewGroup(
  leading: Leading,
  { units, to, refusals, overload }: GroupLoss,
  present: Present,
  from: string,
  inspections?: TargetInspections,
): Omit<GroupLossView, "startMs"> {
  const { view } = leading.leader;
  const [template] = units.flatMap((unit) => replicaSetOf(view, unit) ?? []);

  const isSuspended = refusals.some(
    ({ constraint }) => constraint === "members" || constraint === "maintenance",
  );

  const losses = units.flatMap((unit) => dataLossesOf(view, unit, present.wallMs));
  if (template !== undefined && !isSuspended) {
    const directories = losses.filter(({ kind }) => kind === "state");
    const loss = viewSetLoss(present, template, units, from, directories);
    const findings = inspections?.routing(units) ?? [];

    const refused = findings.flatMap(({ isObstacle, machine, message }) =>
      isObstacle ? nameReason(view.state, { machine, constraint: "AddressHook=", message }) : [],
    );
    if (refused.length > 0) {
      return { ...loss, survives: false, replicas: undefined, reasons: [...loss.reasons, ...refused] };
    }

    return findings.length > 0 ? { ...loss, unchecked: findings.map(({ message }) => message) } : loss;
  }

  const data = to === undefined ? [] : losses;
  const problems = inspections?.problems(units, to ?? "") ?? new Map<string, string>();
  const start = to === undefined ? undefined : inspections?.start(units, from, to);
  const unchecked = data.flatMap(({ kind, unit }) => (kind === "writes" && whyUnchecked(view, unit)) || []);

  const withoutRoom = data.flatMap(
    ({ kind, unit }) => (kind === "writes" && whyNoRoom(leading.leader.situation(), unit)) || [],
  );

  const stranded =
    to === undefined ? [] : units.flatMap((unit) => leading.leader.startOrder.whyStranded(unit) ?? []);
  const obstacles = [...(start?.obstacles ?? []), ...unchecked, ...withoutRoom, ...stranded];
  const replicas = to === undefined ? replicasLeft(present, units) : undefined;
  const loss = {
    ...start,
    ...(obstacles.length > 0 && { obstacles }),
    ...(overload !== undefined && { overload }),
    replicas,
    to: to === undefined ? null : machineRefOf(leading, to),
    reasons: refusals.map((refusal) => nameReason(view.state, refusal)),
    data,
    mounts: [...problems].map(([unit, problem]) => ({ unit, problem })),
  };

  const isFailing = units.some((unit) => present.failing.has(unit));
  const staysUp = (failsOver(loss) && overload === undefined) || (replicas?.left ?? 0) > 0;
  return { units, survives: staysUp && !isFailing, ...loss };
}

/** Without a quorum, no lease is renewed. */
const exclusiveElsewhere = (state: ClusterState, machine: string): string[] =>
  [...state.placements.values()].flatMap((placement) => {
    if (isNeverFenced(state, placement.unit)) return [];
    const runs = placement.exclusive && state.units.get(placement.unit)?.desired === "launched";
    return runs && placement.machine !== machine ? [placement.unit] : [];
  });

/** Launched groups that are on no machine now. */
function waitingGroups({ leader }: Leading): ReadyAnswer["waiting"] {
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
    return { units, ...projectsIn(leader.view, units), reasons: [...unique.values()] };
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

/** Launched groups that are failing on their machine, and would probably fail on another one too. */
function failingGroups(leading: Leading, problems: readonly Problem[]): ReadyAnswer["failing"] {
  const { state, catalog } = leading.leader.view;
  const byGroup = new Map<readonly string[], ReadyAnswer["failing"][number]>();
  const explained = new Set<readonly string[]>();

  for (const { kind, unit = "", machine, detail } of problems) {
    if (!failures.includes(kind) || !machine || state.units.get(unit)?.desired !== "launched") continue;

    const group = catalog.group(unit);
    if (explained.has(group)) continue;

    const rest = state.rests.get(unit);
    const code = leading.leader.controllers.get(machine.id)?.unitProblemCode(unit);
    const hasOwnReason = rest?.kind === "given-up" || kind === "unit-unhealthy" || kind === "unit-restarting";

    // A unit that failed only because of its dependency explains the least.
    if (hasOwnReason || code !== "job-dependency") explained.add(group);
    const reason = rest?.kind === "given-up" ? rest.reason : detail;
    byGroup.set(group, {
      units: group.filter((one) => state.placements.has(one) || catalog.globals.has(one)),
      ...projectsIn(leading.leader.view, group),
      unit,
      machine: machineRefOf(leading, machine.id),
      problem: reason || (kind === "unit-stopped" ? "the unit is not running" : "the unit failed"),
    });
  }

  return [...byGroup.values()];
}

/** A machine that takes longer is judged by its last regular survey. */
const SURVEY_MS_MAX = 5_000;

const kernelProblems = (view: View): Problem[] =>
  [...view.state.machines.values()].flatMap((machine) =>
    machineWarnings(view, machine.id).map((text) =>
      problem("replication-warning", nameMachines(text, view.state.machines), { machine: refer(machine) }),
    ),
  );

const readyRoutes = [
  route("GET /v1/ready", "read", {
    summary: "Simulate the failure of each machine, without changing anything",
    query: readyQuery,
    answer: readyAnswer,
    handle: async ({ leading, query: { machine, look }, signal }) => {
      const { view, controllers, syncVolumes, memory, clock } = leading.leader;
      if (machine !== undefined && !view.state.machines.has(machine)) {
        throw new FlotillaError("machine-not-found", `no such machine: ${machine}`);
      }

      if (look && view.state.syncVolumes.size > 0) {
        await Promise.race([syncVolumes.surveyAll(), sleep(clock, SURVEY_MS_MAX)]);
      }

      const unmeasured = look ? await memory.refresh() : new Map<string, string>();
      const { present, losses, ...now } = await afterOthers(() =>
        inTurns(simulateLosses(leading, machine), signal),
      );

      const inspections = look ? await inspectTargets(view, controllers, losses) : undefined;
      const machines = await inTurns(viewLosses(leading, losses, inspections, present, unmeasured), signal);
      return { ...now, machines, silent: (inspections?.silent ?? []).map((id) => machineRefOf(leading, id)) };
    },
  }),
];

/** Simulates the loss of each machine, or of `only`, each time from the same initial state. */
function* simulateLosses(leading: Leading, only: string | undefined) {
  const cluster = yield* viewCluster(leading);
  const problems = findProblems(cluster);
  const failing = failingGroups(leading, problems);
  const situation = leading.leader.situation();

  const now = {
    ...revisionOf(leading),
    present: presentOf(cluster, failing, situation.wallMs),
    problems: [...problems, ...kernelProblems(situation.view)],
    waiting: waitingGroups(leading),
    failing,
    lateBackups: lateBackups(situation.view.state),
    badBackups: badBackups(situation.view.state),
  };

  const draft = yield* draftOf(situation.view);
  const losses = new Map<string, Loss>();
  for (const machine of [...draft.view.state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1))) {
    if (only !== undefined && machine.id !== only) continue;
    const hasLeader = isLeadersMachine(leading, machine);
    losses.set(machine.id, yield* simulateLoss(situation, draft, machine.id, hasLeader));
  }

  return { ...now, losses };
}

/** `problems` has the reason for each machine whose memory could not be measured. Earlier figures were used in its place. */
function noteUnmeasured(loss: MachineLossView, problems: ReadonlyMap<string, string>): MachineLossView {
  const groups = loss.groups.map((group) => {
    const problem = group.to && (problems.get(group.to.id) ?? problems.get(loss.machine.id));
    return problem ? { ...group, unchecked: [...(group.unchecked ?? []), `memory: ${problem}`] } : group;
  });
  return { ...loss, groups };
}

function* viewLosses(
  leading: Leading,
  losses: ReadonlyMap<string, Loss>,
  inspections: TargetInspections | undefined,
  present: Present,
  unmeasured: ReadonlyMap<string, string>,
): InPieces<MachineLossView[]> {
  const views: MachineLossView[] = [];
  for (const [id, loss] of losses) {
    const machine = leading.leader.view.state.machines.get(id);
    if (machine) {
      views.push(noteUnmeasured(viewLoss(leading, machine, loss, inspections, present), unmeasured));
    }

    yield;
  }

  return views;
}

const routes = [...whyRoutes, ...readyRoutes];

export const hooks: RouteHooks = { routes };

declare module "../../api/hooks.ts" {
  interface RouteLists {
    readonly readiness: typeof routes;
  }
}
