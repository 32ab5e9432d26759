// Clients find a service by a name such as `app-redis.flotilla`, which must follow the service to whichever machine
// runs it. This file resolves such a name to the machines where the unit is healthy now. `lookUp` is the leader's
// answer, and `lookUpAlone` the more cautious one of a member without a leader. decisions/zone.ts makes DNS records of
// the result.

import { isIP } from "node:net";
import type { Replica } from "../../core/cluster/apply.ts";
import { isNeverFenced, leaseDelayMs } from "../../core/cluster/leases.ts";
import { givenName } from "../../core/cluster/machine-names.ts";
import { isObeying } from "../../core/cluster/machines.ts";
import type { ClusterState, MachineRecord } from "../../core/cluster/state.ts";
import { servingStatusOn } from "../../core/leader/decisions/status.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { defaultLease } from "../../core/lease/bound.ts";
import { admits } from "../../core/schedule/fleet-rules.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import { parseUnit, type Unit } from "../../core/unit/unit.ts";
import type { NamedPort } from "../../core/unit/values.ts";
import type { Tenure } from "../health/controller/roles.ts";

/** Which units have a DNS name. Every member keeps this up to date. */
interface Directory {
  /** The units with this name, or undefined if there are none. */
  units(host: string): readonly string[] | undefined;
}

export function createDirectory({ state, onChange }: Pick<Replica, "state" | "onChange">): Directory {
  /** For each name, the units that have it and their ranks. */
  const ranks = new Map<string, Map<string, number>>();

  const update = (units: Iterable<string>): void => {
    for (const unit of units) {
      for (const { host, rank } of namesOf(unit)) {
        const named = ranks.get(host) ?? new Map<string, number>();
        if (state.units.has(unit)) named.set(unit, rank);
        else named.delete(unit);

        if (named.size > 0) ranks.set(host, named);
        else ranks.delete(host);
      }
    }
  };

  update(state.units.keys());
  onChange((changes) => {
    if (changes === "all") ranks.clear();
    update(changes === "all" ? state.units.keys() : changes.units);
  });

  return {
    units: (host) => {
      const found = ranks.get(host);
      if (!found) return undefined;

      const best = Math.min(...found.values());
      const units = [...found].flatMap(([unit, rank]) => (rank === best ? [unit] : []));

      // If two units claim a name that belongs to one unit, it resolves to nothing rather than to the wrong one.
      return best < 2 && units.length > 1 ? [] : units;
    },
  };
}

/** RFC 1035, 2.3.4. */
const LABEL_LENGTH_MAX = 63;

/**
 * The names of a service below the zone, the most specific first: `app-redis`; for an instance `redis-1`, `1.redis`, and `redis`,
 * which all instances share. A hyphen replaces characters that a label cannot have. Other units, templates and services with too
 * long names have no DNS name.
 */
export function namesOf(unit: string): readonly UnitLabel[] {
  const { type, prefix, instance, isTemplate } = parseUnitName(unit);
  if (type !== "service" || isTemplate) return [];

  const all: UnitLabel[] =
    instance === undefined
      ? [{ host: labelOf(prefix), rank: 0 }]
      : [
          { host: labelOf(`${prefix}-${instance}`), rank: 1 },
          { host: join(labelOf(instance), labelOf(prefix)), rank: 1 },
          { host: labelOf(prefix), rank: 2 },
        ];

  return all.filter(({ host }) => host !== "");
}

/** `rank` decides between units with the same name: a unit's own name, an instance's name, the shared name of instances. */
interface UnitLabel {
  readonly host: string;
  readonly rank: 0 | 1 | 2;
}

/** The DNS label for a text, or an empty string if it has none. */
function labelOf(text: string): string {
  const label = text
    .toLowerCase()
    .replaceAll(/[^a-z0-9-]+/g, "-")
    .replaceAll(/^-+|-+$/g, "");
  return label.length <= LABEL_LENGTH_MAX ? label : "";
}

const join = (first: string, second: string) => (first === "" || second === "" ? "" : `${first}.${second}`);

// Looking up a name in the cluster

/** A machine where a unit serves now. */
export interface Place {
  readonly address: string;
  /** The machine's own name, below the zone. */
  readonly machine: string;
  readonly ports: readonly NamedPort[];
}

