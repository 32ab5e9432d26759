import type { BackupView, MachineRef, Observed, UnitView } from "../../api/contract/contract.ts";
import type { WhyAnswer } from "../../api/contract/why.ts";
import { formatTimeSpan } from "../../unit/time-span.ts";
import { formatBackup, formatVerified } from "../data/backup-age.ts";
import { foldReasons, shortName, someOf } from "../output/fold-reasons.ts";
import { callMachine } from "../output/machine-name.ts";

/** Sentences about a unit, each with the command to go on. `journal` is the end of its journal, if it fails. */
export function explain(answer: WhyAnswer, journal: readonly string[], nowMs: number): string[] {
  const { unit } = answer;
  return [
    ...sayState(answer, nowMs),
    ...sayTrouble(unit, journal),
    ...(unit.isTemplate || unit.isDestroyed ? [] : [...sayPlace(answer), ...sayOthers(answer)]),
    ...(unit.backup
      ? [
          `Its last good backup: ${formatBackup(unit.backup, nowMs)}, by ${unit.backup.by}.`,
          ...sayVerification(unit.name, unit.backup, nowMs),
        ]
      : []),
    ...sayEvents(answer),
  ];
}

function sayVerification(unit: string, backup: BackupView, nowMs: number): string[] {
  const { problem, verifiedSnapshot } = backup;
  if (problem === null) return [`Last verified: ${formatVerified(backup, nowMs)}.`];
  const last = verifiedSnapshot === null ? "" : ` The last good one was ${verifiedSnapshot}.`;
  return [`It failed its last verification: ${problem}.${last}`, then(`backup verify ${unit}`)];
}

const then = (command: string): string => `    flotillactl ${command}`;

/** The copy of which one most wants to know: the one that fails, else one that runs. */
export const telling = ({ observed }: UnitView): Observed | undefined =>
  observed.find(({ active }) => active === "failed") ??
  observed.find(({ active, sub }) => active === "activating" && sub === "auto-restart") ??
  observed.find(({ active }) => active === "active") ??
  observed[0];

function sayState({ unit, stays, machineProblem }: WhyAnswer, nowMs: number): string[] {
  const { name, desired, machine, observed, rests } = unit;
  if (unit.isTemplate)
    return [`${name} is a template: only its instances run.`, then(`start ${name.replace("@.", "@1.")}`)];
  if (unit.isGlobal) return sayGlobal(unit);
  if (machine === null) {
    if (desired === "inactive" && unit.reasons.length === 0)
      return [`${name} is on no machine, because nobody has started it.`, then(`start ${name}`)];
    return [`${name} should ${desired === "launched" ? "run" : "be loaded"}, and is on no machine.`];
  }
  const on = callMachine(machine);
  if (unit.isDestroyed) return [`${name} was destroyed, and has not left ${on} yet.`];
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
      `Nobody knows whether ${name} runs: ${on} cannot be reached. If that is off, say so, and it need not wait.`,
      then(`machine confirm-dead ${argumentFor(machine)}`),
    ];
  if (rests === "done") return [`${name} ran on ${on} and has done its work.`, then(`restart ${name}`)];
  if (rests === "given-up")
    return [`${name} failed too often on ${on}, and is not started again by itself.`, then(`start ${name}`)];
  if (active === "inactive" && desired !== "launched")
    return [`${name} is loaded on ${on}${there}, and nobody has started it.`, then(`start ${name}`)];
  const state = { active: "runs", failed: "has failed" }[active] ?? `is ${active}`;
  return [`${name} ${state} on ${on}${there} (${active}, ${sub}).`, then(`status ${name}`)];
}

function sayGlobal({ name, desired, observed }: UnitView): string[] {
  const running = observed
    .filter(({ active }) => active === "active")
    .map(({ machine }) => shortName(machine));
  const now = running.length === 0 ? "runs on none now" : `runs on ${someOf(running)}`;
  const loaded = desired === "loaded" ? ", where something needs it," : "";
  if (desired === "inactive") return [`${name} is global, and nobody has loaded it.`, then(`load ${name}`)];
  return [
    `${name} is global: it is loaded on every machine that fits${loaded} and ${now}.`,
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
    ...(undone
      ? [`Its new contents did not start, so the former ones are back: ${undone.reason}`, then(`cat ${name}`)]
      : []),
    ...(health?.status === "unhealthy" ? [`It is unhealthy: ${health.reason ?? "its check fails"}`] : []),
    ...(journal.length > 0
      ? ["Its last words there:", ...journal.map((line) => `    | ${line}`), then(`journal ${name}`)]
      : []),
  ];
}

/** Why it is there, and where it was before. */
function sayPlace({ unit, group, stays, others }: WhyAnswer): string[] {
  const [before, present] = stays.length > 1 ? stays : [undefined, stays[0]];
  const { name, machine } = unit;
  const peers = group.filter((one) => one !== name);
  const together = peers.length > 0 ? [`It is always on one machine with ${someOf(peers)}.`] : [];
  if (!machine || !present || present.until !== null) return together;
  const cause = before?.why?.replace(
    /^it was moved: (requested by an operator|asked for)$/,
    "somebody moved it",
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
  if (peer !== undefined) return [`It went to ${machine} because ${peer} was there.`];
  if (reason === "prepared for failover" || reason === "stood by")
    return [`${machine} had been made ready for it while the other one was silent.`];
  if (isOnly) return [`No machine but ${machine} can take it now.`];
  if (key !== undefined) return [`It went to ${machine} because its instances are spread by ${key}.`];
  if (reason === "least loaded")
    return [`Of the machines that could take it, ${machine} had the fewest units.`];
  return [`It was placed on ${machine}: ${reason || "the reason was not recorded"}.`];
}

/** A machine as commands take it. */
const argumentFor = ({ name, address, id }: MachineRef): string => name ?? (address || id);

function sayOthers({ unit, others, machineProblem }: WhyAnswer): string[] {
  const free = others.filter(({ reasons }) => reasons.length === 0).map(({ machine }) => machine);
  const [first] = free;
  const refused = foldReasons(others.flatMap(({ reasons }) => reasons));
  const head = unit.machine === null && !unit.isGlobal ? "No machine takes it:" : "Why not elsewhere:";
  const why = refused.length > 0 ? [head, ...refused.map((line) => `  ${line}`)] : [];
  // A reason that counts everywhere has been told before.
  const isHeldBack = unit.machine === null && unit.reasons.some(({ machine }) => machine === null);
  if (unit.isGlobal || !first || isHeldBack || unit.rests === "done") return why;
  const names = someOf(free.map(shortName));
  if (unit.machine === null) return [`${names} could take it.`];
  const canMove = unit.movingTo === null && unit.observed.some(({ active }) => active !== "unknown");
  const move = canMove ? [then(`move ${unit.name} ${argumentFor(first)}`)] : [];
  const stays = machineProblem === undefined ? "; nothing that runs moves without a cause" : "";
  return [`${names} could take it, too${stays}.`, ...move, ...why];
}

function sayEvents({ unit, events }: WhyAnswer): string[] {
  if (events.length === 0) return [];
  const lines = events.map(
    ({ at, message, text = message }) => `  ${new Date(at).toISOString().replace(/\.\d+/, "")} ${text}`,
  );
  return ["What happened last:", ...lines, then(`events --unit ${unit.name}`)];
}
