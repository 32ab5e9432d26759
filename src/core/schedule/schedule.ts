// Units that must run together form a group, and this file chooses the machine for one. `rank` orders the machines, and
// `schedule` takes the first that violates no constraint (constraint.ts). The choice is a pure function of the view, so
// the same code can also predict a failover.

import type { CommandOf } from "../cluster/command.ts";
import type { PlacementBasis } from "../cluster/placement-history.ts";
import { awaitedMachines } from "../cluster/restore.ts";
import type { ClusterState, MachineRecord, Placement } from "../cluster/state.ts";
import { hooksOf } from "../feature.ts";
import { templateOf } from "../unit/name.ts";
import { refusals } from "./constraint.ts";
import { reasonToLeave } from "./eviction.ts";
import { delayClassOf, isExclusive, resourcesOf, takesLease } from "./exclusive.ts";
import { firstAnswer } from "./hooks.ts";
import { byMachine, type Refusal } from "./refusal.ts";
import { mayReturnTo } from "./removal.ts";
import type { View } from "./view.ts";
import { isWanted, missingPeer, needsOf, nextMachineOf } from "./wanted.ts";

/** A placement for a group, or the reasons that there is none. */
export type Choice =
  | { readonly kind: "place"; readonly decision: CommandOf<"place"> }
  | { readonly kind: "refused"; readonly refusals: readonly Refusal[] }
  | { readonly kind: "nothing" };

type PlacementRule = (view: View, group: readonly string[], machine: string) => readonly Refusal[];

/**
 * Schedules the wanted but unplaced units of the group of `name`: on the machine of the group's other units, or else on the
 * best machine that accepts them all. The result is deterministic, and placed units never move. `rule` adds constraints.
 */
export function schedule(view: View, name: string, rule: PlacementRule = () => []): Choice {
  const group = view.catalog.group(name);

  // A name may be wanted although no unit of the cluster has it any more.
  const isUnplaced = (unit: string) => view.state.units.has(unit) && !view.state.placements.has(unit);
  const unplaced = group.filter((unit) => isUnplaced(unit) && isWanted(view, unit));
  if (unplaced.length === 0 || view.catalog.globals.has(name)) return { kind: "nothing" };

  // A unit without its MachineOf= peer does not keep the rest of its group waiting.
  const missing = unplaced.filter((unit) => missingPeer(view, unit) === undefined);
  if (missing.length === 0) return { kind: "refused", refusals: refusalsOfPeers(view, unplaced) };

  const waiting = missing.some((unit) => takesLease(view, unit)) ? refusalsOfRestore(view.state) : [];
  if (waiting.length > 0) return { kind: "refused", refusals: waiting };

  const machines = candidates(view, group);
  if ("refusals" in machines) return { kind: "refused", refusals: machines.refusals };

  const found: Refusal[] = [];
  for (const going of [missing, ...previouslyPlaced(view, missing)]) {
    for (const machine of machines.inOrder) {
      const against = [...refusals(view, going, machine), ...rule(view, group, machine.id)];
      if (against.length === 0) {
        return { kind: "place", decision: decide(view, going, machine, machines.basis) };
      }

      if (going === missing) found.push(...against);
    }
  }

  const none = { machine: null, constraint: "machines", message: "no machine is enrolled" };
  return { kind: "refused", refusals: found.length > 0 ? found.sort(byMachine) : [none] };
}

/**
 * The fallback for a group that fits nowhere: those of its units that have run before, as have all that they need. A new
 * unit must not keep the others from failing over.
 */
function previouslyPlaced(view: View, units: readonly string[]): readonly (readonly string[])[] {
  const isNew = (unit: string) => units.includes(unit) && !view.state.stays.has(unit);
  const previous = units.filter((unit) => !needsOf(view, unit).some(isNew));
  return previous.length > 0 && previous.length < units.length ? [previous] : [];
}

const refusalsOfPeers = (view: View, units: readonly string[]): Refusal[] =>
  [...new Set(units.flatMap((unit) => missingPeer(view, unit) ?? []))].map((message) => ({
    machine: null,
    constraint: "MachineOf=",
    message,
  }));

type Candidates = Ranking | { readonly refusals: readonly Refusal[] };