/**
 * The result of a lookup. `none`: the name does not exist. `unknown`: the leader has not observed the unit yet. `found`: the
 * name exists, possibly without an address; `ports` includes those of stopped units. Members exchange this as JSON.
 */
export type Found =
  | { readonly kind: "none" }
  | { readonly kind: "unknown" }
  | { readonly kind: "found"; readonly places: readonly Place[]; readonly ports: readonly NamedPort[] };

/** All names below this one are machines. */
const machinesHost = "machines";

/** The maximum number of addresses in one answer. */
const PLACES_MAX = 100;
const SHORT_ID_LENGTH = 8;

/** Member ids by the address of their machine. A member id is a name and random digits. */
type MemberNames = ReadonlyMap<string, string>;

/** Looks up `host`, in lower case and without the zone, in the cluster as the leader sees it now. */
export function lookUp(leader: Leader, directory: Directory, members: MemberNames, host: string): Found {
  if (host === machinesHost) return { kind: "found", places: [], ports: [] };

  if (host.endsWith(`.${machinesHost}`)) {
    const name = host.slice(0, -machinesHost.length - 1);
    const [machine, duplicate] = machinesNamed([...leader.view.state.machines.values()], members, name);

    // If two machines have the name, it resolves to neither.
    if (duplicate) return noPlace;
    return machine ? machinePlace(leader, machine) : { kind: "none" };
  }

  const units = directory.units(host);
  if (!units) return lookUpRole(leader, directory, host);

  return combineLocations(
    leader,
    units,
    units.map((unit) => locate(leader, unit)),
  );
}

/** `master.redis` and `redis-master`: the units of that name with the role. Names of units take precedence. */
function lookUpRole(leader: Leader, directory: Directory, host: string): Found {
  for (const { name, role } of rolesIn(host)) {
    const instances = (directory.units(name) ?? []).filter(
      (unit) => leader.view.catalog.get(unit)?.flotilla.primary,
    );
    if (instances.length > 0 && (role === "primary" || role === "standby")) {
      return combineLocations(
        leader,
        instances,
        instances.map((unit) => locateInstance(leader, unit, role)),
      );
    }

    const units = (directory.units(name) ?? []).filter((unit) =>
      leader.view.catalog.get(unit)?.flotilla.roles.some((one) => one.name === role),
    );
    if (units.length === 0) continue;

    return combineLocations(leader, units, locationsWithRole(leader, units, role));
  }

  return { kind: "none" };
}

/**
 * Where the units with the role are. If only one unit can have the role, the latest holder counts: the former one may not know
 * yet that it has lost the role.
 */
function locationsWithRole(leader: Leader, units: readonly string[], role: string): readonly Location[] {
  const asked = units.map((unit) => ({ unit, tenure: leader.roles.of(unit, role) }));
  const found = asked.flatMap(({ unit, tenure }) => {
    if (tenure === undefined) return [];
    return [{ sinceMs: tenure === "unknown" ? -1 : tenure.sinceMs, ...locateInRole(leader, unit, tenure) }];
  });

  if (!singularRoles.includes(role)) return found;

  const up = found.filter(({ places }) => places.length > 0);
  const [last] = up.sort((a, b) => b.sinceMs - a.sinceMs);
  return last ? [last] : found;
}

/** During an election the answer is unknown, so that a query waits for the new primary. */
function locateInstance(leader: Leader, unit: string, role: "primary" | "standby"): Location {
  const status = leader.replicaSets.statusOf(unit);
  const set = leader.view.state.replicaSets.get(status?.template ?? "");
  const isRecorded = role === "primary" && set?.phase === "active" && set.primary === unit;
  if (status?.role === role || (isRecorded && status?.role === "unknown")) return locate(leader, unit);

  return { places: [], isKnown: status?.noPrimary === undefined };
}

/** Roles that one instance has at a time. */
const singularRoles: readonly string[] = ["master", "primary", "leader", "active"];

const locateInRole = (leader: Leader, unit: string, tenure: Tenure | "unknown"): Location =>
  tenure === "unknown" ? { places: [], isKnown: false } : locate(leader, unit);

