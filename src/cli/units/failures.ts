// When a unit does not reach the state that a command waited for, the user needs the cause. This file writes that
// error: what happened to each unit, the last lines of its journal, and a hint. wait.ts finds the failures.

import { dataRollbackHint } from "../../api/contract/data-problems.ts";
import type { Reason, UnitView } from "../../api/contract/unit.ts";
import { statusOn } from "../../api/contract/unit-status.ts";
import { withDeadline } from "../../core/machine/ssh/lifetime.ts";
import { describeFailedStart } from "../../core/unit/status.ts";
import { inTermsOf } from "../../features/containers/decisions/compose/hints.ts";
import { projectOf } from "../../features/containers/options/compose.ts";
import { describePoolProblems } from "../../features/datasets/commands/pool-problems.ts";
import { adviceOn } from "../../features/volumes/commands/advice.ts";
import { FlotillaError } from "../../util/error.ts";
import { callMachine } from "../machines/names.ts";
import type { Session } from "../session.ts";
import { machineOfRollback } from "./earlier-sentences.ts";
import type { UnitFailure } from "./wait.ts";

/** The number of failed units whose journals are shown, and the number of lines for each. */
const UNITS_MAX = 3;
const LINES = 6;

/** How many lines are searched for a failure and its reason. */
const SEARCHED_LINES = 200;
const LIMIT_MS = 5_000;

/** Podman's events and its helpers' remarks follow a container's last words, and would crowd them out. */
const podmanNoise =
  /^(\S+ \S+ \S+ \S+ m=\+[\d.]+ (container|image|volume|network) |conmon \w+ <nwarn>|[\da-f]{64}$)|: Killing process \d+ \((conmon|podman)\)/;

const REASON_LINES = 2;
const systemdJob = /^(Start(ing|ed)|Stopp(ing|ed)|Reload(ing|ed| failed for)|Failed to start) /;

/** The end of a journal. If systemd's reports fill it, the last lines of the program precede them. */
function excerptOf(journal: readonly string[], unit: string): readonly string[] {
  // systemd repeats its warnings each time it reads the unit.
  const lines = journal.filter(
    (line, index) => !podmanNoise.test(line) && journal.lastIndexOf(line) === index,
  );

  const isOutput = (line: string): boolean => !line.includes(`${unit}:`) && !systemdJob.test(line);
  const last = lines.slice(-LINES);
  return last.some(isOutput) ? last : [...lines.filter(isOutput).slice(-REASON_LINES), ...last];
}

/** The last lines of a unit's journal on a machine. Never rejects, because the error about the unit is useful without them. */
export async function journalTailOf(
  session: Pick<Session, "client" | "clock">,
  unit: string,
  machine: string,
): Promise<readonly string[]> {
  return excerptOf(await lastLinesOf(session, unit, machine), unit);
}

async function lastLinesOf(
  { client, clock }: Pick<Session, "client" | "clock">,
  unit: string,
  machine: string,
): Promise<readonly string[]> {
  let text = "";
  const query = { units: [unit], machine, lines: SEARCHED_LINES, output: "cat", follow: false } as const;
  const reading = client.journal(query, (chunk) => void (text += chunk));
  await Promise.allSettled([withDeadline(reading, { clock, limitMs: LIMIT_MS, what: "journal", at: unit })]);

  return text.split("\n").filter((line) => line.trim() !== "");
}

async function linesOfLastFailure(
  session: Pick<Session, "client" | "clock">,
  unit: string,
  machine: string,
): Promise<readonly string[]> {
  const lines = await lastLinesOf(session, unit, machine);
  const end = lines.findLastIndex((line) => /: Failed with result |^Reload failed for /.test(line)) + 1;
  return excerptOf(lines.slice(0, end), unit);
}

/** The machine where a unit has failed, or takes too long. */
const failingMachineOf = ({ unit, verdict }: UnitFailure): string | undefined => {
  if (verdict.kind === "undone") return unit && machineOfRollback(unit);

  const late = unit?.observed.find(({ active }) => active === "activating" || active === "deactivating");
  const on = verdict.kind === "failed" ? verdict.on : verdict.kind === "waiting" ? late : undefined;
  return on?.machine.id;
};

