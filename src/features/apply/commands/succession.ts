// After a rename, an apply removes one unit and adds another that needs the same port, address or data. The new one is
// called the successor. This file finds such pairs, and plans how to return to the old unit if its successor fails.
// replacement.ts carries that out.

import { parseKnown } from "../../../api/client/known-unit.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import type { UnitFailure } from "../../../cli/units/wait.ts";
import { isRunning } from "../../../core/reconcile/plan.ts";
import { type Catalog, closureOf, createCatalog } from "../../../core/schedule/catalog.ts";
import { overlap } from "../../../core/unit/claim.ts";
import { matchGlob } from "../../../core/unit/glob.ts";
import { isPart, type Unit } from "../../../core/unit/unit.ts";
import { dataOf } from "../../containers/decisions/compose/changes.ts";
import type { Change, Plan } from "./plan.ts";

export function catalogOf(units: readonly Unit[]): Catalog {
  const catalog = createCatalog();
  for (const unit of units) catalog.set(unit);
  return catalog;
}

type Succession = Pick<Plan, "changes" | "removed">;

/** Removed units, each with the name of its successor. */
type Successors = ReadonlyMap<UnitView, string>;

/** The removed units that have to stop before a successor, which is not running yet, can start. */
export function replacedBy({ changes, removed }: Succession): Successors {
  const wanted = changes.filter(({ desired }) => desired !== "inactive");

  const displaces = ({ local, known, isDown }: Change, old: Unit): boolean =>
    !known || known.desired === "inactive" || isDown
      ? conflicts(local.unit, old)
      : excludes(local.unit, old) && !excludes(parseKnown(known), old);

  return findSuccessors(removed, (old) => wanted.find((change) => displaces(change, old)));
}

/** The removed units whose address or data another unit takes over. The cluster hands these over only from a destroyed unit. */
export const inheritedBy = ({ changes, removed }: Succession): Successors =>
  findSuccessors(removed, (old) => changes.find((change) => inherits(change, old)));

export function inherits({ local, known }: Pick<Change, "local" | "known">, old: Unit): boolean {
  const has = (unit: Unit, possession: string): boolean => possessionsOf(unit).includes(possession);
  return possessionsOf(old).some((one) => has(local.unit, one) && !(known && has(parseKnown(known), one)));
}

/** The data directories of a removed unit that no new or changed unit has. */
export function abandonedData({ changes }: Succession, old: UnitView): readonly string[] {
  const taken = changes.flatMap(({ local }) => local.unit.flotilla.data?.directories ?? []);
  return parseKnown(old).flotilla.data?.directories.filter((path) => !taken.includes(path)) ?? [];
}

/** The generated units and the data directories of a service. */
const possessionsOf = (unit: Unit): readonly string[] =>
  unit.type === "service" && !unit.isTemplate
    ? [...unit.parts, ...(unit.flotilla.data?.directories ?? []), ...dataOf(unit)]
    : [];

const mentions = ({ text = "" }: UnitView, name: string): boolean =>
  text.split(/[^\w:.@\\-]+/).includes(name);

/** A removed unit that starts or names another shares its successor, as a timer does with its service. */
function findSuccessors(removed: readonly UnitView[], find: (old: Unit) => Change | undefined): Successors {
  const definitions = new Map(removed.map((old) => [old, parseKnown(old)]));
  const catalog = catalogOf([...definitions.values()]);
  const successors = new Map<UnitView, string>();

  for (const [old, definition] of definitions) {
    const successor = find(definition);
    if (successor) successors.set(old, successor.name);
  }

  for (const [{ name }, successor] of successors) {
    for (const other of removed) {
      if (!successors.has(other) && (catalog.wanters(name).has(other.name) || mentions(other, name))) {
        successors.set(other, successor);
      }
    }
  }

  return successors;
}

/** Whether the cluster keeps the units apart, because they need the same port, container name, subnet or device. */
export const excludes = (unit: Unit, other: Unit): boolean =>
  unit.claims.some((claim) => other.claims.some((taken) => overlap(claim, taken))) ||
  shareLine(unit, other, /^What\s*=\s*(\/dev\/|[A-Z]+=).*\S/gm);

function conflicts(unit: Unit, other: Unit): boolean {
  const names = ({ fleet }: Unit, { name }: Unit) =>
    fleet.conflicts.some((pattern) => matchGlob(pattern, name));

  return (
    names(unit, other) ||
    names(other, unit) ||
    excludes(unit, other) ||
    shareLine(unit, other, /^(ExecStart|Listen\w+|Port|BusName|What)\s*=.*\S/gm)
  );
}

