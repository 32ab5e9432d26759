// Units do not move back by themselves after a failover or a drain, so machines become unevenly loaded. This file plans
// the moves of `flotillactl rebalance`. It works on a copy of the state, and repeatedly picks the move that improves
// the balance most. The functions are generators, so that the leader can renew leases between their steps.

import { callByAddress } from "../../../core/cluster/machine-names.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { refusals } from "../../../core/schedule/constraint.ts";
import { draftOf, type InPieces } from "../../../core/schedule/draft.ts";
import { placementsByMachine } from "../../../core/schedule/move.ts";
import { machinesOfRivals, spreadsByDefault } from "../../../core/schedule/schedule.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isWanted } from "../../../core/schedule/wanted.ts";
import { templateOf } from "../../../core/unit/name.ts";
import { isDerived } from "../../datasets/options/data.ts";

/** One move of a whole group that makes the cluster more even. */
export interface Relocation {
  readonly units: readonly string[];
  readonly from: string;
  readonly to: string;
  readonly reason: string;
}

/**
 * Plans moves that first spread the instances of templates, and then even out the number of units per machine. Each move is
 * valid after the preceding ones, and is a strict improvement. At most `max` groups move, each at most once, and none with a
 * `pinned` unit. `canMove` tells whether a machine is reachable. The plan is based on the state when the generator starts.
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

  const { view: draft } = yield* draftOf(view);
  const keys = spreadKeys(draft);
  const groups = yield* movableGroups(draft, machines, keys);
  for (const group of groups) if (group.units.some((unit) => pinned.has(unit))) groups.delete(group);

  const refused: Refused = new Map();
  const plan: Relocation[] = [];
  while (plan.length < max) {
    const best = yield* bestOf({ draft, machines, keys, groups, refused });
    if (!best) return plan;

    const { group, to } = best;
    const relocation = { units: group.units, from: group.from.id, to: to.id, reason: best.reason };
    applyMove(draft, relocation);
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

export function applyMove(draft: View, { units, to }: Pick<Relocation, "units" | "to">): void {
  const bootId = draft.state.machines.get(to)?.bootId ?? "";
  for (const unit of units) {
    const placement = draft.state.placements.get(unit);
    if (placement) draft.state.placements.set(unit, { ...placement, machine: to, bootId });
  }

  draft.update(units);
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
  draft: View,
  machines: readonly MachineRecord[],
  keys: SpreadKeys,
): InPieces<Set<Group>> {
  const groups = new Map<string, Group>();
  for (const from of machines) {
    const seen = new Set<string>();
    for (const unit of draft.placedOn(from.id)) {
      if (seen.has(unit) || !draft.state.units.has(unit)) continue;

      const group = draft.catalog.group(unit);
      for (const one of group) seen.add(one);

      const units = group.filter((one) => draft.state.placements.has(one));
      if (isMovable(draft, units)) {
        groups.set(units[0] ?? unit, { units, from, shares: sharesOf(units, keys) });
      }

      yield;
    }
  }

  return new Set([...groups.keys()].sort().flatMap((first) => groups.get(first) ?? []));
}

const isMovable = (draft: View, units: readonly string[]): boolean =>
  placementsByMachine(draft, units).length === 1 &&
  !units.some((one) => draft.state.moves.has(one) || draft.preparing.has(one)) &&
  units.every((one) => isWanted(draft, one));

function sharesOf(units: readonly string[], keys: SpreadKeys): Share[] {
  const counts = new Map<string, number>();
  for (const template of units.flatMap((unit) => templateOf(unit) ?? [])) {
    counts.set(template, (counts.get(template) ?? 0) + 1);
  }

  return [...counts].flatMap(([template, count]) => {
    const key = keys.get(template);
    return key === undefined ? [] : [{ template, key, count }];
  });
}

/** Groups that a machine refuses, by the machine's id. */
type Refused = Map<string, Set<Group>>;