/** The last journal lines of units that did not reach the goal, by name. */
export async function journalTails(
  session: Pick<Session, "client" | "clock">,
  failures: readonly UnitFailure[],
): Promise<ReadonlyMap<string, readonly string[]>> {
  const troubled = failures.flatMap((failure) => {
    const machine = failingMachineOf(failure);
    const read = failure.verdict.kind === "undone" ? linesOfLastFailure : journalTailOf;
    return machine === undefined ? [] : [{ name: failure.name, machine, read }];
  });

  const reading = troubled
    .slice(0, UNITS_MAX)
    .map(async ({ name, machine, read }) => [name, await read(session, name, machine)] as const);
  return new Map(await Promise.all(reading));
}

/** Throws an error about the units that did not reach the goal, if any, with the end of their journals and the problems of their pools. */
export async function throwOnFailures(
  session: Pick<Session, "client" | "clock">,
  failures: readonly UnitFailure[],
  timeoutMs: number,
): Promise<void> {
  if (failures.length === 0) return;

  const machines = failures
    .filter(({ unit }) => unit?.isExclusive || unit?.compose)
    .flatMap((failure) => failingMachineOf(failure) ?? []);

  const [words, pools] = await Promise.all([
    journalTails(session, failures),
    describePoolProblems(session, machines),
  ]);
  throw failureError(failures, timeoutMs, words, [...pools.values()]);
}

/** The error for units that did not reach the goal, with causes, machines and a hint. `words` has the ends of their journals. */
export function failureError(
  failures: readonly UnitFailure[],
  timeoutMs: number,
  words: ReadonlyMap<string, readonly string[]> = new Map(),
  poolProblems: readonly string[] = [],
): FlotillaError {
  // A unit that is unhealthy at the timeout has the exit status of a failure.
  const isTimeout = failures.every(({ isLate }) => isLate) && !failures.some(isStillStarting);
  const undone = failures.filter(({ verdict }) => verdict.kind === "undone").map(({ name }) => name);
  const stillDown = failures
    .filter((failure) => !isStillStarting(failure))
    .filter(({ unit, verdict }) => unit?.undone && verdict.kind === "failed")
    .map(({ name }) => name);

  const lines = [
    ...new Set(failures.flatMap(({ unit }) => (unit?.undone ? describeRollbacks(unit.undone.reason) : []))),
    ...(undone.length > 0 ? [`rolled back ${undone.join(", ")} to the previous revision`] : []),
    ...(stillDown.length > 0
      ? [`rolled back ${stillDown.join(", ")}, but the previous revision failed too`]
      : []),
    ...failures.flatMap((failure) =>
      [describe(failure, timeoutMs), ...(words.get(failure.name) ?? []).map((line) => `    ${line}`)].flat(),
    ),
    ...failures.flatMap(describeMigration),
    ...poolProblems,
  ];

  const restorable = failures.find(({ unit }) => unit?.undone?.hasSnapshot)?.unit;
  const hint = hintFor(failures) + (restorable ? `; ${dataRollbackHint(restorable)}` : "");
  const code = isTimeout ? "timed-out" : undone.length > 0 ? "replace-undone" : "unit-not-reached";
  return new FlotillaError(code, lines.join("\n"), { hint });
}

const isStillStarting = ({ unit, goal, isLate }: UnitFailure): boolean =>
  goal === "launched" && isLate && unit?.health?.isStarting === true;

function describeMigration({ name, unit, verdict }: UnitFailure): string | [] {
  if (verdict.kind !== "failed" || unit?.migratedBy === undefined) return [];

  return (
    `${name} is not rolled back, because ${unit.migratedBy} may have migrated its data; to return to the previous release, run ` +
    `flotillactl rollback ${projectOf(unit) ?? name}, with --data if it cannot use those data`
  );
}

const describeRollbacks = (reason: string): string => `the new revision was not kept: ${reason}`;

