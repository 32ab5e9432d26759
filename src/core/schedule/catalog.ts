// Units refer to each other by name, and the scheduler must follow these references in both directions: what does a
// unit require, and what requires it? The catalog has all parsed units with an index for each such relation. It also
// derives the groups, the sets of units that must share a machine.

import { type Claim, overlap } from "../unit/claim.ts";
import type { Unit } from "../unit/unit.ts";

/** The parsed units of the cluster and the relations between them. It is updated incrementally. */
export interface Catalog {
  get(name: string): Unit | undefined;
  set(unit: Unit): void;
  delete(name: string): void;
  /** Units that systemd starts along with this one: Requires=, BindsTo=, Requisite=, and the mounts of its paths. */
  requirements(name: string): Set<string>;
  /** The same for a unit that is not in the catalog. */
  requirementsOf(unit: Unit): Set<string>;
  /** The units that have this one among their requirements. */
  requirers(name: string): Set<string>;
  /** Units that require or activate this one, such as sockets and timers. Empty for a template. */
  wanters(name: string): Set<string>;
  /** Units that this one starts, or that are to start with it. */
  triggered(name: string): Set<string>;
  /** The units that this one wants, and its handlers. systemd starts them if they are on its machine. */
  named(name: string): Set<string>;
  /** The units that want this one, or have it as a handler. */
  namers(name: string): Set<string>;
  /** The units that stop with this one without requiring it, as with PartOf=. */
  components(name: string): Set<string>;
  /** The units that have this one among their components. */
  wholes(name: string): Set<string>;
  /** Sockets that start instances of this template. */
  spawners(template: string): readonly string[];
  /** The units that name this target in WantedBy= or RequiredBy=. */
  installedIn(target: string, by: "wantedBy" | "requiredBy"): readonly string[];
  /** The units that name this non-target unit in [Install], and are always on its machine. */
  sidekicks(name: string): readonly string[];
  /** The non-global units that must be on one machine with this one, itself included, sorted. They all share one list. */
  group(name: string): readonly string[];
  /** Units that come after this one by [X-Flotilla] After=. */
  followers(name: string): Set<string>;
  /** Units that come after this one by systemd's After= and Before=, where both are on one machine. */
  successors(name: string): Set<string>;
  /** The units that have this one among their successors. */
  predecessors(name: string): Set<string>;
  /** Units with a claim that overlaps this one. */
  claimants(claim: Claim): string[];
  readonly globals: ReadonlySet<string>;
  /** Units with Conflicts= or Replaces=. Most units have neither, and need no check. */
  readonly withConflicts: ReadonlySet<string>;
  /** Units that require or want an instance of a template, or have one as a handler. */
  readonly namingInstances: ReadonlyMap<string, Unit>;
  /** A key for caches. It is replaced whenever a unit changes. */
  version(): object;
}

/**
 * A reverse index from a key, such as a unit name or a path, to the units that name it. The named unit need not exist yet.
 */
function createIndex(keysOf: (unit: Unit) => Iterable<string>) {
  const names = new Map<string, Set<string>>();
  return {
    of: (key: string): ReadonlySet<string> => names.get(key) ?? new Set(),
    note: (unit: Unit): void => {
      for (const key of keysOf(unit)) names.set(key, (names.get(key) ?? new Set()).add(unit.name));
    },
    forget: (unit: Unit): void => {
      for (const key of keysOf(unit)) names.get(key)?.delete(unit.name);
    },
  };
}

const namedBy = ({ wants, handlers }: Unit): string[] => [...wants, ...handlers];

const namesInstance = (unit: Unit): boolean =>
  [...unit.requires, ...namedBy(unit)].some((name) => name.includes("@"));

const createIndexes = () => ({
  requiredBy: createIndex((unit) => unit.requires),
  tiedBy: createIndex((unit) => [...unit.fleet.machineOf, ...unit.triggers]),
  sharers: createIndex((unit) => unit.sharedResources ?? []),
  triggeredBy: createIndex((unit) => unit.triggers),
  namedBy: createIndex(namedBy),
  components: createIndex((unit) => unit.stopsWith),
  wholes: createIndex((unit) => unit.stops),
  mountAt: createIndex(({ mount }) => (mount ? [mount.where] : [])),
  /** The units that use a path or anything below it. */
  pathUsers: createIndex((unit) => unit.mountsFor.flatMap(withAncestors)),
  installedBy: createIndex(targetsNamedBy),
  followers: createIndex((unit) => unit.flotilla.after),
  successors: createIndex((unit) => unit.order.after),
  predecessors: createIndex((unit) => unit.order.before),
  claims: createIndex((unit) => unit.claims.flatMap((claim) => [claim.space, claimKey(claim)])),
});

