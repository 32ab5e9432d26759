import { callByAddress } from "../../../core/cluster/machine-names.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { refusals, templateOf } from "../../../core/schedule/constraint.ts";
import { draftOf, type InPieces } from "../../../core/schedule/draft.ts";
import { heldBy } from "../../../core/schedule/move.ts";
import { spreadsByDefault } from "../../../core/schedule/schedule.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isWanted } from "../../../core/schedule/wanted.ts";

/** One move of a whole group that makes the cluster more even. */
export interface Relocation {
  readonly units: readonly string[];
  readonly from: string;
  readonly to: string;
  readonly reason: string;
}

/**
 * Which groups to move so that the machines are used evenly: first the instances of templates are spread, then each machine
 * gets about as many. Every move is allowed at its turn, and is a strict improvement. Each group moves at most once, and at
 * most `max` groups move. `canMove` tells whether a machine can be reached now. The plan is for the cluster as it is when
 * the first piece begins. The groups of `pinned` units stay where they are.
 */
export function* planRebalance(
  view: View,
  max: number,
  canMove: (machine: MachineRecord) => boolean,
  pinned: ReadonlySet<string> = new Set(),
): InPieces<Relocation[]> {
  const machines = [...view.state.machines.values()].filter(
    (machine) => machine.status === "up" && !machine.isRemoving && canMove(machine),
  );
  const { view: trial } = yield* draftOf(view);
  const keys = spreadKeys(trial);
  const groups = yield* movableGroups(trial, machines, keys);
  for (const group of groups) if (group.units.some((unit) => pinned.has(unit))) groups.delete(group);
  const refused: Refused = new Map();
  const plan: Relocation[] = [];
  while (plan.length < max) {
    const best = yield* bestOf({ trial, machines, keys, groups, refused });
    if (!best) return plan;
    const { group, to } = best;
    const relocation = { units: group.units, from: group.from.id, to: to.id, reason: best.reason };
    perform(trial, relocation);
    groups.delete(group);
    // What other machines refuse does not depend on what is on these two.
    for (const { id } of [group.from, to]) refused.delete(id);
    plan.push(relocation);
  }
  return plan;
}

/** The metadata key by which a template's instances are spread, or null: by machine. It counts for all of them if one asks for it. */
type SpreadKeys = ReadonlyMap<string, string | null>;

function spreadKeys({ state, catalog }: View): SpreadKeys {
  const keys = new Map<string, string | null>();
  for (const unit of [...state.placements.keys()].sort()) {
    const template = templateOf(unit);
    if (template === undefined) continue;
    const key = keys.get(template) ?? catalog.get(unit)?.flotilla.spreadBy ?? null;
    if (key !== null || spreadsByDefault({ catalog }, unit)) keys.set(template, key);
  }
  return keys;
}

const domainOf = (key: string | null, { id, metadata }: MachineRecord): string | undefined =>
  key === null ? id : metadata[key];

function perform(trial: View, { units, to }: Relocation): void {
  const bootId = trial.state.machines.get(to)?.bootId ?? "";
  for (const unit of units) {
    const placement = trial.state.placements.get(unit);
    if (placement) trial.state.placements.set(unit, { ...placement, machine: to, bootId });
  }
  trial.update(units);
}

/** A whole group that is on one machine and is not about to move. */
interface Group {
  readonly units: readonly string[];
  readonly from: MachineRecord;
  readonly shares: readonly Share[];
}

/** How many units of a group are instances of a template. */
interface Share {
  readonly template: string;
  readonly key: string | null;
  readonly count: number;
}

/** The groups on these machines that can move, sorted by the name of their first unit. */
function* movableGroups(
  trial: View,
  machines: readonly MachineRecord[],
  keys: SpreadKeys,
): InPieces<Set<Group>> {
  const groups = new Map<string, Group>();
  for (const from of machines) {
    const seen = new Set<string>();
    for (const unit of trial.placedOn(from.id)) {
      if (seen.has(unit) || !trial.state.units.has(unit)) continue;
      const group = trial.catalog.group(unit);
      for (const one of group) seen.add(one);
      const units = group.filter((one) => trial.state.placements.has(one));
      if (isMovable(trial, units))
        groups.set(units[0] ?? unit, { units, from, shares: sharesOf(units, keys) });
      yield;
    }
  }
  return new Set([...groups.keys()].sort().flatMap((first) => groups.get(first) ?? []));
}

const isMovable = (trial: View, units: readonly string[]): boolean =>
  heldBy(trial, units).length === 1 &&
  !units.some((one) => trial.state.moves.has(one) || trial.preparing.has(one)) &&
  units.every((one) => isWanted(trial, one));

