// The leader simulates the loss of each machine (../routes.ts). This file turns its answer into the verdict and the text
// of `flotillactl ready`, with a summary first and then a section for each machine. The web UI shows the same text.

import { describeProblem, needsAttention, type Problem } from "../../../api/contract/problem.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { formatTimeSpan } from "../../../core/unit/values.ts";
import { withComposeKeys } from "../../containers/decisions/compose/hints.ts";
import { withoutDerived } from "../../datasets/options/data.ts";
import { templateOfPrimaryUnit } from "../../datasets/options/replica-set.ts";
import type { GroupLossView, MachineLossView, ReadyAnswer } from "../routes/contract.ts";
import { foldReasons, shortName, someOf } from "./reasons.ts";

/** Restricts the report to some units. */
export function restrictTo(answer: ReadyAnswer, isMeant: (unit: string) => boolean): ReadyAnswer {
  const has = ({ units }: { readonly units: readonly string[] }) => units.some(isMeant);
  return {
    ...answer,
    machines: answer.machines.map((machine) => ({
      ...machine,
      groups: machine.groups.filter(has),
      stops: machine.stops.filter(isMeant),
    })),
    problems: answer.problems.filter(({ unit }) => unit === undefined || isMeant(unit)),
    waiting: answer.waiting.filter(has),
    failing: answer.failing.filter(has),
    lateBackups: answer.lateBackups.filter(({ unit }) => isMeant(unit)),
    badBackups: answer.badBackups.filter(({ unit }) => isMeant(unit)),
  };
}

export const isReady = (answer: ReadyAnswer): boolean =>
  lostIn(answer).size === 0 && otherFailureOf(answer) === undefined;

/** Why `ready` fails even if every service has a failover target. */
function otherFailureOf({ problems, lateBackups, badBackups }: ReadyAnswer): string | undefined {
  if (badBackups.length > 0) return "a snapshot failed verification";
  if (problems.some(({ severity }) => severity === "critical")) return "the cluster has a critical problem";
  return lateBackups.length > 0 ? "a snapshot is overdue" : undefined;
}

/** Number of services named in the summary. */
const NAMED_MAX = 10;

/** The groups that would not survive, by their first unit. */
export function lostIn({ machines, waiting, failing }: ReadyAnswer): ReadonlySet<string> {
  const groups = machines.flatMap(({ groups }) => groups);
  const firstOf = new Map(groups.flatMap(({ units }) => units.map((unit) => [unit, units[0] ?? unit])));
  const ending = groups.filter(({ survives }) => !survives);
  const stopping = machines.flatMap(({ stops }) => stops.map((unit) => firstOf.get(unit) ?? unit));

  return new Set([...[...ending, ...waiting, ...failing].map(({ units }) => units[0] ?? ""), ...stopping]);
}

/** A sentence for each group that would have survived the loss of its machine before, and would not now. */
export function describeLostProtection(before: ReadyAnswer, after: ReadyAnswer): string[] {
  const groupsOf = ({ machines }: ReadyAnswer) => machines.flatMap(({ groups }) => groups);
  const safe = new Set(groupsOf(before).flatMap(({ survives, units }) => (survives ? units : [])));

  const causesOf = (group: GroupLossView): string[] => [
    ...after.failing.flatMap(({ unit, problem }) => (group.units.includes(unit) ? problem : [])),
    ...foldReasons(group.reasons),
    ...(group.obstacles ?? []),
    ...(group.overload ? [group.overload] : []),
    ...group.mounts.map(({ problem }) => problem),
    ...describeData(group).map((line) => line.trim()),
  ];

  return [
    ...groupsOf(after).flatMap((group) => (group.survives ? [] : { group, causes: causesOf(group) })),
    ...after.waiting.map((group) => ({ group, causes: foldReasons(group.reasons) })),
  ]
    .filter(({ group }) => group.units.some((unit) => safe.has(unit)))
    .map(
      ({ group, causes }) =>
        `${formatGroup(group)} would no longer survive the loss of a machine: ${termsOf(group)(causes.join("; "))}`,
    );
}

/** m2 comes before m10. */
const byName = new Intl.Collator("en", { numeric: true });