function candidates(view: View, group: readonly string[]): Candidates {
  const placed = group.flatMap((unit) => view.state.placements.get(unit) ?? []);
  const homes = new Set(placed.map(({ machine }) => machine));
  const [first] = placed;
  if (!first) return freeCandidates(view, group);

  if (homes.size > 1) {
    const where = placed.map(({ unit, machine }) => `${unit} on machine ${machine}`).join(", ");
    const message = `the group is split across machines: ${where}`;
    return { refusals: [{ machine: null, constraint: "group", message }] };
  }

  const home = view.state.machines.get(first.machine);

  const isLeaving = ({ unit }: Placement, from: MachineRecord) =>
    !isWanted(view, unit) ||
    view.state.moves.has(unit) ||
    (missingPeer(view, unit) ?? reasonToLeave(view, unit, from)) !== undefined;

  if (!home || home.bootId !== first.bootId || placed.some((one) => isLeaving(one, home))) {
    const message = `${first.unit} has not left machine ${first.machine} yet`;
    return { refusals: [{ machine: first.machine, constraint: "takeover", message }] };
  }

  return { inOrder: [home], basis: { kind: "peer", unit: first.unit } };
}

/** The group's failover target or move target comes first, then the other machines by rank. */
function freeCandidates(view: View, group: readonly string[]): Candidates {
  const targets = new Set(group.flatMap((unit) => nextMachineOf(view, unit) ?? []));
  const { inOrder, basis } = rank(view, group);
  if (targets.size === 0) return { inOrder, basis };

  const isTarget = ({ id }: MachineRecord) => targets.has(id);
  return {
    inOrder: [...inOrder.filter(isTarget), ...inOrder.filter((machine) => !isTarget(machine))],
    basis: { kind: group.some((unit) => view.state.moves.has(unit)) ? "move" : "failover" },
  };
}

function describeBasis(basis: PlacementBasis): string {
  if (basis.kind === "peer") return `with ${basis.unit}`;
  if (basis.kind === "metadata") return `spread by ${basis.keys.join(", ")}`;

  return {
    move: "planned move",
    failover: "prepared for failover",
    instances: "spread over machines",
    load: "least loaded",
  }[basis.kind];
}

function decide(view: View, units: readonly string[], machine: MachineRecord, basis: PlacementBasis) {
  return {
    kind: "place" as const,
    machine: machine.id,
    bootId: machine.bootId ?? "",
    units: units.map((unit) => {
      const exclusive = takesLease(view, unit, machine);
      const delayS = exclusive ? delayClassOf(view, unit) : undefined;
      const resources = resourcesOf(view.catalog, unit);
      return { unit, exclusive, resources, ...(delayS === undefined ? {} : { delayS }) };
    }),
    reason: describeBasis(basis),
    ...(mayReturnTo(view, units, machine.id) && { isSeated: true as const }),
    basis,
  };
}

/** Why no exclusive unit starts after a restore: one refusal for each machine that is neither adopted nor dead. */
export function refusalsOfRestore(state: ClusterState): Refusal[] {
  return awaitedMachines(state).map((machine) => ({
    machine,
    constraint: "restore",
    message:
      `units of cluster ${state.restored?.from} may still be running on this machine; ` +
      `run flotillactl machine adopt ${machine} or, if the machine is permanently down, flotillactl machine confirm-dead ${machine}`,
  }));
}

/** The refusals of the features that apply only to the placement itself. */
export const placementRefusals: PlacementRule = (view, group, machine) =>
  hooksOf("decisions").flatMap((hooks) => hooks.checkPlacement?.(view, group, machine) ?? []);

/** Where the leader places a unit's group now: `schedule`, with the rules that apply only to the placement itself. */
export function choosePlacement(view: View, unit: string): Choice {
  const choice = schedule(view, unit, placementRefusals);
  if (choice.kind !== "place") return choice;

  const names = choice.decision.units.map(({ unit }) => unit);
  const delay = firstAnswer((hooks) => hooks.delayPlacement?.(view, names));
  return delay ? { kind: "refused", refusals: [delay] } : choice;
}

/**
 * Chooses failover targets for the exclusive groups of a suspect machine. Their files are pushed there early, but without a
 * gate, so that nothing starts before the failover is proven safe. Returns the units whose target has changed.
 */