interface Search {
  readonly draft: View;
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
 * Finds the move with the greatest gain. Ties go to the first one: groups are sorted by name, and machines by load and ID.
 * Checking the constraints costs far more than computing the gain, so only moves that beat the best one so far are checked.
 */
function* bestOf(search: Search): InPieces<(Candidate & { readonly reason: string }) | undefined> {
  const { draft, machines, groups } = search;
  const loadOf = ({ id }: MachineRecord) => draft.placedOn(id).size;
  const byLoad = [...machines].sort((a, b) => loadOf(a) - loadOf(b) || (a.id < b.id ? -1 : 1));
  const spread = spreadOf(search);
  let best: Candidate | undefined;

  for (const group of groups) {
    yield;
    for (const to of byLoad) {
      const gain = gainOf(draft, spread, group, to);
      if (isLess(gain, best?.gain ?? [0, 0])) {
        if (!isRefused(search, group, to)) best = { group, to, gain };
        yield;
      } else if (group.shares.length === 0) {
        break; // The next machines have no fewer units.
      }
    }
  }

  return best && { ...best, reason: reasonOf(draft, spread, best) };
}

const isLess = (a: Gain, b: Gain): boolean => a[0] < b[0] || (a[0] === b[0] && a[1] < b[1]);

function isRefused({ draft, refused }: Search, group: Group, to: MachineRecord): boolean {
  const there = refused.get(to.id) ?? new Set();
  if (there.has(group)) return true;
  if (refusals(draft, group.units, to).length === 0 && !machinesOfRivals(draft, group.units).has(to.id)) {
    return false;
  }

  refused.set(to.id, there.add(group));
  return true;
}

/** How many instances of a template are where its key has the same value as on a machine. */
type Spread = (share: Share, machine: MachineRecord) => number;

function spreadOf({ draft, keys }: Search): Spread {
  const counts = new Map<string, Map<string | undefined, number>>();
  for (const [template, key] of keys) {
    const byValue = new Map<string | undefined, number>();
    for (const machine of draft.state.machines.values()) {
      const value = domainOf(key, machine);
      byValue.set(value, (byValue.get(value) ?? 0) + draft.tally.instances(template, machine.id));
    }

    counts.set(template, byValue);
  }

  return ({ template, key }, machine) => counts.get(template)?.get(domainOf(key, machine)) ?? 0;
}

function gainOf(draft: View, spread: Spread, { units, from, shares }: Group, to: MachineRecord): Gain {
  const [here, there] = [draft.placedOn(from.id).size, draft.placedOn(to.id).size];
  let change = 0;
  for (const share of shares) {
    if (isApart(share, from, to)) {
      change += 2 * share.count * (spread(share, to) - spread(share, from) + share.count);
    }
  }

  return [change, 2 * units.length * (there - here + units.length)];
}

const isApart = ({ key }: Share, from: MachineRecord, to: MachineRecord): boolean =>
  domainOf(key, from) !== domainOf(key, to);

function reasonOf(draft: View, spread: Spread, { group: { from, shares }, to, gain }: Candidate): string {
  const share = gain[0] < 0 ? shares.findLast((one) => isApart(one, from, to)) : undefined;
  if (!share || (share.key === null && gain[1] < 0)) {
    const countOn = ({ id }: MachineRecord): number =>
      [...draft.placedOn(id)].filter((one) => !isDerived(one)).length;
    return countOn(from) > countOn(to)
      ? `${callByAddress(from)} has ${countOn(from)} units and ${callByAddress(to)} has ${countOn(to)}`
      : `${callByAddress(from)} has more services with data than ${callByAddress(to)}`;
  }

  const { template, key } = share;

  const named = (machine: MachineRecord): string => {
    const value = domainOf(key, machine);
    if (key === null) return `on ${callByAddress(machine)}`;
    return value === undefined ? `without ${key}` : `in ${key}=${value}`;
  };

  return `instances of ${template}: ${spread(share, from)} ${named(from)}, ${spread(share, to)} ${named(to)}`;
}