function shareLine(unit: Unit, other: Unit, pattern: RegExp): boolean {
  const lines = new Set(unit.text.match(pattern));
  return other.text.match(pattern)?.some((line) => lines.has(line)) ?? false;
}

/** The units that the present definitions of changed units keep loaded. They stop only when those have changed. */
export function stillWanted({ changes, removed }: Succession): ReadonlySet<string> {
  const users = changes.flatMap(({ known }) => (known && known.desired !== "inactive" ? known : []));
  const catalog = catalogOf([...users, ...removed].map(parseKnown));
  const names = new Set(users.map(({ name }) => name));
  const isWanted = (name: string): boolean => closureOf(name, catalog.wanters).some((one) => names.has(one));

  return new Set(removed.map(({ name }) => name).filter(isWanted));
}

/**
 * What to undo if only the `sound` changes have succeeded: which of the `stopped` units start again, and which new units must be
 * unloaded for that. A successor also fails with a changed unit that needs it, because that returns to the former one.
 */
export function planReturn(
  { changes, removed }: Succession,
  sound: readonly Change[],
  stopped: readonly UnitView[],
): { readonly returning: readonly UnitView[]; readonly leaving: readonly string[] } {
  const catalog = catalogOf(changes.map(({ local }) => local.unit));
  const withUsers = ({ name }: Change): readonly string[] => closureOf(name, catalog.wanters);
  const added = changes.filter(({ known }) => !known || known.desired === "inactive");
  const reverted = changes.filter((change) => !sound.includes(change) && !added.includes(change));
  const kept = sound.filter((change) => !reverted.some(({ name }) => withUsers(change).includes(name)));
  const replaced = replacedBy({ changes: kept, removed });
  const returning = stopped.filter((unit) => !replaced.has(unit));
  const definitions = returning.map(parseKnown);

  const isInTheWay = (change: Change): boolean =>
    definitions.some((old) => (sound.includes(change) ? conflicts : excludes)(change.local.unit, old));

  const leaving = new Set(added.filter(isInTheWay).flatMap(withUsers));
  return { returning, leaving: added.map(({ name }) => name).filter((name) => leaving.has(name)) };
}

/** Whether a change has failed, or was skipped or refused. A unit that is only late may be restoring or migrating the data. */
function hasFailed(
  group: readonly Change[],
  present: readonly UnitView[],
  failures: readonly UnitFailure[],
): boolean {
  const own = failures.filter((failure) => group.some(({ name }) => name === failure.name));
  if (own.some(({ isLate, unit }) => isLate && unit?.observed.some(isRunning))) return false;
  if (own.length > 0) return own.some(({ isLate }) => !isLate);

  const isMade = ({ name, desired, local }: Change): boolean =>
    present.some((unit) => unit.name === name && unit.desired === desired && unit.hash === local.unit.hash);

  return !group.every(isMade);
}

/**
 * Which destroyed units return after a failure, and which new units are destroyed first. A successor fails with any unit of its
 * group. No unit returns while one that stays has its address or data.
 */
export function planRestoration(
  plan: Succession,
  present: readonly UnitView[],
  failures: readonly UnitFailure[],
): { readonly returning: readonly UnitView[]; readonly leaving: readonly UnitView[] } {
  const definitions = present.map(parseKnown);
  const catalog = catalogOf(definitions);
  const planned = catalogOf([...definitions, ...plan.changes.map(({ local }) => local.unit)]);
  const heirs = inheritedBy(plan);
  const returning: UnitView[] = [];
  const leaving = new Set<string>();

  for (const successor of new Set(heirs.values())) {
    const group = plan.changes.filter(({ name }) => planned.group(successor).includes(name));
    if (!hasFailed(group, present, failures)) continue;

    const added = group.filter(({ known }) => !known).map(({ name }) => name);
    const unneeded = added.filter((name) =>
      closureOf(name, catalog.requirers).every((user) => added.includes(user) || isPart(user)),
    );

    const former = [...heirs].flatMap(([old, heir]) => (group.some(({ name }) => name === heir) ? old : []));

    const isStillHeir = ({ name, local, known }: Change): boolean => {
      const unit = unneeded.includes(name) ? undefined : catalog.get(name);
      return !!unit && former.some((old) => inherits({ local: { ...local, unit }, known }, parseKnown(old)));
    };

    if (plan.changes.some(isStillHeir)) continue;
    returning.push(...former);
    for (const name of unneeded) leaving.add(name);
  }

  return { returning: [...new Set(returning)], leaving: present.filter(({ name }) => leaving.has(name)) };
}
