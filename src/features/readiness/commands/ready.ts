import type { Command } from "commander";
import { describeProblem, needsAttention, type Problem } from "../../../api/contract/health.ts";
import { exitCodes } from "../../../cli/exit.ts";
import { askForMachine } from "../../../cli/machines/find-machine.ts";
import { callMachine } from "../../../cli/output/machine-name.ts";
import { output, showProgress, tell } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { matchesUnit } from "../../../cli/units/selection.ts";
import { formatTimeSpan } from "../../../core/unit/values.ts";
import { templateOfPrimaryUnit } from "../../replica-sets/options.ts";
import type { GroupLossView, MachineLossView, ReadyAnswer } from "../routes/ready.ts";
import { foldReasons, shortName, someOf } from "./fold-reasons.ts";

interface Options {
  readonly unit?: readonly string[];
  readonly look: boolean;
  readonly json?: boolean;
}

/** What members of older versions do not send. */
const missingBefore: Partial<ReadyAnswer> = { failing: [], badBackups: [], problems: [] };

/** Only what concerns these units. */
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
    ...missingBefore,
    ...(await client.call("GET /v1/ready", { query: { machine: machine?.id, look } })),
  };
  const answer = unit === undefined ? whole : about(whole, unit);
  output({ json }, answer, () => describeReady(answer, clock.wall()));
  if (!look && !json)
    tell("Not checked, because of --no-look: programs, users, mounts and free space on the machines");
  const { lateBackups, badBackups, problems } = answer;
  if (
    problems.some(({ severity }) => severity === "critical") ||
    lostIn(answer).size + lateBackups.length + badBackups.length > 0
  )
    process.exitCode = exitCodes.failed;
}

export function define(command: Command): void {
  command
    .argument("[machine]", "simulate only the failure of this machine (name, address, ID or ID prefix)")
    .option("--unit <name...>", "check only these unit names or quoted glob patterns")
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

/** So many services are named in the first lines. */
const NAMED_MAX = 10;

/** What does not survive, by the first unit of each group. */
export function lostIn({ machines, waiting, failing }: ReadyAnswer): ReadonlySet<string> {
  const groups = machines.flatMap(({ groups }) => groups);
  const firstOf = new Map(groups.flatMap(({ units }) => units.map((unit) => [unit, units[0] ?? unit])));
  const ending = groups.filter(({ survives }) => !survives);
  const stopping = machines.flatMap(({ stops }) => stops.map((unit) => firstOf.get(unit) ?? unit));
  return new Set([...[...ending, ...waiting, ...failing].map(({ units }) => units[0] ?? ""), ...stopping]);
}

/** m2 comes before m10. */
const byName = new Intl.Collator("en", { numeric: true });

/** The short answer, and then machine by machine. */
export function describeReady(answer: ReadyAnswer, nowMs: number): string[] {
  const { waiting, failing, lateBackups, badBackups, silent } = answer;
  const machines = answer.machines.toSorted((a, b) =>
    byName.compare(shortName(a.machine), shortName(b.machine)),
  );
  const all = [...machines.flatMap(({ groups }) => groups), ...waiting, ...failing];
  const groups = new Map(all.map(({ units }) => [units[0] ?? "", callGroup(units)]));
  const lost = lostIn(answer);
  const names = [...groups].flatMap(([first, name]) =>
    lost.has(first) ? [name.includes(",") ? `(${name})` : name] : [],
  );
  const isPartial = machines.some((machine) => machine.groups.some(({ unchecked }) => unchecked?.length));
  const empty = machines.filter((machine) => machine.groups.length === 0 && machine.stops.length === 0);
  return [
    `${summarize(answer, groups.size, names)}${names.length === 0 && isPartial ? ", as far as could be checked" : ""}`,
    ...otherProblems(answer).map(
      (problem) => `${problem.severity === "critical" ? "Critical" : "Warning"}: ${describeProblem(problem)}`,
    ),
    ...waiting.flatMap(({ units, reasons }) => [
      `${callGroup(units)} is not running on any machine; run flotillactl why ${units[0]}`,
      ...indented(foldReasons(reasons), 1),
    ]),
    ...failing.flatMap(({ units, unit, machine, problem }) => [
      `${callGroup(units)} is failing; run flotillactl why ${unit}`,
      `  ${shortName(machine)}: ${problem}`,
    ]),
    ...lateBackups.map(({ unit, by, at }) => {
      const age =
        at === null ? "no backup exists" : `the latest is ${formatTimeSpan(nowMs - Date.parse(at))} old`;
      return `The backup of ${unit} is overdue (${age}); run flotillactl journal ${by}`;
    }),
    ...badBackups.map(
      ({ unit, problem }) =>
        `The backup of ${unit} failed its last verification (${problem}); run flotillactl backup verify ${unit}`,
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
    shown.has(unit) || ["backup-late", "backup-invalid", "data-unprotected"].includes(kind);
  return problems.filter((problem) => needsAttention(problem) && !hasSection(problem));
}

function summarize({ machines }: ReadyAnswer, total: number, lost: readonly string[]): string {
  const [only, another] = machines;
  const what = only && !another ? `the loss of ${shortName(only.machine)}` : "the loss of any one machine";
  if (total === 0) return `No running service would be affected by ${what}`;
  if (lost.length > 0)
    return `${lost.length} of ${total} services would not survive ${what}: ${someOf(lost, NAMED_MAX)}`;
  return `${total === 1 ? "The only service would survive" : `All ${total} services would survive`} ${what}`;
}

/** `app-redis.service with mnt-data.mount` */
function callGroup(units: readonly string[]): string {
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
  const wait = `${Math.ceil(takeoverMs / 1000)} s`;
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
        `  to ${shortName(target)}: ${going.map(callArrival).join(", ")}`,
        ...going.flatMap(({ mounts }) =>
          mounts.map(({ unit, problem }) => `    cannot mount ${unit} on ${shortName(target)}: ${problem}`),
        ),
        ...new Set(
          going.flatMap(({ obstacles = [], unchecked = [] }) => [
            ...obstacles.map((obstacle) => `    cannot start on ${shortName(target)}: ${obstacle}`),
            ...unchecked.map((need) => `    not checked on ${shortName(target)}: ${need}`),
          ]),
        ),
        ...going.flatMap(({ units, takeoverMs }) =>
          takeoverMs
            ? `    FailoverDelay= makes ${callGroup(units)} wait about ${Math.ceil(takeoverMs / 1000)} s`
            : [],
        ),
        ...going.flatMap(describeData),
      ];
    }),
    ...groups
      .filter(({ to }) => to === null)
      .flatMap((group) => [...describeStay(group, isLeaderless), ...describeData(group)]),
    ...(stops.length > 0
      ? [`  exclusive units on other machines would also stop: ${someOf(stops, NAMED_MAX)}`]
      : []),
  ];
}

