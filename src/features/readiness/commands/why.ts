import type { Command } from "commander";
import type { MachineRef } from "../../../api/contract/common.ts";
import { isRunning, processStatus } from "../../../api/contract/health.ts";
import type { Observed, UnitView } from "../../../api/contract/unit.ts";
import { journalTailOf } from "../../../cli/journal/journal-tail.ts";
import { callMachine } from "../../../cli/output/machine-name.ts";
import { print, printJson } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { selectUnit } from "../../../cli/units/selection.ts";
import { formatTimeSpan } from "../../../core/unit/values.ts";
import { formatBackup, formatVerified } from "../../datasets/commands/backup-age.ts";
import type { BackupView } from "../../datasets/routes/backup-view.ts";
import type { WhyAnswer } from "../routes/why.ts";
import { foldReasons, shortName, someOf } from "./fold-reasons.ts";

async function why(given: string, { json }: { readonly json?: boolean }, self: Command): Promise<void> {
  const session = await openSession(self);
  const { name } = await selectUnit(session.client, given);
  const answer = await session.client.call("GET /v1/units/:name/why", { path: { name } });
  if (json) return printJson(answer);
  const seen = telling(answer.unit);
  const journal =
    seen && processStatus(seen).state === "failed" ? await journalTailOf(session, name, seen.machine.id) : [];
  print(explain(answer, journal, session.clock.wall()).join("\n"));
}

export function define(command: Command): void {
  command
    .argument("<unit>", "unit name, or a quoted glob pattern that matches one unit")
    .option("--json", "print the result as JSON")
    .action(why);
}

/** Sentences about a unit, each with the command to go on. `journal` is the end of its journal, if it fails. */
export function explain(answer: WhyAnswer, journal: readonly string[], nowMs: number): string[] {
  const { unit } = answer;
  return [
    ...sayState(answer, nowMs),
    ...sayTrouble(unit, journal),
    ...(unit.isTemplate || unit.isDestroyed ? [] : [...sayPlace(answer), ...sayOthers(answer)]),
    ...(unit.failoverDelayMs
      ? [
          `Failover delay: ${unit.failoverDelayMs / 1000} s. It keeps running through interruptions up to that length.`,
        ]
      : []),
    ...(unit.backup
      ? [
          `Last successful backup: ${formatBackup(unit.backup, nowMs)}, by ${unit.backup.by}.`,
          ...sayVerification(unit.name, unit.backup, nowMs),
        ]
      : []),
    ...sayEvents(answer),
  ];
}

function sayVerification(unit: string, backup: BackupView, nowMs: number): string[] {
  const { problem, verifiedSnapshot } = backup;
  if (problem === null) return [`Last verified: ${formatVerified(backup, nowMs)}.`];
  const last = verifiedSnapshot === null ? "" : ` The last verified snapshot is ${verifiedSnapshot}.`;
  return [`The last backup verification failed: ${problem}.${last}`, then(`backup verify ${unit}`)];
}

const then = (command: string): string => `    flotillactl ${command}`;

/** The copy of which one most wants to know: the one that fails, else one that runs. */
export const telling = ({ observed }: UnitView): Observed | undefined =>
  observed.find((on) => processStatus(on).state === "failed") ?? observed.find(isRunning) ?? observed[0];

function sayState({ unit, stays, machineProblem }: WhyAnswer, nowMs: number): string[] {
  const { name, desired, machine, observed, rests } = unit;
  if (unit.isTemplate)
    return [`${name} is a template: only its instances run.`, then(`start ${name.replace("@.", "@1.")}`)];
  if (unit.isGlobal) return sayGlobal(unit);
  if (machine === null) {
    if (desired === "inactive" && unit.reasons.length === 0)
      return [`${name} is not scheduled, because it has not been started.`, then(`start ${name}`)];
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
      then(`ssh ${argumentFor(machine)}`),
    ];
  if (active === "unknown")
    return [
      `The state of ${name} is unknown: ${on} is unreachable. If the machine is powered off, confirm this to fail over without waiting.`,
      then(`machine confirm-dead ${argumentFor(machine)}`),
    ];
  if (rests === "done") return [`${name} completed successfully on ${on}.`, then(`restart ${name}`)];
  if (rests === "given-up")
    return [
      `${name} failed too often on ${on} and will not be restarted automatically.`,
      then(`start ${name}`),
    ];
  if (active === "inactive" && desired !== "launched")
    return [`${name} is loaded on ${on}${there}, and is not running.`, then(`start ${name}`)];
  const state = { active: "is running", failed: "has failed" }[active] ?? `is ${active}`;
  return [`${name} ${state} on ${on}${there} (${active}, ${sub}).`, then(`status ${name}`)];
}

function sayGlobal({ name, desired, observed }: UnitView): string[] {
  const running = observed
    .filter(({ active }) => active === "active")
    .map(({ machine }) => shortName(machine));
  const now = running.length === 0 ? "is not running on any" : `is running on ${someOf(running)}`;
  const loaded = desired === "loaded" ? ", starts only where another unit requires it," : "";
  if (desired === "inactive") return [`${name} is global and has not been loaded.`, then(`load ${name}`)];
  return [
    `${name} is global: it is loaded on every eligible machine${loaded} and ${now}.`,
    then(`status ${name}`),
  ];
}

