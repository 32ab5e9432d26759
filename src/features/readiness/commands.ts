import type { Command } from "commander";
import type { MachineRef } from "../../api/contract/common.ts";
import { isRunning, processStatus, runProblem, servingStatusOn } from "../../api/contract/health.ts";
import { describeProblem, needsAttention, type Problem } from "../../api/contract/problem.ts";
import type { HistoryEntryView, Observed, Reason, UnitView } from "../../api/contract/unit.ts";
import { exitCodes } from "../../cli/exit.ts";
import { askForMachine, callMachine, formatMachine } from "../../cli/machines/names.ts";
import { output, showProgress, tell } from "../../cli/output/terminal.ts";
import { openSession, type Session } from "../../cli/session.ts";
import { awaitsCheck, describeCheck, runCheck } from "../../cli/units/checks.ts";
import { basisOf, wasMovedManually } from "../../cli/units/earlier-sentences.ts";
import {
  expandProjects,
  isProjectService,
  matchesUnit,
  selectUnit,
  shortUnitName,
} from "../../cli/units/selection.ts";
import { formatSize, formatTimeSpan } from "../../core/unit/values.ts";
import { describeError } from "../../util/error.ts";
import { isProject, otherMembersOf } from "../containers/commands/compose-project.ts";
import { inTermsOf, withComposeKeys } from "../containers/decisions/compose/hints.ts";
import { formatBackup, formatVerified } from "../datasets/commands/backup-age.ts";
import { templateOfPrimaryUnit } from "../datasets/options/replica-set.ts";
import type { BackupView } from "../datasets/routes/backup-view.ts";
import { lastOutputOf } from "../diagnosis/commands/log-reader.ts";
import { serviceStateOn } from "../diagnosis/commands/service-state.ts";
import type { CheckFailure } from "../diagnosis/routes/contract.ts";
import type { GroupLossView, MachineLossView, ReadyAnswer, WhyAnswer } from "./routes.ts";

/** More reasons of one kind are summarized, because a hundred machines may each report a different amount of free memory. */
const OF_A_KIND_MAX = 3;
/** Number of names before "and N more". */
const NAMES_MAX = 3;

/** `a, b, c and 97 more` */
function someOf(names: readonly string[], max = NAMES_MAX): string {
  if (names.length <= max + 1) return names.join(", ");
  return `${names.slice(0, max).join(", ")} and ${names.length - max} more`;
}

/** A machine within a sentence: its name, or else what fleetctl prints. */
const shortName = (machine: MachineRef): string => machine.name ?? formatMachine(machine);

/** Lists each reason once, after the machines to which it applies: `m2, m3: MachineMetadata=: web.service wants disk=ssd`. */
function foldReasons(reasons: readonly Reason[]): string[] {
  const kinds = new Map<string, Map<string, string[]>>();
  for (const { machine, machineName, constraint, message } of reasons) {
    const messages = kinds.get(constraint) ?? new Map<string, string[]>();
    const names = messages.get(message) ?? [];
    if (machine !== null) names.push(shortName({ id: machine, address: "", name: machineName }));
    kinds.set(constraint, messages.set(message, names));
  }
  return [...kinds].flatMap(([constraint, messages]) => {
    const [first] = messages.keys();
    const isLong = messages.size > OF_A_KIND_MAX;
    const shown = isLong
      ? [[`${first} (and similar reasons)`, [...messages.values()].flat()] as const]
      : [...messages];
    return shown.map(([message, names]) => {
      const where = names.length === 0 ? "" : `${someOf([...new Set(names)])}: `;
      return `${where}${constraint}: ${message}`;
    });
  });
}

interface Options {
  readonly unit?: readonly string[];
  readonly look: boolean;
  readonly json?: boolean;
}

/** Defaults for fields that older members do not send. */
const olderMemberDefaults: Partial<ReadyAnswer> = { failing: [], badBackups: [], problems: [] };