/** Most units start at once. Where one takes long, that counts. */
const LONG_START_MS = 1_000;
const callArrival = ({ units, startMs }: GroupLossView): string =>
  startMs === null || startMs < LONG_START_MS
    ? callGroup(units)
    : `${callGroup(units)} (plus ${formatTimeSpan(startMs)} to start)`;

const indented = (lines: readonly string[], depth: number) =>
  lines.map((line) => `${"  ".repeat(depth)}${line}`);

/** The replica set whose new primary this group would follow. */
const promotedSet = ({ units, survives }: GroupLossView): string | undefined =>
  survives ? units.map(templateOfPrimaryUnit).find((template) => template !== undefined) : undefined;

function describeStay(group: GroupLossView, isLeaderless: boolean): string[] {
  const { units, reasons, replicas } = group;
  if (promotedSet(group)) return [`  ${promotedSet(group)} fails over to a standby without losing a write`];
  if (
    replicas?.left &&
    !reasons.some(({ machine, constraint }) => machine === null && constraint === "PrimaryHook=")
  )
    return [`  ${replicas.left} of ${replicas.desired} replicas remain without ${callGroup(units)}`];
  const why = reasons.length > 0 ? foldReasons(reasons) : ["there is no other machine"];
  return [`  no failover target: ${callGroup(units)}`, ...(isLeaderless ? [] : indented(why, 2))];
}

const describeData = ({ data }: GroupLossView): string[] =>
  data.map((loss) => {
    if (loss.kind === "state") {
      const { unit, directory, description = directory, isDisposable, remedy } = loss;
      const note = isDisposable ? "MaxDataLoss=infinity allows that" : remedy;
      return `    ${unit} would start without ${description}, which is on the failed machine's disk${note ? `; ${note}` : ""}`;
    }
    if (loss.missingMs === null)
      return `    ${loss.unit} would start without its data: there is no backup yet`;
    const age = `${formatTimeSpan(loss.missingMs)} old${loss.isLate ? ", which exceeds its limit" : ""}`;
    return `    ${loss.unit} would lose recent writes: its latest backup is ${age}`;
  });