export function updateFailoverTargets(view: View, machine: MachineRecord): string[] {
  const placed = [...view.placedOn(machine.id)].filter((unit) => view.state.placements.get(unit)?.exclusive);
  if (machine.status !== "suspect") {
    if (machine.status === "lost") return [];
    return placed.filter((unit) => view.failoverTargets.delete(unit));
  }

  const changed: string[] = [];
  for (const name of placed) {
    const group = view.catalog.group(name).filter((unit) => isWanted(view, unit));
    if (group.length === 0 || group.some((unit) => view.failoverTargets.has(unit))) continue;

    const target = failoverTargetOf(view, group, machine);
    if (!target) continue;

    for (const unit of group) view.failoverTargets.set(unit, target.id);
    changed.push(...group);
  }

  return changed;
}

/** The machine that would take the group if its present one were lost. */
const failoverTargetOf = (
  view: View,
  group: readonly string[],
  home: MachineRecord,
): MachineRecord | undefined =>
  rank(view, group).inOrder.find(
    (machine) => machine.id !== home.id && refusals(view, group, machine).length === 0,
  );

/** The machines in the order in which they are tried, and the reason for that order. */
interface Ranking {
  readonly inOrder: readonly MachineRecord[];
  readonly basis: PlacementBasis;
}

/**
 * Ranks the machines by, in order: fewest failures of these units, no known obstacle to their start, highest score from the features,
 * the previous machine of sticky units, enough memory, fewest instances of the same templates (by SpreadBy=, then by machine), no
 * data of a rival, the lowest of the caller's `burdens`, and lowest load. The id breaks ties, so that every member would make the
 * same choice.
 */
export function rank(view: View, units: readonly string[], burdens?: ReadonlyMap<string, number>): Ranking {
  const [homes, failovers, spread] = [homesOf(view, units), failoverLoads(view), spreadCounter(view, units)];
  const siblingsOn = siblings(view, units);
  const [scores, contested] = [scoresOf(view, units), machinesOfRivals(view, units)];
  const obstructed = obstructedMachines(view, units);
  const crowded = firstAnswer((hooks) => hooks.crowdedMachines?.(view, units));

  const ranked = [...view.state.machines.values()].map((machine) => ({
    machine,
    failures: failuresOn(view, units, machine.id),
    isObstructed: Number(obstructed.has(machine.id)),
    score: scores.get(machine.id) ?? 0,
    isHome: Number(homes.has(machine.id)),
    isCrowded: Number(crowded?.has(machine.id) ?? false),
    spread: spread.of(machine),
    siblings: siblingsOn(machine.id),
    isContested: Number(contested.has(machine.id)),
    burden: burdens?.get(machine.id) ?? 0,
    // How many units are there, or will be if a suspect machine is lost.
    load: view.placedOn(machine.id).size + (failovers.get(machine.id) ?? 0),
  }));

  ranked.sort(
    (a, b) =>
      a.failures - b.failures ||
      a.isObstructed - b.isObstructed ||
      b.score - a.score ||
      b.isHome - a.isHome ||
      a.isCrowded - b.isCrowded ||
      a.spread - b.spread ||
      a.siblings - b.siblings ||
      a.isContested - b.isContested ||
      a.burden - b.burden ||
      a.load - b.load ||
      (a.machine.id < b.machine.id ? -1 : 1),
  );

  const { keys } = spread;
  const inOrder = ranked.map(({ machine }) => machine);
  if (keys.length > 0) return { inOrder, basis: { kind: "metadata", keys } };

  const [first = { siblings: 0, load: 0 }] = ranked;
  const isSpread = ranked.some(({ siblings, load }) => siblings > first.siblings && load < first.load);
  return { inOrder, basis: { kind: isSpread ? "instances" : "load" } };
}

/** A finding may be outdated, so it keeps no unit from returning to the machine that has its files. */
function obstructedMachines(view: View, units: readonly string[]): ReadonlySet<string> {
  const machines = new Set(units.flatMap((unit) => [...(view.obstructed.get(unit) ?? [])]));
  if (machines.size === 0) return machines;

  const withData = units.map((unit) => firstAnswer((hooks) => hooks.dataMachine?.(view, unit)));
  for (const id of [...homesOf(view, units), ...withData]) if (id !== undefined) machines.delete(id);
  return machines;
}