/** A summary, followed by the details for each machine. */
export function describeReady(answer: ReadyAnswer, nowMs: number, isSelection = false): string[] {
  const idle = sortedMachines(answer).filter((machine) => isEmpty(machine) && !machine.visitors?.length);
  return [
    ...describeEffects(answer, nowMs, isSelection),
    ...(idle.length > 0
      ? ["", `No service is affected by the loss of ${someOf(idle.map(({ machine }) => shortName(machine)))}`]
      : []),
  ];
}

const sortedMachines = ({ machines }: ReadyAnswer): MachineLossView[] =>
  machines.toSorted((a, b) => byName.compare(shortName(a.machine), shortName(b.machine)));

const isEmpty = ({ groups, stops }: MachineLossView): boolean => groups.length === 0 && stops.length === 0;

function describeEffects(answer: ReadyAnswer, nowMs: number, isSelection: boolean): string[] {
  const { waiting, failing, lateBackups, badBackups, silent } = answer;
  const machines = sortedMachines(answer);

  const all = [...machines.flatMap(({ groups }) => groups), ...waiting, ...failing];
  const groups = new Map(all.map((group) => [group.units[0] ?? "", formatGroup(group)]));
  const losses = machines.flatMap(({ groups }) => groups.flatMap(({ data }) => data));

  const snapshotOf = (unit: string): string =>
    losses.some((loss) => loss.unit === unit && loss.kind === "writes" && loss.isCopy) ? "copy" : "backup";

  const lost = lostIn(answer);
  const names = [...groups].flatMap(([first, name]) =>
    lost.has(first) ? [name.includes(",") && !name.endsWith(")") ? `(${name})` : name] : [],
  );

  return [
    summarize(answer, groups.size, names, isSelection),
    ...otherProblems(answer).map(
      (problem) => `${problem.severity === "critical" ? "Critical" : "Warning"}: ${describeProblem(problem)}`,
    ),
    ...waiting.flatMap((group) => [
      `${formatGroup(group)} is not running on any machine; run flotillactl why ${group.projects?.[0]?.units.at(-1) ?? group.units[0]}`,
      ...indented(foldReasons(group.reasons), 1).map(termsOf(group)),
    ]),
    ...failing.flatMap(({ unit, machine, problem, ...group }) => [
      `${formatGroup(group)} is failing; run flotillactl why ${unit}`,
      `  ${shortName(machine)}: ${problem}`,
    ]),
    ...lateBackups.map(({ unit, by, at }) => {
      const age = at === null ? "none exists" : `the latest is ${formatTimeSpan(nowMs - Date.parse(at))} old`;
      return `The ${snapshotOf(unit)} of ${unit} is overdue (${age}); run flotillactl journal ${by}`;
    }),
    ...badBackups.map(
      ({ unit, problem }) =>
        `The ${snapshotOf(unit)} of ${unit} failed its last verification (${problem}); run flotillactl backup verify ${unit}`,
    ),
    ...describeVisitors(machines),
    ...(silent.length > 0
      ? [`Could not check whether units can start on ${someOf(silent.map(shortName))}: no response`]
      : []),
    ...machines.filter((machine) => !isEmpty(machine)).flatMap((machine) => ["", ...describeLoss(machine)]),
  ];
}

/** The report for a reader who sees the services' problems beside it, and so knows why one is not running. */
export function describeSelection(answer: ReadyAnswer, nowMs: number): string[] {
  const problems = answer.problems.filter(({ severity }) => severity === "critical");
  const lines = describeEffects({ ...answer, problems }, nowMs, true);
  return answer.waiting.length > 0 ? lines.slice(0, 1) : lines;
}

const describeVisitors = (machines: readonly MachineLossView[]): string[] =>
  [...new Set(machines.flatMap(({ visitors = [] }) => visitors))].map((effect) => {
    const names = machines.flatMap(({ machine, visitors }) =>
      visitors?.includes(effect) ? shortName(machine) : [],
    );
    return `If ${names.length > 1 ? "one of " : ""}${someOf(names)} fails, ${effect}`;
  });

/** The problems for which the report has no section of its own. */
function otherProblems({ problems, waiting, failing }: ReadyAnswer): Problem[] {
  const shown = new Set([...waiting, ...failing].flatMap(({ units }) => units));

  const hasSection = ({ kind, unit = "" }: Problem) =>
    shown.has(unit) ||
    ["backup-late", "backup-invalid", "data-unprotected", "failover-blocked"].includes(kind);

  return problems.filter((problem) => needsAttention(problem) && !hasSection(problem));
}