/** What it waits for, and what is wrong with it. Reasons of other machines come later. */
function sayTrouble(unit: UnitView, journal: readonly string[]): string[] {
  const { name, pending, health, undone, machine } = unit;
  const own = unit.reasons.filter((reason) =>
    unit.isGlobal ? reason.constraint === "machine" : machine !== null || reason.machine === null,
  );
  return [
    ...(pending === null ? [] : [`Pending: ${pending}.`]),
    ...foldReasons(own).map((line) => `  ${line}`),
    ...(undone ? [`Its new revision was rolled back: ${undone.reason}`, then(`cat ${name}`)] : []),
    ...(health?.status === "unhealthy"
      ? [`It is unhealthy: ${health.reason ?? "the health check is failing"}`]
      : []),
    ...sayCollisions(unit),
    ...(health?.code === "check-unable" ? [`Its health check cannot run: ${health.reason}`] : []),
    ...(journal.length > 0
      ? ["Recent log entries:", ...journal.map((line) => `    | ${line}`), then(`journal ${name}`)]
      : []),
  ];
}

function sayCollisions({ portCollisions = [] }: UnitView): string[] {
  const others = portCollisions.map(
    ({ unit, port, machine }) => `${unit} (port ${port} on ${shortName(machine)})`,
  );
  if (others.length === 0) return [];
  return [`It shares a port with ${someOf(others)}. Move or unload one of them, or change its port.`];
}

/** Why it is there, and where it was before. */
function sayPlace({ unit, group, stays, others }: WhyAnswer): string[] {
  const [before, present] = stays.length > 1 ? stays : [undefined, stays[0]];
  const { name, machine } = unit;
  const peers = group.filter((one) => one !== name);
  const together = peers.length > 0 ? [`It always runs on the same machine as ${someOf(peers)}.`] : [];
  if (!machine || !present || present.until !== null) return together;
  const cause = before?.why?.replace(
    /^it was moved: (requested by an operator|asked for)$/,
    "it was moved manually",
  );
  const left =
    cause === undefined ? [] : [`It left ${shortName(before?.machine ?? machine)} because ${cause}.`];
  const isOnly = others.length > 0 && others.every(({ reasons }) => reasons.length > 0);
  const there = whyThere(present.reason ?? "", shortName(machine), isOnly);
  return [[...left, ...there].join(" "), then(`history ${name}`), ...together];
}

/** The scheduler's reason as a sentence. A planned move has been explained before. */
function whyThere(reason: string, machine: string, isOnly: boolean): string[] {
  const [, peer] = /^with (.+)$/.exec(reason) ?? [];
  const [, key] = /^spread by (.+)$/.exec(reason) ?? [];
  if (reason === "planned move") return [];
  if (peer !== undefined) return [`It was placed on ${machine} to run with ${peer}.`];
  if (reason === "prepared for failover" || reason === "stood by")
    return [`${machine} was prepared as its failover target while the previous machine was unreachable.`];
  if (isOnly) return [`${machine} is currently the only eligible machine.`];
  if (reason === "spread over machines") return [`${machine} had the fewest instances of its template.`];
  if (key !== undefined) return [`It was placed on ${machine} to spread its instances by ${key}.`];
  if (reason === "least loaded") return [`${machine} had the fewest units of all eligible machines.`];
  return [`It was placed on ${machine}: ${reason || "the reason was not recorded"}.`];
}

/** A machine as commands take it. */
const argumentFor = ({ name, address, id }: MachineRef): string => name ?? (address || id);

function sayOthers({ unit, others, machineProblem }: WhyAnswer): string[] {
  const free = others.filter(({ reasons }) => reasons.length === 0).map(({ machine }) => machine);
  const [first] = free;
  const refused = foldReasons(others.flatMap(({ reasons }) => reasons));
  const head =
    unit.machine === null && !unit.isGlobal ? "No machine is eligible:" : "Machines that are not eligible:";
  const why = refused.length > 0 ? [head, ...refused.map((line) => `  ${line}`)] : [];
  // A reason that counts everywhere has been told before.
  const isHeldBack = unit.machine === null && unit.reasons.some(({ machine }) => machine === null);
  if (unit.isGlobal || !first || isHeldBack || unit.rests === "done") return why;
  const names = someOf(free.map(shortName));
  if (unit.machine === null) return [`Eligible machines: ${names}.`];
  const canMove = unit.movingTo === null && unit.observed.some(({ active }) => active !== "unknown");
  const move = canMove ? [then(`move ${unit.name} ${argumentFor(first)}`)] : [];
  const stays = machineProblem === undefined ? ". Running units are not rebalanced automatically" : "";
  return [`Other eligible machines: ${names}${stays}.`, ...move, ...why];
}

function sayEvents({ unit, events }: WhyAnswer): string[] {
  if (events.length === 0) return [];
  const lines = events.map(
    ({ at, message, text = message }) => `  ${new Date(at).toISOString().replace(/\.\d+/, "")} ${text}`,
  );
  return ["Recent events:", ...lines, then(`events --unit ${unit.name}`)];
}