const claimKey = ({ space, first, last }: Claim): string => `${space} ${first === last ? first : "range"}`;

/** The keys under which overlapping claims may be indexed. A single port need not be compared with all other ports. */
const searchKeys = (claim: Claim): string[] =>
  claim.first === claim.last ? [claimKey(claim), `${claim.space} range`] : [claim.space];

/** Returns a function that keeps those of the names that are units of the cluster, other than `self` and templates. */
const knownIn =
  (units: ReadonlyMap<string, Unit>) =>
  (names: Iterable<string>, self: string): Set<string> =>
    new Set([...names].filter((name) => name !== self && units.get(name)?.isTemplate === false));

/** The relations that form no group. */
function weakRelations(
  units: ReadonlyMap<string, Unit>,
  indexes: ReturnType<typeof createIndexes>,
): Pick<
  Catalog,
  "named" | "namers" | "components" | "wholes" | "followers" | "successors" | "predecessors" | "claimants"
> {
  const known = knownIn(units);

  return {
    named: (name) => known([units.get(name) ?? []].flat().flatMap(namedBy), name),
    namers: (name) => known(indexes.namedBy.of(name), name),
    components: (name) => known([...indexes.components.of(name), ...(units.get(name)?.stops ?? [])], name),
    wholes: (name) => known([...indexes.wholes.of(name), ...(units.get(name)?.stopsWith ?? [])], name),
    followers: (name) => known(indexes.followers.of(name), name),
    successors: (name) =>
      known([...indexes.successors.of(name), ...(units.get(name)?.order.before ?? [])], name),
    predecessors: (name) =>
      known([...indexes.predecessors.of(name), ...(units.get(name)?.order.after ?? [])], name),
    claimants: (claim) =>
      [...new Set(searchKeys(claim).flatMap((key) => [...indexes.claims.of(key)]))].filter((name) =>
        units.get(name)?.claims.some((other) => overlap(claim, other)),
      ),
  };
}