/** Each way to read a name as a unit and a role, the longest unit name first. */
function rolesIn(host: string): readonly { readonly name: string; readonly role: string }[] {
  const dot = host.indexOf(".");
  const below = dot < 0 ? [] : [{ role: host.slice(0, dot), name: host.slice(dot + 1) }];
  const parts = host.split("-");
  const hyphens = dot >= 0 ? [] : parts.slice(1).map((_, index) => parts.length - 1 - index);

  const behind = hyphens.map((at) => ({
    name: parts.slice(0, at).join("-"),
    role: parts.slice(at).join("-"),
  }));
  return [...below, ...behind];
}

function combineLocations(leader: Leader, units: readonly string[], found: readonly Location[]): Found {
  const serving = found.flatMap(({ places }) => places);
  const withdrawn = found.flatMap(({ withdrawn = [] }) => withdrawn);
  const places = (serving.length > 0 ? serving : withdrawn).slice(0, PLACES_MAX);
  if (places.length === 0 && found.some(({ isKnown }) => !isKnown)) return { kind: "unknown" };

  const ports = units.flatMap((unit) => leader.view.catalog.get(unit)?.flotilla.ports ?? []);

  // Instances of a template serve the same ports.
  const unique = new Map(ports.map((port) => [JSON.stringify(port), port]));
  return { kind: "found", places, ports: [...unique.values()] };
}

const noPlace: Found = { kind: "found", places: [], ports: [] };

/** A name of cluster.toml counts only if no machine is found in another way, so that older lookups keep their results. */
function machinesNamed(all: readonly MachineRecord[], members: MemberNames, name: string): MachineRecord[] {
  const found = all.filter((each) => namesOfMachine(each, members).includes(name));
  return found.length > 0 ? found : all.filter((each) => labelOf(givenName(each) ?? "-") === name);
}

/** A machine's id, the beginning of the id, its member's name, and `name=` in its metadata. */
function namesOfMachine({ id, address, metadata }: MachineRecord, members: MemberNames): string[] {
  const member = members.get(address);
  const given = [member?.slice(0, member.lastIndexOf(".")), metadata["name"]];
  return [id, id.slice(0, SHORT_ID_LENGTH), ...given.flatMap((name) => labelOf(name ?? "") || [])];
}

function machinePlace(leader: Leader, machine: MachineRecord): Found {
  const isThere = machine.status === "up" && leader.controllers.get(machine.id)?.phase === "ready";
  if (!isThere && isUnobserved(leader, machine)) return { kind: "unknown" };
  return { kind: "found", places: isThere ? placeOn(machine, []) : [], ports: [] };
}

interface Location {
  readonly places: readonly Place[];
  /** Healthy places that a rollout is about to restart. They count only if there is no other place. */
  readonly withdrawn?: readonly Place[];
  /** False until every machine that may run the unit has been observed. */
  readonly isKnown: boolean;
}

/** Where a unit runs and is healthy. */
function locate(leader: Leader, unit: string): Location {
  const { state, catalog } = leader.view;
  const assigned = state.machines.get(state.placements.get(unit)?.machine ?? "");
  const machines = catalog.globals.has(unit) ? [...state.machines.values()] : assigned ? [assigned] : [];
  const ports = catalog.get(unit)?.flotilla.ports ?? [];
  const now = { view: leader.view, machines: leader.controllers };
  const statusOn = ({ id }: MachineRecord) => servingStatusOn(now, unit, id, leader.healthChecks.direct);
  const isUnchecked = machines.some((machine) => statusOn(machine).code === "first-check");

  const isUp = (machine: MachineRecord) => {
    if (isUnobserved(leader, machine) || (machine.status === "lost" && isNeverFenced(state, unit))) {
      return unattendedServiceMs(state, catalog.get(unit), machine) > 0;
    }

    return statusOn(machine).state === "ready";
  };

  const placesOf = (isWithdrawn: boolean): Place[] =>
    machines
      .filter((machine) => isUp(machine) && leader.rollouts.isWithdrawn(unit, machine.id) === isWithdrawn)
      .flatMap((machine) => placeOn(machine, ports));

  return {
    places: placesOf(false),
    withdrawn: placesOf(true),
    isKnown: !isUnchecked && !machines.some((machine) => isUnobserved(leader, machine)),
  };
}

/**
 * Whether a machine may run units that the leader has not observed. This applies to machines that a new leader has not
 * reached yet, and to a suspect machine until it reconnects or is declared lost.
 */
const isUnobserved = ({ controllers }: Leader, machine: MachineRecord): boolean =>
  (isObeying(machine) || machine.status === "suspect") && controllers.get(machine.id)?.units === undefined;