function scoresOf(view: View, units: readonly string[]): ReadonlyMap<string, number> {
  const scores = new Map<string, number>();
  for (const hooks of hooksOf("decisions")) hooks.scoreMachines?.(view, units, scores);
  return scores;
}

/** The machines with the data of services that have one of these units' claims. Those could no longer fail over there. */
export function machinesOfRivals(view: View, units: readonly string[]): ReadonlySet<string> {
  const { catalog } = view;
  const rivals = units
    .flatMap((unit) => catalog.get(unit)?.claims.flatMap(catalog.claimants) ?? [])
    .filter((unit) => !units.includes(unit));

  const hasData = (unit: string): boolean =>
    firstAnswer((hooks) => hooks.dataMachine?.(view, unit)) !== undefined;

  const groups = [...new Set(rivals.map(catalog.group))].filter((group) => group.some(hasData));
  return new Set(
    groups.flatMap((group) => [...scoresOf(view, group)].flatMap(([id, score]) => (score > 0 ? id : []))),
  );
}

/**
 * Whether the instances of a unit's template are spread over machines. Generated units, such as addresses, only follow
 * their services, and an instance with Replaces= may be meant to displace another one.
 */
export const spreadsByDefault = ({ catalog }: Pick<View, "catalog">, unit: string): boolean =>
  !unit.startsWith("flotilla-") && !catalog.get(unit)?.fleet.replaces.length;

/** How many other instances of these units' templates a machine has, or will have if a suspect machine is lost. */
function siblings(view: View, units: readonly string[]): (machine: string) => number {
  const instances = units.filter((unit) => spreadsByDefault(view, unit) && templateOf(unit) !== undefined);
  const templates = [...new Set(instances.flatMap((unit) => templateOf(unit) ?? []))];
  if (templates.length === 0) return () => 0;

  const targets = [...view.failoverTargets].flatMap(([unit, target]) =>
    templates.includes(templateOf(unit) ?? "") && !instances.includes(unit) ? target : [],
  );

  return (machine) =>
    templates.reduce((sum, template) => sum + view.tally.instances(template, machine), 0) +
    targets.filter((target) => target === machine).length -
    instances.filter((unit) => view.homeOf(unit) === machine).length;
}

/** A unit that failed on a machine may do so again. */
function failuresOn({ state }: View, units: readonly string[], machine: string): number {
  if (state.failures.size === 0) return 0;

  return units.reduce(
    (sum, unit) =>
      sum + (state.failures.get(unit) ?? []).filter((failure) => failure.machine === machine).length,
    0,
  );
}

/** A unit returns to its last machine with Sticky=, during a maintenance, and after a change of its failover delay. */
function homesOf(view: View, units: readonly string[]): ReadonlySet<string | undefined> {
  const { state, catalog } = view;

  const hasNewDelay = (unit: string) =>
    state.stays.get(unit)?.at(-1)?.delayS !== delayClassOf(view, unit) && isExclusive(catalog, unit);

  const returns = (unit: string) =>
    catalog.get(unit)?.flotilla.sticky || state.maintenance || hasNewDelay(unit);

  return new Set(units.filter(returns).map((unit) => state.homes.get(unit)));
}

function failoverLoads(view: View): ReadonlyMap<string, number> {
  const load = new Map<string, number>();
  for (const target of view.failoverTargets.values()) load.set(target, (load.get(target) ?? 0) + 1);
  return load;
}

/** For SpreadBy=: counts the existing instances on the machines that have the same metadata value as a given machine. */
function spreadCounter(view: View, units: readonly string[]) {
  const terms = units.flatMap((unit) => {
    const key = view.catalog.get(unit)?.flotilla.spreadBy;
    const template = templateOf(unit);
    if (key === undefined || template === undefined) return [];

    const countAt = new Map<string | undefined, number>();
    for (const { id, metadata } of view.state.machines.values()) {
      const own = units.filter((one) => view.placedOn(id).has(one) && templateOf(one) === template).length;
      const count = view.tally.instances(template, id) - own;
      countAt.set(metadata[key], (countAt.get(metadata[key]) ?? 0) + count);
    }

    return [{ key, countAt }];
  });

  const of = ({ metadata }: MachineRecord) =>
    terms.reduce((sum, { key, countAt }) => sum + (countAt.get(metadata[key]) ?? 0), 0);

  return { keys: [...new Set(terms.map(({ key }) => key))], of };
}