export function createCatalog(): Catalog {
  const units = new Map<string, Unit>();
  const globals = new Set<string>();
  const withConflicts = new Set<string>();
  const namingInstances = new Map<string, Unit>();
  let version = {};
  const indexes = createIndexes();
  const { requiredBy, tiedBy, triggeredBy, mountAt, pathUsers, installedBy } = indexes;

  const mountsOf = (unit: Unit): string[] =>
    unit.mountsFor.flatMap(withAncestors).flatMap((path) => [...mountAt.of(path)]);

  const known = knownIn(units);

  /** Units can only be installed in targets, which exist for nothing else. */
  const isTarget = (name: string) => units.get(name)?.type === "target";

  const installedIn: Catalog["installedIn"] = (target, by) =>
    [...installedBy.of(target)]
      .filter((name) => isTarget(target) && units.get(name)?.[by].includes(target))
      .sort();

  const requirementsOf = (unit: Unit): Set<string> =>
    known([...unit.requires, ...mountsOf(unit), ...installedIn(unit.name, "requiredBy")], unit.name);

  const requirements = (name: string): Set<string> => {
    const unit = units.get(name);
    return unit ? requirementsOf(unit) : new Set();
  };

  const requirers = (name: string): Set<string> => {
    const unit = units.get(name);
    if (!unit) return new Set();

    const users = unit.mount ? pathUsers.of(unit.mount.where) : [];
    return known([...requiredBy.of(name), ...users, ...unit.requiredBy.filter(isTarget)], name);
  };

  const triggered = (name: string): Set<string> => {
    const unit = units.get(name);
    return unit ? known([...unit.triggers, ...installedIn(name, "wantedBy")], name) : new Set();
  };

  const triggersOf = (name: string): string[] => [...triggeredBy.of(name)];

  const wanters = (name: string): Set<string> => {
    const unit = units.get(name);
    if (unit?.isTemplate) return new Set();

    const targets = unit ? targetsNamedBy(unit).filter(isTarget) : [];
    return new Set([...requirers(name), ...known([...triggersOf(name), ...targets], name)]);
  };

  const sidekicks = (name: string): string[] => {
    const goesWith = (unit: Unit | undefined) =>
      unit?.isTemplate === false && [...unit.fleet.machineOf, ...unit.requires].includes(name);

    return isTarget(name) ? [] : [...installedBy.of(name)].filter((one) => goesWith(units.get(one))).sort();
  };

  const neighbours = (name: string): string[] => {
    const unit = units.get(name);
    if (!unit || unit.isTemplate) return [];

    const others = [...unit.fleet.machineOf, ...triggered(name), ...targetsNamedBy(unit).filter(isTarget)];
    const sharers = unit.sharedResources?.flatMap((resource) => [...indexes.sharers.of(resource)]) ?? [];
    const ties = known([...others, ...sharers, ...tiedBy.of(name)], name);
    return [...requirements(name), ...requirers(name), ...ties].filter((other) => !globals.has(other));
  };

  const groups = createGroups(neighbours);

  const remove = (name: string): void => {
    groups.forget();
    version = {};

    const unit = units.get(name);
    if (!unit) return;

    for (const set of [globals, withConflicts, namingInstances]) set.delete(name);
    for (const index of Object.values(indexes)) index.forget(unit);

    // Last, so that a removal can be repeated after a check was interrupted in it.
    units.delete(name);
  };

  return {
    get: (name) => units.get(name),
    set: (unit) => {
      remove(unit.name);
      units.set(unit.name, unit);
      if (unit.isTemplate) return;

      if (unit.fleet.isGlobal) globals.add(unit.name);
      if (unit.fleet.conflicts.length + unit.fleet.replaces.length > 0) withConflicts.add(unit.name);
      if (namesInstance(unit)) namingInstances.set(unit.name, unit);
      for (const index of Object.values(indexes)) index.note(unit);
    },
    delete: remove,
    requirements,
    requirementsOf,
    requirers,
    wanters,
    triggered,
    spawners: (template) => (units.get(template)?.isTemplate ? triggersOf(template) : []),
    installedIn,
    sidekicks,
    group: (name) => (globals.has(name) || !units.has(name) ? [name] : groups.of(name)),
    ...weakRelations(units, indexes),
    globals,
    withConflicts,
    namingInstances,
    version: () => version,
  };
}

const targetsNamedBy = ({ wantedBy, requiredBy }: Unit): string[] => [...wantedBy, ...requiredBy];

/** Caches groups until a unit changes, because scheduling looks them up repeatedly. */
function createGroups(neighbours: (name: string) => Iterable<string>) {
  const groups = new Map<string, readonly string[]>();

  const find = (name: string): readonly string[] => {
    const group = closureOf(name, neighbours);

    // The relation is symmetric, so all of these units have the same group.
    for (const member of group) groups.set(member, group);
    return group;
  };

  return {
    of: (name: string) => groups.get(name) ?? find(name),
    forget: () => groups.clear(),
  };
}

/** Everything that can be reached from `start` through `next`, itself included, sorted. */
export function closureOf(start: string, next: (name: string) => Iterable<string>): string[] {
  const seen = new Set([start]);
  for (const name of seen) for (const other of next(name)) seen.add(other);
  return [...seen].sort();
}

/** A mount unit is named after its mount point, and a name has at most so many characters. */
const MOUNT_POINT_LENGTH_MAX = 255;

/** `/a/b` -> `/`, `/a`, `/a/b`: a normalized path needs every mount above it, as RequiresMountsFor= does. */
function withAncestors(path: string): string[] {
  const names = path.slice(0, MOUNT_POINT_LENGTH_MAX + 1).matchAll(/[^/]+/g);
  return ["/", ...Array.from(names, ({ 0: name, index }) => path.slice(0, index + name.length))];
}

/**
 * Returns a function that lists the units of a group that pass `test`. Decisions are made for each unit, so searching the group
 * each time would be quadratic in its size. `test` must read only the catalog: results are kept until that changes.
 */
export function groupFilter(test: (unit: Unit, catalog: Catalog) => boolean) {
  const results = new WeakMap<readonly string[], readonly string[]>();
  return (catalog: Catalog, name: string): readonly string[] => {
    const group = catalog.group(name);
    const found =
      results.get(group) ??
      group.filter((member) => {
        const unit = catalog.get(member);
        return unit !== undefined && test(unit, catalog);
      });

    results.set(group, found);
    return found;
  };
}
