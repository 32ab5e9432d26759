// The sentences with which `flotillactl why` and the web UI explain a unit. Each `explain` function writes one part of
// that text, often with the command to run next. ../routes/why.ts supplies the facts.

import type { MachineRef } from "../../../api/contract/common.ts";
import type { HistoryEntryView, UnitView } from "../../../api/contract/unit.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { basisOf, wasMovedManually } from "../../../cli/units/earlier-sentences.ts";
import { formatFailoverDelay, formatSize, formatTimeSpan } from "../../../core/unit/values.ts";
import { inTermsOf } from "../../containers/decisions/compose/hints.ts";
import { formatBackup, formatVerified } from "../../datasets/commands/backup-age.ts";
import type { BackupView } from "../../datasets/routes/backup-view.ts";
import { describeCheck, serviceStateOn } from "../../diagnosis/commands/service-state.ts";
import type { CheckFailure } from "../../diagnosis/routes/contract.ts";
import type { WhyAnswer } from "../routes/why.ts";
import { foldReasons, shortName, someOf } from "./reasons.ts";

export type CheckedAnswer = WhyAnswer & { readonly check?: CheckFailure | null | undefined };

/** Explains a unit, with suggested commands. `journal` is the end of its journal, if it has failed. */
export function explain(answer: CheckedAnswer, journal: readonly string[], nowMs: number): string[] {
  return [...explainState(answer, nowMs), ...explainDetails(answer, journal, nowMs)];
}

/** What is wrong with a unit, without its placement and backups. */
export const explainCause = (answer: CheckedAnswer, journal: readonly string[], nowMs: number): string[] => [
  ...explainState(answer, nowMs),
  ...explainMemory(answer.unit, nowMs),
  ...explainProblems(answer, journal),
];