const isMeantToServe = (
  { units, rests, moves, ailments: healthFailures }: ClusterState,
  unit: string,
): boolean =>
  units.get(unit)?.desired === "launched" &&
  !rests.has(unit) &&
  !moves.has(unit) &&
  !healthFailures.has(unit);

/** How long a unit is expected to serve at its placement without any contact with a leader. */
function unattendedServiceMs(state: ClusterState, parsed: Unit | undefined, machine: MachineRecord): number {
  const unit = parsed?.name ?? "";
  const placement = state.placements.get(unit);
  if (!placement || !isMeantToServe(state, unit)) return 0;

  // If it has been replaced meanwhile, it can acknowledge no write.
  const set = state.replicaSets.get(parsed?.flotilla.primary?.template ?? "");
  if (set?.primary === unit && !placement.exclusive) return Number.POSITIVE_INFINITY;

  // Clients of a replica are better off with the other replicas.
  if (!placement.exclusive && !isObeying(machine) && unit.includes("@")) return 0;

  const ownS = placement.exclusive ? undefined : parsed?.flotilla.failoverDelayS;
  const { until = 0, since = 0 } = state.maintenance ?? {};

  // With the short lease, a query rather waits for the failover.
  const leaseMs = Math.max(0, state.lease.ttlMs - defaultLease.ttlMs);
  return leaseMs + until - since + (ownS === undefined ? leaseDelayMs(state, placement) : ownS * 1000);
}

/** For this long without a leader, a query rather waits for the election. */
const ELECTION_MS = 2_000;

/** Where a unit that no fence stops was last meant to serve. */
function lastKnownMachines(state: ClusterState, { name, fleet }: Unit): MachineRecord[] {
  const placement = state.placements.get(name);
  if (!isMeantToServe(state, name) || (placement?.exclusive && !isNeverFenced(state, name))) return [];

  // Only the leader resolves conflicts.
  const isEverywhere = fleet.isGlobal && fleet.conflicts.length === 0;

  const isHost = (machine: MachineRecord): boolean =>
    isEverywhere ? admits(machine, fleet) : machine.id === placement?.machine;

  const hosts = [...state.machines.values()].filter(isHost);
  return fleet.isGlobal || name.includes("@") ? hosts.filter(isObeying) : hosts;
}

/**
 * The answer of a member that has had no leader for `silentMs`. Machines and non-exclusive units keep their last known addresses. An
 * exclusive unit does so only while it cannot have failed over, because of a long lease, its FailoverDelay= or a hold.
 */
export function lookUpAlone(
  state: ClusterState,
  directory: Directory,
  host: string,
  silentMs: number,
): Found {
  if (host.endsWith(`.${machinesHost}`) && silentMs >= ELECTION_MS) {
    const name = host.slice(0, -machinesHost.length - 1);
    const [machine, duplicate] = machinesNamed([...state.machines.values()], new Map(), name);
    if (machine && !duplicate) return { kind: "found", places: placeOn(machine, []), ports: [] };
  }

  const primaries = rolesIn(host)
    .flatMap(({ name, role }) => (role === "primary" ? (directory.units(name) ?? []) : []))
    .filter((unit) =>
      [...state.replicaSets.values()].some(({ phase, primary }) => phase === "active" && primary === unit),
    );

  const places = (directory.units(host) ?? primaries).flatMap((unit) => {
    const record = state.units.get(unit);
    const machine = state.machines.get(state.placements.get(unit)?.machine ?? "");
    if (!record) return [];

    const parsed = parseUnit(unit, record.text, unit, record.files);
    const { ports } = parsed.flotilla;
    if (machine && unattendedServiceMs(state, parsed, machine) > silentMs) return placeOn(machine, ports);

    return silentMs < ELECTION_MS
      ? []
      : lastKnownMachines(state, parsed).flatMap((one) => placeOn(one, ports));
  });

  const [first] = places;
  return first
    ? { kind: "found", places: places.slice(0, PLACES_MAX), ports: first.ports }
    : { kind: "unknown" };
}

/** A machine with a host name instead of an address cannot be in an answer. */
const placeOn = ({ id, address }: MachineRecord, ports: readonly NamedPort[]): Place[] =>
  isIP(address) === 0 ? [] : [{ address, machine: `${id}.${machinesHost}`, ports }];