function sharesOf(units: readonly string[], keys: SpreadKeys): Share[] {
  const counts = new Map<string, number>();
  for (const template of units.flatMap((unit) => templateOf(unit) ?? []))
    counts.set(template, (counts.get(template) ?? 0) + 1);
  return [...counts].flatMap(([template, count]) => {
    const key = keys.get(template);
    return key === undefined ? [] : [{ template, key, count }];
  });
}

/** Groups that a machine refuses, by the machine's id. */
type Refused = Map<string, Set<Group>>;

interface Situation {
  readonly trial: View;
  readonly machines: readonly MachineRecord[];
  readonly keys: SpreadKeys;
  readonly groups: ReadonlySet<Group>;
  readonly refused: Refused;
}

/** How much the spread and the loads would change, as sums of squares; less is better. */
type Gain = readonly [spread: number, load: number];

interface Candidate {
  readonly group: Group;
  readonly to: MachineRecord;
  readonly gain: Gain;
}

/**
 * The move that improves most. Of equal moves the first one counts: groups are sorted by name, machines by load and then by
 * id. To check whether a move is allowed takes far longer than to compute its gain, so that only moves are checked which
 * would be better than the best one so far.
 */
function* bestOf(now: Situation): InPieces<(Candidate & { readonly reason: string }) | undefined> {
  const { trial, machines, groups } = now;
  const loadOf = ({ id }: MachineRecord) => trial.placedOn(id).size;
  const byLoad = [...machines].sort((a, b) => loadOf(a) - loadOf(b) || (a.id < b.id ? -1 : 1));
  const spread = spreadOf(now);
  let best: Candidate | undefined;
  for (const group of groups) {
    yield;
    for (const to of byLoad) {
      const gain = gainOf(trial, spread, group, to);
      if (isLess(gain, best?.gain ?? [0, 0])) {
        if (!isRefused(now, group, to)) best = { group, to, gain };
        yield;
      } else if (group.shares.length === 0) break; // The next machines have no fewer units.
    }
  }
  return best && { ...best, reason: reasonOf(trial, spread, best) };
}

const isLess = (a: Gain, b: Gain): boolean => a[0] < b[0] || (a[0] === b[0] && a[1] < b[1]);

function isRefused({ trial, refused }: Situation, group: Group, to: MachineRecord): boolean {
  const there = refused.get(to.id) ?? new Set();
  if (there.has(group)) return true;
  if (refusals(trial, group.units, to).length === 0) return false;
  refused.set(to.id, there.add(group));
  return true;
}

/** How many instances of a template are where its key has the same value as on a machine. */
type Spread = (share: Share, machine: MachineRecord) => number;

function spreadOf({ trial, keys }: Situation): Spread {
  const counts = new Map<string, Map<string | undefined, number>>();
  for (const [template, key] of keys) {
    const byValue = new Map<string | undefined, number>();
    for (const machine of trial.state.machines.values()) {
      const value = domainOf(key, machine);
      byValue.set(value, (byValue.get(value) ?? 0) + trial.tally.instances(template, machine.id));
    }
    counts.set(template, byValue);
  }
  return ({ template, key }, machine) => counts.get(template)?.get(domainOf(key, machine)) ?? 0;
}

function gainOf(trial: View, spread: Spread, { units, from, shares }: Group, to: MachineRecord): Gain {
  const [here, there] = [trial.placedOn(from.id).size, trial.placedOn(to.id).size];
  let change = 0;
  for (const share of shares)
    if (isApart(share, from, to))
      change += 2 * share.count * (spread(share, to) - spread(share, from) + share.count);
  return [change, 2 * units.length * (there - here + units.length)];
}

const isApart = ({ key }: Share, from: MachineRecord, to: MachineRecord): boolean =>
  domainOf(key, from) !== domainOf(key, to);

function reasonOf(trial: View, spread: Spread, { group: { from, shares }, to, gain }: Candidate): string {
  const share = gain[0] < 0 ? shares.findLast((one) => isApart(one, from, to)) : undefined;
  if (!share || (share.key === null && gain[1] < 0)) {
    const [here, there] = [trial.placedOn(from.id).size, trial.placedOn(to.id).size];
    return `${callByAddress(from)} has ${here} units and ${callByAddress(to)} has ${there}`;
  }
  const { template, key } = share;
  const named = (machine: MachineRecord): string => {
    const value = domainOf(key, machine);
    if (key === null) return `on ${callByAddress(machine)}`;
    return value === undefined ? `without ${key}` : `in ${key}=${value}`;
  };
  return `instances of ${template}: ${spread(share, from)} ${named(from)}, ${spread(share, to)} ${named(to)}`;
}