export function explainDetails(answer: CheckedAnswer, journal: readonly string[], nowMs: number): string[] {
  const { unit } = answer;
  return [
    ...explainMemory(unit, nowMs),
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
          `Failover delay: ${formatFailoverDelay(unit.failoverDelayMs, " s")}. It keeps running through interruptions up to that length.`,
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

export const suggest = (command: string): string => `    flotillactl ${command}`;

export function explainState({ unit, stays, machineProblem }: WhyAnswer, nowMs: number): string[] {
  const { name, desired, machine, observed, rests } = unit;
  if (unit.isTemplate) {
    return [`${name} is a template: only its instances run.`, suggest(`start ${name.replace("@.", "@1.")}`)];
  }

  if (unit.isRollbackUnfinished) {
    return [
      `${name} is stopped by an unfinished rollback, so its definition and data may not match.`,
      suggest(`rollback ${name} --data`),
    ];
  }

  if (unit.isDestroyed) {
    const machines = machine ? [machine] : observed.map((on) => on.machine);
    return [
      `${name} was destroyed, but has not been removed from ${machines.map(callMachine).join(", ")} yet.`,
    ];
  }

  if (unit.isGlobal) return explainGlobal(unit);

  if (machine === null) {
    if (desired === "inactive" && unit.reasons.length === 0) {
      return [`${name} is not scheduled, because it has not been started.`, suggest(`start ${name}`)];
    }

    return [
      `${name} should be ${desired === "launched" ? "running" : "loaded"}, but is not scheduled on any machine.`,
    ];
  }

  const on = callMachine(machine);
  const { active = "unknown", sub = "" } = observed[0] ?? {};
  const since = stays.at(-1)?.since;
  const there =
    since === undefined ? "" : `, where it has been for ${formatTimeSpan(nowMs - Date.parse(since))}`;

  if (active === "unknown" && machineProblem !== undefined) {
    return [
      `The state of ${name} is unknown: ${on} is up, but cannot be used: ${machineProblem}`,
      suggest(`ssh ${argumentFor(machine)}`),
    ];
  }

  if (active === "unknown") {
    return [
      `The state of ${name} is unknown: ${on} is unreachable. If the machine is powered off, confirm this to fail over without waiting.`,
      suggest(`machine confirm-dead ${argumentFor(machine)}`),
    ];
  }

  if (unit.repair) return [`${name} is reserved for a command on ${on}. A stop ends that command.`];
  if (rests === "done" && active !== "failed")
    return [`${name} completed successfully on ${on}.`, suggest(`restart ${name}`)];
  if (rests === "given-up") {
    return [
      `${name} failed too often on ${on} and will not be restarted automatically.`,
      suggest(`start ${name}`),
    ];
  }

  if (active === "inactive" && desired !== "launched") {
    return [`${name} is loaded on ${on}${there}, and is not running.`, suggest(`start ${name}`)];
  }

  if (active === "inactive" && !unit.runsOnce && unit.pending === null) {
    return [
      `${name} is inactive on ${on}${there} (${active}, ${sub}).`,
      "It has ended by itself, or systemd has stopped it, as it does when a unit in BindsTo= ends.",
      suggest(`status ${name}`),
      suggest(`start ${name}`),
    ];
  }

  const origin =
    desired === "launched" || active === "failed"
      ? []
      : [
          "It is not launched: systemd started it, and after a failover or move it runs only if that happens again.",
        ];

  const isCrashing = serviceStateOn(unit, observed[0]) === "crashing";
  const state = isCrashing
    ? "keeps crashing"
    : ({ active: "is running", failed: "has failed" }[active] ?? `is ${active}`);
  return [`${name} ${state} on ${on}${there} (${active}, ${sub}).`, ...origin, suggest(`status ${name}`)];
}

function explainGlobal({ name, desired, observed }: UnitView): string[] {
  const running = observed
    .filter(({ active }) => active === "active")
    .map(({ machine }) => shortName(machine));

  const now = running.length === 0 ? "is not running on any" : `is running on ${someOf(running)}`;
  const loaded = desired === "loaded" ? ", starts only where another unit starts or requires it," : "";
  if (desired === "inactive") return [`${name} is global and has not been loaded.`, suggest(`load ${name}`)];

  return [
    `${name} is global: it is loaded on every eligible machine${loaded} and ${now}.`,
    suggest(`status ${name}`),
  ];
}

/** What the unit waits for, and its problems. The reasons of other machines are printed later. */
function explainProblems({ unit, check, lastFailure }: CheckedAnswer, journal: readonly string[]): string[] {
  const { name, pending, health, undone, machine } = unit;
  const own = unit.reasons.filter((reason) =>
    unit.isGlobal ? reason.constraint === "machine" : machine !== null || reason.machine === null,
  );

  return [
    ...(lastFailure ? [`Last failure: ${lastFailure}.`] : []),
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

function explainMemory({ memoryKill: kill, memoryShortage: shortage }: UnitView, nowMs: number): string[] {
  const ago = (at: string): string => `${formatTimeSpan(Math.max(0, nowMs - Date.parse(at)))} ago`;
  return [
    ...(kill
      ? [`One of its processes was killed for lack of memory on ${shortName(kill.machine)}, ${ago(kill.at)}.`]
      : []),
    ...(shortage
      ? [`${shortName(shortage.machine)} is short of memory: ${shortage.reason}, ${ago(shortage.since)}.`]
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
  if (basis?.kind === "failover") {
    return [`${machine} was prepared as its failover target while the previous machine was unreachable.`];
  }

  if (isOnly) return [`${machine} is currently the only eligible machine.`];
  if (basis?.kind === "instances") return [`${machine} had the fewest instances of its template.`];
  if (basis?.kind === "metadata") {
    return [`It was placed on ${machine} to spread its instances by ${basis.keys.join(", ")}.`];
  }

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
  const isBlockedEverywhere = unit.machine === null && unit.reasons.some(({ machine }) => machine === null);
  if (unit.isGlobal || !first || isBlockedEverywhere || unit.rests === "done") return why;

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
