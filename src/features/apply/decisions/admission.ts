// Two applies that change the same units would undo each other's work, and an apply must not interrupt a database
// migration. This file decides whether an apply may begin. ../controller.ts asks it.

import type { Command } from "../../../core/cluster/command.ts";
import { isUnobserved, type Situation } from "../../../core/leader/decisions/situation.ts";
import { statusOn } from "../../../core/leader/decisions/status.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import { isGlobalLoadedOn } from "../../../core/schedule/fleet-rules.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isPart } from "../../../core/unit/unit.ts";
import { type AdmittedApply, type Apply, claimedName } from "../state.ts";

/** An apply whose client has been silent for this long gives way to another. Until one arrives, it can still continue. */
const SILENCE_MS = 15_000;
const FORGOTTEN_MS = 86_400_000;

type Admission = { readonly rival: AdmittedApply } | { readonly superseded: readonly string[] };

export function decideAdmission(
  admitted: Iterable<AdmittedApply>,
  apply: Apply,
  silenceMsOf: (id: string) => number,
): Admission {
  const wanted = new Set(apply.units);
  const others = [...admitted].filter(({ id }) => id !== apply.id);
  const overlapping = others.filter(({ units }) => units.some((unit) => wanted.has(unit)));
  const rival = overlapping.find(({ id }) => silenceMsOf(id) < SILENCE_MS);
  if (rival && !apply.isTakingOver) return { rival };

  const ended = others.filter((one) => overlapping.includes(one) || silenceMsOf(one.id) >= FORGOTTEN_MS);
  return { superseded: ended.map(({ id }) => id) };
}

export interface MigrationFacts extends Pick<Situation, "view" | "machines"> {
  /** Whether the start of a unit waits for another unit. */
  isAwaitingTurn(unit: string, machine: string): boolean;
  /** Whether a unit with data is late, and is left to finish its start however long that takes. */
  isSlowToStart(unit: string): boolean;
}

/** A migration is a oneshot service that is launched, or that a launched service requires. The jobs of timers are neither. */
function isMigration({ catalog, state }: View, name: string): boolean {
  if (!catalog.get(name)?.isOneshot || isPart(name)) return false;

  return closureOf(name, catalog.wanters).some(
    (unit) => unit.endsWith(".service") && state.units.get(unit)?.desired === "launched",
  );
}

/** Whether a unit is a migration that runs, or may begin before a command that is proposed now reaches its machine. */
export function isMigrating(facts: MigrationFacts, name: string): boolean {
  const { view } = facts;
  const { state, catalog } = view;
  if (!isMigration(view, name)) return false;

  const hosts = catalog.globals.has(name)
    ? [...state.machines.values()].filter((on) => isGlobalLoadedOn(view, name, on)).map(({ id }) => id)
    : [state.placements.get(name)?.machine ?? []].flat();

  return hosts.some((machine) => {
    const { code } = statusOn(facts, name, machine);
    if (code === "unreachable") return isUnobserved(facts, machine);
    if (code !== "start-due" && code !== "queued") return code === "activating";

    // The next apply may be what repairs the unit that it waits for.
    const isStarting = (unit: string): boolean =>
      unit !== name && facts.machines.get(machine)?.units?.of(unit).active === "activating";

    return !facts.isAwaitingTurn(name, machine) && !closureOf(name, catalog.requirements).some(isStarting);
  });
}

/**
 * The migrations whose outcome the plan of an apply depends on. One that is being verified can still be rolled back. A job that no
 * unit waits for may run for hours, and delays only its own replacement.
 */
export function unfinishedMigrations(facts: MigrationFacts, apply: Apply): string[] {
  const { state, catalog } = facts.view;
  const claimed = new Set(apply.units);

  const isAwaited = (name: string): boolean =>
    [...catalog.followers(name), ...catalog.requirers(name), ...catalog.successors(name)].length > 0;

  const records = [...state.units.values()];

  // Such a verification has no time limit, and this apply may be the remedy.
  const endless = new Set(
    records.flatMap(({ name, trial }) => (trial && facts.isSlowToStart(name) ? trial.since : [])),
  );

  return records
    .filter(({ name, trial }) =>
      trial && !endless.has(trial.since) ? isMigration(facts.view, name) : isMigrating(facts, name),
    )
    .map(({ name }) => name)
    .filter((name) => claimed.has(claimedName(name)) && isAwaited(name));
}

/** The units that a command of an apply would stop or restart. */
export function interruptedBy({ state }: View, command: Command): readonly string[] {
  switch (command.kind) {
    case "submit": {
      const changed = command.units.filter(({ name, hash }) => state.units.get(name)?.hash !== hash);
      return [...command.again, ...changed.map(({ name }) => name)];
    }
    case "set-desired":
      return command.desired === "launched" ? [] : command.names;
    case "destroy":
      return command.names;
    case "rollout-begin":
      return command.plan.units;
    default:
      return [];
  }
}