/** Describes one unit. Units that were rolled back are described together, elsewhere. */
function describe(failure: UnitFailure, timeoutMs: number): string | [] {
  const { name, unit, goal, verdict } = failure;
  if (isStillStarting(failure)) {
    const where = unit?.machine ? ` on ${callMachine(unit.machine)}` : "";
    return `unit ${name} is still starting${where} after ${timeoutMs / 1000} s: ${unit?.health?.reason}`;
  }

  switch (verdict.kind) {
    case "undone":
      return [];
    case "failed": {
      if (unit === undefined || verdict.on === undefined) return `unit ${name} failed${reasonLines(unit)}`;

      const { machine, load, active, sub } = verdict.on;
      const status = statusOn(unit, verdict.on);
      if (["unhealthy", "check-unable", "port-taken", "port-unreachable"].includes(status.code)) {
        return `unit ${name} ${inTermsOf(unit, describeFailedStart(status, callMachine(machine)))}${reasonLines(unit)}`;
      }

      const state = load === "loaded" ? `${active}/${sub}` : load;
      const detail = state === "failed/failed" ? "" : ` (systemd state: ${state})`;
      return `unit ${name} failed on ${callMachine(machine)}${detail}${reasonLines(unit)}`;
    }
    case "needed":
      return unit?.loadedFor && unit.reasons.length === 0
        ? `unit ${name} stays loaded for ${unit.loadedFor}, until that is unloaded too`
        : `unit ${name} is still running${reasonLines(unit)}`;
    case "unadopted":
      return `unit ${name} cannot be ${goal} until the machines of the restored cluster are adopted or confirmed dead${reasonLines(unit)}`;
    case "unplaced":
      return `unit ${name} cannot be placed on any machine${reasonLines(unit)}`;
    case "lacking":
      return `unit ${name} cannot start${reasonLines(unit) || `: ${unit?.pending}`}`;
    case "waiting": {
      const aim = goal === "gone" ? "destroyed" : goal;
      const pending = unit?.pending ? `: ${unit.pending}` : "";

      const states = (unit?.observed ?? []).map(
        ({ machine, active, sub }) => `\n  ${active} ${sub} on ${callMachine(machine)}`,
      );
      return `unit ${name} is not ${aim} after ${timeoutMs / 1000} s${pending}${states.join("")}${reasonLines(unit)}`;
    }
  }
}

function reasonLines(unit: UnitView | undefined): string {
  return (unit?.reasons ?? []).map((reason) => `\n  ${describeReason(reason, unit)}`).join("");
}

/** `f1ee1000...: Conflicts: app-hellodb@1.service runs there`; `w1 (f1ee1000...): ...` if the machine has a name. */
export function describeReason(
  { machine, machineName, constraint, message }: Reason,
  unit: UnitView | undefined,
): string {
  const where = machine === null ? "" : `${callMachine({ id: machine, address: "", name: machineName })}: `;
  return inTermsOf(unit, `${where}${constraint}: ${message}`);
}

function hintFor(failures: readonly UnitFailure[]): string {
  const reasons = failures.flatMap(({ unit }) => unit?.reasons ?? []);
  const advice = reasons.flatMap(({ message }) => adviceOn(message) ?? [])[0];
  if (advice !== undefined) return advice;

  const slow = failures.find(isStillStarting);
  if (slow) {
    const undo = slow.unit?.trial ? `; to abandon the release, run flotillactl rollback ${slow.name}` : "";
    return `it keeps running, and the units that wait for it start when it is ready; follow it with flotillactl journal -f ${slow.name}${undo}`;
  }

  const of = (kind: string) => failures.find(({ verdict }) => verdict.kind === kind)?.name;
  const failed = of("failed") ?? of("undone");
  if (failed !== undefined) return `to see its log, run flotillactl journal ${failed}`;
  if (of("unadopted") !== undefined) {
    return "run flotillactl restore status to list these machines; the operation resumes automatically afterwards";
  }

  if (of("needed") !== undefined) return "also stop or unload the units that require it";

  const unplaced = of("unplaced") ?? of("lacking");
  const project = failures.find(({ name }) => name === unplaced)?.unit?.compose?.project;
  if (unplaced !== undefined) {
    return `the cluster keeps trying until a machine is eligible; to cancel, run flotillactl unload ${project ?? unplaced}`;
  }

  const listing = failures.some(({ goal }) => goal === "gone") ? "list-units" : "list-unit-files";
  return `the operation continues in the background; run flotillactl ${listing} to check its progress`;
}