function summarize(
  answer: ReadyAnswer,
  total: number,
  lost: readonly string[],
  isSelection: boolean,
): string {
  const { machines } = answer;
  const [only, another] = machines;
  const what = only && !another ? `the loss of ${shortName(only.machine)}` : "the loss of any one machine";

  // With the name of one machine, the services that stop on the others are not counted.
  if (lost.length === 0 && lostIn(answer).size > 0) {
    return `Not ready for ${what}: the cluster would lose quorum`;
  }

  if (lost.length > 0) {
    return `${lost.length} of ${total} services would not survive ${what}: ${someOf(lost, NAMED_MAX)}`;
  }

  const failure = otherFailureOf(answer);
  if (failure !== undefined) return `Not ready for ${what}: ${failure}`;
  if (total === 0) return `No running service would be affected by ${what}`;

  const isPartial = machines.some(({ groups }) => groups.some(({ unchecked }) => unchecked?.length));
  const doubt = isPartial ? ", as far as could be checked" : "";
  const one = isSelection ? "The selected service" : "The only service";
  const all = `All ${total} ${isSelection ? "selected " : ""}services`;

  return `${total === 1 ? one : all} would survive ${what}${doubt}`;
}

type Group = Pick<GroupLossView, "units" | "projects">;

const termsOf =
  ({ projects }: Group) =>
  (line: string): string =>
    projects ? withComposeKeys(line) : line;

/** `app-redis.service with mnt-data.mount`, or `project shop (db, web)` */
function formatGroup({ units: all, projects }: Group): string {
  const units = withoutDerived(all);
  if (projects) {
    const titles = projects.map(
      ({ name, services }) =>
        `project ${name}${services.length > 0 ? ` (${someOf(services, NAMED_MAX)})` : ""}`,
    );

    const rest = units.filter(
      (unit) => !unit.startsWith("flotilla-") && !projects.some((project) => project.units.includes(unit)),
    );
    return `${titles.join(" and ")}${rest.length > 0 ? ` with ${someOf(rest)}` : ""}`;
  }

  const services = units.filter((unit) => unit.endsWith(".service"));
  const others = units.filter((unit) => !services.includes(unit));
  if (services.length === 0 || others.length === 0) return someOf(units);

  return `${someOf(services)} with ${someOf(others)}`;
}

function describeLoss({
  machine,
  isUp,
  takeoverMs,
  hasFence,
  votes,
  groups,
  stops,
}: MachineLossView): string[] {
  const sooner = hasFence ? ", or as soon as it is fenced" : "";
  const isLeaderless = votes !== null && votes.left < votes.needed;
  const canRescue = groups.some(({ afterRescue }) => afterRescue);
  const targets = new Map(groups.flatMap(({ to }) => (to ? [[to.id, to]] : [])));

  const waits = groups.flatMap((group) =>
    group.to ? Math.ceil((group.takeoverMs ?? takeoverMs) / 1000) : [],
  );

  const [shortest, longest] = [Math.min(...waits), Math.max(...waits)];
  const wait = shortest === longest ? `${longest} s` : `${shortest} to ${longest} s`;
  const head = isLeaderless
    ? `the cluster would lose quorum (${votes.left} of ${votes.needed} required members left), so ${canRescue ? "its units would wait for a rescue" : "no failover is possible"}`
    : targets.size > 0
      ? `its units would fail over after about ${wait}${sooner}`
      : groups.some(promotedSet)
        ? "a standby would be promoted"
        : "its units would stay down";

  return [
    `${callMachine(machine)}${isUp ? "" : ", currently unreachable"}: ${head}`,
    ...[...targets.values()].flatMap((target) => {
      const going = groups.filter(({ to }) => to?.id === target.id);
      return [
        `  to ${shortName(target)}: ${going.map(formatArrival).join(", ")}`,
        ...going.flatMap(({ mounts }) =>
          mounts.map(({ unit, problem }) => `    cannot mount ${unit} on ${shortName(target)}: ${problem}`),
        ),
        ...new Set(
          going.flatMap(({ obstacles = [], unchecked = [], overload }) => [
            ...(overload ? [`    would overload ${shortName(target)}: ${overload}`] : []),
            ...obstacles.map((obstacle) => `    cannot start on ${shortName(target)}: ${obstacle}`),
            ...unchecked.map((need) => `    not checked on ${shortName(target)}: ${need}`),
          ]),
        ),
        ...going.flatMap(({ takeoverMs, ...group }) =>
          takeoverMs
            ? `    ${termsOf(group)("FailoverDelay=")} makes ${formatGroup(group)} wait about ${Math.ceil(takeoverMs / 1000)} s`
            : [],
        ),
        ...going.flatMap(describeData),
      ];
    }),
    ...groups
      .filter(({ to }) => to === null)
      .flatMap((group) => [
        ...describeUnplaced(group, isLeaderless),
        ...(group.unchecked ?? []).map((need) => `    not checked: ${need}`),
        ...describeData(group),
      ]),
    ...(canRescue ? describeRescue(machine, groups) : []),
    ...(stops.length > 0
      ? [`  exclusive units on other machines would also stop: ${someOf(stops, NAMED_MAX)}`]
      : []),
  ];
}