/** Restricts the report to these units. */
function about(answer: ReadyAnswer, patterns: readonly string[]): ReadyAnswer {
  const isMeant = (unit: string) => patterns.some((pattern) => matchesUnit(pattern, unit));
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

async function ready(given: string | undefined, { unit, look, json }: Options, self: Command): Promise<void> {
  const { client, clock } = await openSession(self);
  const machine = given === undefined ? undefined : await askForMachine(client, given);
  showProgress("simulating machine failures");
  const whole = {
    ...olderMemberDefaults,
    ...(await client.call("GET /v1/ready", { query: { machine: machine?.id, look } })),
  };
  const answer = unit === undefined ? whole : about(whole, await expandProjects(client, unit));
  output({ json }, answer, () => describeReady(answer, clock.wall(), unit !== undefined));
  if (!look && !json)
    tell("Not checked, because of --no-look: programs, users, mounts and free space on the machines");
  if (lostIn(answer).size > 0 || otherFailureOf(answer) !== undefined) process.exitCode = exitCodes.failed;
}

/** Why `ready` fails even if every service has a failover target. */
function otherFailureOf({ problems, lateBackups, badBackups }: ReadyAnswer): string | undefined {
  if (badBackups.length > 0) return "a snapshot failed verification";
  if (problems.some(({ severity }) => severity === "critical")) return "the cluster has a critical problem";
  return lateBackups.length > 0 ? "a snapshot is overdue" : undefined;
}

function defineReady(command: Command): void {
  command
    .argument("[machine]", "simulate only the failure of this machine (name, address, ID or ID prefix)")
    .option("--unit <name...>", "check only these units, projects or quoted glob patterns")
    .option("--no-look", "skip the checks of programs, users, mounts and free space on the failover targets")
    .option("--json", "print the result as JSON")
    .addHelpText(
      "after",
      `
Simulates the failure of each machine in turn, without changing anything.
Exits with status 0 if every service is running and could fail over with its
data. Exits with status 1 otherwise, and also if a backup is overdue or failed
verification, or if the cluster has a critical problem.`,
    )
    .action(ready);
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
  const { waiting, failing, lateBackups, badBackups, silent } = answer;
  const machines = answer.machines.toSorted((a, b) =>
    byName.compare(shortName(a.machine), shortName(b.machine)),
  );
  const all = [...machines.flatMap(({ groups }) => groups), ...waiting, ...failing];
  const groups = new Map(all.map((group) => [group.units[0] ?? "", formatGroup(group)]));
  const losses = machines.flatMap(({ groups }) => groups.flatMap(({ data }) => data));
  const snapshotOf = (unit: string): string =>
    losses.some((loss) => loss.unit === unit && loss.kind === "writes" && loss.isCopy) ? "copy" : "backup";
  const lost = lostIn(answer);
  const names = [...groups].flatMap(([first, name]) =>
    lost.has(first) ? [name.includes(",") && !name.endsWith(")") ? `(${name})` : name] : [],
  );
  const empty = machines.filter((machine) => machine.groups.length === 0 && machine.stops.length === 0);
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
    ...(silent.length > 0
      ? [`Could not check whether units can start on ${someOf(silent.map(shortName))}: no response`]
      : []),
    ...machines
      .filter((machine) => !empty.includes(machine))
      .flatMap((machine) => ["", ...describeLoss(machine)]),
    ...(empty.length > 0
      ? [
          "",
          `No service is affected by the loss of ${someOf(empty.map(({ machine }) => shortName(machine)))}`,
        ]
      : []),
  ];
}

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
  if (lost.length === 0 && lostIn(answer).size > 0)
    return `Not ready for ${what}: the cluster would lose quorum`;
  if (lost.length > 0)
    return `${lost.length} of ${total} services would not survive ${what}: ${someOf(lost, NAMED_MAX)}`;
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
function formatGroup({ units, projects }: Group): string {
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
  const targets = new Map(groups.flatMap(({ to }) => (to ? [[to.id, to]] : [])));
  const waits = groups.flatMap((group) =>
    group.to ? Math.ceil((group.takeoverMs ?? takeoverMs) / 1000) : [],
  );
  const [shortest, longest] = [Math.min(...waits), Math.max(...waits)];
  const wait = shortest === longest ? `${longest} s` : `${shortest} to ${longest} s`;
  const head = isLeaderless
    ? `the cluster would lose quorum (${votes.left} of ${votes.needed} required members left), so no failover is possible`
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
          going.flatMap(({ obstacles = [], unchecked = [] }) => [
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
    ...(stops.length > 0
      ? [`  exclusive units on other machines would also stop: ${someOf(stops, NAMED_MAX)}`]
      : []),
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
  const { reasons, replicas } = group;
  if (promotedSet(group)) return [`  ${promotedSet(group)} fails over to a standby without losing a write`];
  if (
    replicas?.left &&
    !reasons.some(({ machine, constraint }) => machine === null && constraint === "PrimaryHook=")
  )
    return [`  ${replicas.left} of ${replicas.desired} replicas remain without ${formatGroup(group)}`];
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
    if (loss.missingMs === null)
      return `    ${loss.unit} would start without its data: there is no ${snapshot} yet`;
    const age = `${formatTimeSpan(loss.missingMs)} old${loss.isLate ? ", which exceeds its limit" : ""}`;
    return `    ${loss.unit} would lose recent writes: its latest ${snapshot} is ${age}`;
  });

type CheckedAnswer = WhyAnswer & { readonly check?: CheckFailure | null | undefined };
/** The answer about a unit, with its last lines if it fails. */
type Finding = CheckedAnswer & { readonly log: readonly string[] };

const isFailing = (unit: UnitView): boolean =>
  servingStatusOn(unit, mainObservation(unit)).state === "failed" ||
  serviceStateOn(unit, mainObservation(unit)) === "crashing";

async function examine(session: Session, name: string): Promise<Finding> {
  const answer = await session.client.call("GET /v1/units/:name/why", { path: { name } });
  const check = awaitsCheck(answer.unit) ? (await runCheck(session.client, name))?.failure : undefined;
  const seen = mainObservation(answer.unit);
  if (!seen || !isFailing(answer.unit)) return { ...answer, check, log: [] };
  const log = await lastOutputOf(session, name, seen.machine.id).catch((error) => {
    if (session.signal.aborted) throw error;
    tell(`Warning: cannot read the log of ${name}: ${describeError(error)}`);
    return [];
  });
  return { ...answer, check, log };
}

async function why(given: string, { json }: { readonly json?: boolean }, self: Command): Promise<void> {
  const session = await openSession(self);
  const { client, clock } = session;
  const unit = await selectUnit(client, given);
  const own = await examine(session, unit.name);
  if (!isProject(unit)) return output({ json }, own, () => explain(own, own.log, clock.wall()));
  const members: Finding[] = [];
  // A network or a volume matters only if it fails.
  for (const member of await otherMembersOf(client, [unit]))
    if (isProjectService(member) || isFailing(member)) members.push(await examine(session, member.name));
  output({ json }, { ...own, members }, () => explainProject(own, members, clock.wall()));
}

/** The state of each container, the reasons for those in trouble, and then the place and the data of the project. */
function explainProject(own: Finding, members: readonly Finding[], nowMs: number): string[] {
  const isUp = own.unit.observed.some(isRunning);
  const failing = members.filter(({ unit }) => isFailing(unit));
  // While the project's own unit is down, its reason is that of all containers.
  const troubled = members.filter(
    ({ unit, check }) =>
      !isFailing(unit) && (check ?? unit.undone ?? (isUp && (unit.pending ?? runProblem(unit)))),
  );
  const stateOf = ({ unit }: Finding): string => {
    const state = serviceStateOn(unit, mainObservation(unit));
    return state === "running" && unit.health?.status === "unhealthy" ? "unhealthy" : state;
  };
  const states = [...failing, ...members.filter((one) => !failing.includes(one))].map(stateOf);
  const counts = [...new Set(states)].map(
    (state) => `${states.filter((one) => one === state).length} ${state}`,
  );
  const project = shortUnitName(own.unit.name);
  return [
    `Project ${project}: ${counts.join(", ") || "no containers"}.`,
    ...members.map((one) => {
      const { name, machine } = one.unit;
      return `  ${shortUnitName(name)}: ${stateOf(one)}${machine ? ` on ${shortName(machine)}` : ""}`;
    }),
    suggest(`ps ${project}`),
    ...[...failing, ...troubled].flatMap((one) => [
      "",
      ...explainState(one, nowMs),
      ...explainProblems(one, one.log),
    ]),
    "",
    ...(isUp && own.unit.machine
      ? [`The project is placed on ${callMachine(own.unit.machine)}.`]
      : explainState(own, nowMs)),
    ...explainDetails(own, own.log, nowMs),
  ];
}

function defineWhy(command: Command): void {
  command
    .argument("<unit>", "unit, Compose project, or a quoted glob pattern that matches one unit")
    .option("--json", "print the result as JSON")
    .action(why);
}

/** Explains a unit, with suggested commands. `journal` is the end of its journal, if it has failed. */
export function explain(answer: CheckedAnswer, journal: readonly string[], nowMs: number): string[] {
  return [...explainState(answer, nowMs), ...explainDetails(answer, journal, nowMs)];
}

function explainDetails(answer: CheckedAnswer, journal: readonly string[], nowMs: number): string[] {
  const { unit } = answer;
  return [
    ...explainProblems(answer, journal),
    ...(answer.transfers ?? []).map(
      ({ by, bytes }) =>
        `In progress: ${by}${bytes === null ? "" : `, which has copied ${formatSize(bytes)}`}.`,
    ),
    ...(unit.isTemplate || unit.isDestroyed
      ? []
      : [...explainPlacement(answer), ...explainOtherMachines(answer).map((line) => inTermsOf(unit, line))]),
    ...(unit.failoverDelayMs
      ? [
          `Failover delay: ${unit.failoverDelayMs / 1000} s. It keeps running through interruptions up to that length.`,
        ]
      : []),
    ...(unit.backup
      ? [
          `Last successful ${unit.backup.copiedTo ? "copy" : "backup"}: ${formatBackup(unit.backup, nowMs)}, by ${unit.backup.by}.`,
          ...explainVerification(unit.name, unit.backup, nowMs),
        ]
      : []),
    ...explainEvents(answer),
  ];
}

function explainVerification(unit: string, backup: BackupView, nowMs: number): string[] {
  const { problem, verifiedSnapshot } = backup;
  if (problem === null) return [`Last verified: ${formatVerified(backup, nowMs)}.`];
  const last = verifiedSnapshot === null ? "" : ` The last verified snapshot is ${verifiedSnapshot}.`;
  return [`The last backup verification failed: ${problem}.${last}`, suggest(`backup verify ${unit}`)];
}

const suggest = (command: string): string => `    flotillactl ${command}`;

/** The most informative observation of a unit: a failed one, or else a running one. */
const mainObservation = ({ observed }: UnitView): Observed | undefined =>
  observed.find((on) => processStatus(on).state === "failed") ?? observed.find(isRunning) ?? observed[0];

function explainState({ unit, stays, machineProblem }: WhyAnswer, nowMs: number): string[] {
  const { name, desired, machine, observed, rests } = unit;
  if (unit.isTemplate)
    return [`${name} is a template: only its instances run.`, suggest(`start ${name.replace("@.", "@1.")}`)];
  if (unit.isRollbackUnfinished)
    return [
      `${name} is stopped by an unfinished rollback, so its definition and data may not match.`,
      suggest(`rollback ${name} --data`),
    ];
  if (unit.isGlobal) return explainGlobal(unit);
  if (machine === null) {
    if (desired === "inactive" && unit.reasons.length === 0)
      return [`${name} is not scheduled, because it has not been started.`, suggest(`start ${name}`)];
    return [
      `${name} should be ${desired === "launched" ? "running" : "loaded"}, but is not scheduled on any machine.`,
    ];
  }
  const on = callMachine(machine);
  if (unit.isDestroyed) return [`${name} was destroyed, but has not been removed from ${on} yet.`];
  const { active = "unknown", sub = "" } = observed[0] ?? {};
  const since = stays.at(-1)?.since;
  const there =
    since === undefined ? "" : `, where it has been for ${formatTimeSpan(nowMs - Date.parse(since))}`;
  if (active === "unknown" && machineProblem !== undefined)
    return [
      `The state of ${name} is unknown: ${on} is up, but cannot be used: ${machineProblem}`,
      suggest(`ssh ${argumentFor(machine)}`),
    ];
  if (active === "unknown")
    return [
      `The state of ${name} is unknown: ${on} is unreachable. If the machine is powered off, confirm this to fail over without waiting.`,
      suggest(`machine confirm-dead ${argumentFor(machine)}`),
    ];
  if (unit.repair) return [`${name} is reserved for a command on ${on}. A stop ends that command.`];
  if (rests === "done") return [`${name} completed successfully on ${on}.`, suggest(`restart ${name}`)];
  if (rests === "given-up")
    return [
      `${name} failed too often on ${on} and will not be restarted automatically.`,
      suggest(`start ${name}`),
    ];
  if (active === "inactive" && desired !== "launched")
    return [`${name} is loaded on ${on}${there}, and is not running.`, suggest(`start ${name}`)];
  const isCrashing = serviceStateOn(unit, observed[0]) === "crashing";
  const state = isCrashing
    ? "keeps crashing"
    : ({ active: "is running", failed: "has failed" }[active] ?? `is ${active}`);
  return [`${name} ${state} on ${on}${there} (${active}, ${sub}).`, suggest(`status ${name}`)];
}

function explainGlobal({ name, desired, observed }: UnitView): string[] {
  const running = observed
    .filter(({ active }) => active === "active")
    .map(({ machine }) => shortName(machine));
  const now = running.length === 0 ? "is not running on any" : `is running on ${someOf(running)}`;
  const loaded = desired === "loaded" ? ", starts only where another unit requires it," : "";
  if (desired === "inactive") return [`${name} is global and has not been loaded.`, suggest(`load ${name}`)];
  return [
    `${name} is global: it is loaded on every eligible machine${loaded} and ${now}.`,
    suggest(`status ${name}`),
  ];
}

/** What the unit waits for, and its problems. The reasons of other machines are printed later. */
function explainProblems({ unit, check }: CheckedAnswer, journal: readonly string[]): string[] {
  const { name, pending, health, undone, machine } = unit;
  const own = unit.reasons.filter((reason) =>
    unit.isGlobal ? reason.constraint === "machine" : machine !== null || reason.machine === null,
  );
  return [
    ...(pending === null ? [] : [`Pending: ${pending}.`]),
    ...foldReasons(own).map((line) => `  ${inTermsOf(unit, line)}`),
    ...(undone ? [`Its new revision was rolled back: ${undone.reason}`, suggest(`cat ${name}`)] : []),
    ...(health?.status === "unhealthy"
      ? [`It is unhealthy: ${health.reason ?? "the health check is failing"}`]
      : []),
    ...(check ? describeCheck(`The health check of ${name} fails`, check) : []),
    ...explainCollisions(unit),
    ...(unit.claimCollisions ?? []).map(
      (other) => `It shares ${other.claim} with ${other.unit}. Move or unload one of them.`,
    ),
    ...(health?.code === "check-unable" ? [`Its health check cannot run: ${health.reason}`] : []),
    ...(journal.length > 0
      ? ["Recent log entries:", ...journal.map((line) => `    | ${line}`), suggest(`logs ${name}`)]
      : []),
  ];
}

function explainCollisions({ portCollisions = [] }: UnitView): string[] {
  const others = portCollisions.map(
    ({ unit, port, machine }) => `${unit} (port ${port} on ${shortName(machine)})`,
  );
  if (others.length === 0) return [];
  return [`It shares a port with ${someOf(others)}. Move or unload one of them, or change its port.`];
}

/** The reason for the unit's placement, and its previous machine. */
function explainPlacement({ unit, group, stays, others }: WhyAnswer): string[] {
  const [before, present] = stays.length > 1 ? stays : [undefined, stays[0]];
  const { name, machine } = unit;
  const peers = group.filter((one) => one !== name);
  const together = peers.length > 0 ? [`It always runs on the same machine as ${someOf(peers)}.`] : [];
  if (!machine || !present || present.until !== null) return together;
  const cause = before && wasMovedManually(before) ? "it was moved manually" : (before?.why ?? undefined);
  const left =
    cause === undefined ? [] : [`It left ${shortName(before?.machine ?? machine)} because ${cause}.`];
  const isOnly = others.length > 0 && others.every(({ reasons }) => reasons.length > 0);
  const there = placementReason(present, shortName(machine), isOnly);
  return [[...left, ...there].join(" "), suggest(`history ${name}`), ...together];
}

/** The scheduler's reason as a sentence. A planned move has been explained before. */
function placementReason(entry: HistoryEntryView, machine: string, isOnly: boolean): string[] {
  const basis = basisOf(entry);
  if (basis?.kind === "move") return [];
  if (basis?.kind === "peer") return [`It was placed on ${machine} to run with ${basis.unit}.`];
  if (basis?.kind === "failover")
    return [`${machine} was prepared as its failover target while the previous machine was unreachable.`];
  if (isOnly) return [`${machine} is currently the only eligible machine.`];
  if (basis?.kind === "instances") return [`${machine} had the fewest instances of its template.`];
  if (basis?.kind === "metadata")
    return [`It was placed on ${machine} to spread its instances by ${basis.keys.join(", ")}.`];
  if (basis?.kind === "load") return [`${machine} had the fewest units of all eligible machines.`];
  return [`It was placed on ${machine}: ${entry.reason || "the reason was not recorded"}.`];
}

/** A machine as a command-line argument. */
const argumentFor = ({ name, address, id }: MachineRef): string => name ?? (address || id);

function explainOtherMachines({ unit, others, machineProblem }: WhyAnswer): string[] {
  const free = others.filter(({ reasons }) => reasons.length === 0).map(({ machine }) => machine);
  const [first] = free;
  const refused = foldReasons(others.flatMap(({ reasons }) => reasons));
  const head =
    unit.machine === null && !unit.isGlobal ? "No machine is eligible:" : "Machines that are not eligible:";
  const why = refused.length > 0 ? [head, ...refused.map((line) => `  ${line}`)] : [];
  // A reason that applies to all machines has been printed already.
  const isHeldBack = unit.machine === null && unit.reasons.some(({ machine }) => machine === null);
  if (unit.isGlobal || !first || isHeldBack || unit.rests === "done") return why;
  const names = someOf(free.map(shortName));
  if (unit.machine === null) return [`Eligible machines: ${names}.`];
  const canMove = unit.movingTo === null && unit.observed.some(({ active }) => active !== "unknown");
  const move = canMove ? [suggest(`move ${unit.name} ${argumentFor(first)}`)] : [];
  const note = machineProblem === undefined ? ". Running units are not rebalanced automatically" : "";
  return [`Other eligible machines: ${names}${note}.`, ...move, ...why];
}

function explainEvents({ unit, events }: WhyAnswer): string[] {
  if (events.length === 0) return [];
  const lines = events.map(
    ({ at, message, text = message }) =>
      `  ${new Date(at).toISOString().replace(/\.\d+/, "")} ${inTermsOf(unit, text)}`,
  );
  return ["Recent events:", ...lines, suggest(`events --unit ${unit.name}`)];
}

export const define = { ready: defineReady, why: defineWhy };