function describeRescue(machine: MachineLossView["machine"], groups: readonly GroupLossView[]): string[] {
  const losses = groups.flatMap(({ data }) =>
    data.filter((loss) => loss.kind === "writes" || !loss.isDisposable),
  );
  return [
    `  to fail over by hand, power off ${shortName(machine)}, delete it from cluster.toml, and run:`,
    "    flotillactl bootstrap cluster.toml --rescue",
    ...new Set(
      losses.map(({ unit }) => `    flotillactl data accept-loss ${unit}  # if it waits for its data`),
    ),
  ];
}

/** A start time is reported only above this threshold. */
const LONG_START_MS = 1_000;

const formatArrival = ({ startMs, ...group }: GroupLossView): string =>
  startMs === null || startMs < LONG_START_MS
    ? formatGroup(group)
    : `${formatGroup(group)} (plus ${formatTimeSpan(startMs)} to start)`;

const indented = (lines: readonly string[], depth: number) =>
  lines.map((line) => `${"  ".repeat(depth)}${line}`);

/** The replica set whose new primary this group would follow. */
const promotedSet = ({ units, survives }: GroupLossView): string | undefined =>
  survives ? units.map(templateOfPrimaryUnit).find((template) => template !== undefined) : undefined;

function describeUnplaced(group: GroupLossView, isLeaderless: boolean): string[] {
  const { reasons, replicas, afterRescue } = group;
  if (promotedSet(group)) return [`  ${promotedSet(group)} fails over to a standby without losing a write`];
  if (
    replicas?.left &&
    !reasons.some(({ machine, constraint }) => machine === null && constraint === "PrimaryHook=")
  ) {
    return [`  ${replicas.left} of ${replicas.desired} replicas remain without ${formatGroup(group)}`];
  }

  if (afterRescue) return [`  to ${shortName(afterRescue)} after a rescue: ${formatGroup(group)}`];
  const why = reasons.length > 0 ? foldReasons(reasons).map(termsOf(group)) : ["there is no other machine"];
  return [`  no failover target: ${formatGroup(group)}`, ...(isLeaderless ? [] : indented(why, 2))];
}

const describeData = (group: GroupLossView): string[] =>
  group.data.map((loss) => {
    if (loss.kind === "state") {
      const { unit, directory, description = directory, isDisposable, remedy } = loss;
      const note = isDisposable ? "MaxDataLoss=infinity allows that" : remedy;
      return `    ${unit} would start without ${description}, which is on the failed machine's disk${note ? `; ${termsOf(group)(note)}` : ""}`;
    }

    const snapshot = loss.isCopy ? "copy" : "backup";
    if (loss.isUndated) {
      return `    ${loss.unit} would lose an unknown amount of writes: its latest ${snapshot} was dated by a wrong clock`;
    }

    if (loss.missingMs === null) {
      return `    ${loss.unit} would start without its data: there is no ${snapshot} yet`;
    }

    const age = `${formatTimeSpan(loss.missingMs)} old${loss.isLate ? ", and overdue" : ""}`;
    const where = group.afterRescue && loss.standby ? `, on ${loss.standby},` : "";
    return `    ${loss.unit} would lose recent writes: its latest ${snapshot}${where} is ${age}`;
  });
