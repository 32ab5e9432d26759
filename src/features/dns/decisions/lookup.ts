import { isIP } from "node:net";
import { leaseDelayMs } from "../../../core/cluster/leases.ts";
import { givenName } from "../../../core/cluster/machine-names.ts";
import { isObeying } from "../../../core/cluster/machines.ts";
import type { ClusterState, MachineRecord } from "../../../core/cluster/state.ts";
import { servingStatusOn } from "../../../core/leader/decisions/status.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { parseUnit, type Unit } from "../../../core/unit/unit.ts";
import type { NamedPort } from "../../../core/unit/values.ts";
import type { Tenure } from "../../health/controller.ts";
import type { Directory } from "./directory.ts";
import { labelOf } from "./directory.ts";

/** A machine where a unit serves now. */
export interface Place {
  readonly address: string;
  /** The machine's own name, below the zone. */
  readonly machine: string;
  readonly ports: readonly NamedPort[];
}

/**
 * What a name below the zone resolves to. `none`: nothing has this name · `unknown`: the leader does not know yet where it is ·
 * `found`: where it is, if anywhere; `ports` includes those of units that do not run.
 */
export type Found =
  | { readonly kind: "none" }
  | { readonly kind: "unknown" }
  | { readonly kind: "found"; readonly places: readonly Place[]; readonly ports: readonly NamedPort[] };

/** All names below this one are machines. */
const machinesHost = "machines";
/** The most places in one answer. */
const PLACES_MAX = 100;
const SHORT_ID_LENGTH = 8;

/** Member ids by the address of their machine. A member id is a name and random digits. */
export type MemberNames = ReadonlyMap<string, string>;

/** Looks up `host`, in lower case and without the zone, in the cluster as the leader sees it now. */
export function lookUp(leader: Leader, directory: Directory, members: MemberNames, host: string): Found {
  if (host === machinesHost) return { kind: "found", places: [], ports: [] };
  if (host.endsWith(`.${machinesHost}`)) {
    const name = host.slice(0, -machinesHost.length - 1);
    const [machine, twin] = machinesNamed([...leader.view.state.machines.values()], members, name);
    // If two machines have the name, it resolves to neither.
    if (twin) return noPlace;
    return machine ? machinePlace(leader, machine) : { kind: "none" };
  }
  const units = directory.units(host);
  if (!units) return lookUpRole(leader, directory, host);
  return gather(
    leader,
    units,
    units.map((unit) => whereIs(leader, unit)),
  );
}

/** `master.redis` and `redis-master`: the units of that name with the role. Names of units take precedence. */
function lookUpRole(leader: Leader, directory: Directory, host: string): Found {
  for (const { name, role } of rolesIn(host)) {
    const instances = (directory.units(name) ?? []).filter(
      (unit) => leader.view.catalog.get(unit)?.flotilla.primary,
    );
    if (instances.length > 0 && (role === "primary" || role === "standby"))
      return gather(
        leader,
        instances,
        instances.map((unit) => whereIsInstance(leader, unit, role)),
      );
    const units = (directory.units(name) ?? []).filter((unit) =>
      leader.view.catalog.get(unit)?.flotilla.roles.some((one) => one.name === role),
    );
    if (units.length === 0) continue;
    return gather(leader, units, holders(leader, units, role));
  }
  return { kind: "none" };
}

/**
 * Where the units with the role are. If only one unit can have the role, the latest holder counts: the former one may not know
 * yet that it has lost the role.
 */
function holders(leader: Leader, units: readonly string[], role: string): readonly Whereabouts[] {
  const asked = units.map((unit) => ({ unit, tenure: leader.roles.of(unit, role) }));
  const found = asked.flatMap(({ unit, tenure }) => {
    if (tenure === undefined) return [];
    return [{ sinceMs: tenure === "unknown" ? -1 : tenure.sinceMs, ...whereIsIn(leader, unit, tenure) }];
  });
  if (!singular.includes(role)) return found;
  const up = found.filter(({ places }) => places.length > 0);
  const [last] = up.sort((a, b) => b.sinceMs - a.sinceMs);
  return last ? [last] : found;
}

/** During an election the answer is unknown, so that a query waits for the new primary. */
function whereIsInstance(leader: Leader, unit: string, role: "primary" | "standby"): Whereabouts {
  const standing = leader.replicaSets.standing(unit);
  const set = leader.view.state.replicaSets.get(standing?.template ?? "");
  const isRecorded = role === "primary" && set?.phase === "active" && set.primary === unit;
  if (standing?.role === role || (isRecorded && standing?.role === "unknown")) return whereIs(leader, unit);
  return { places: [], isKnown: standing?.noPrimary === undefined };
}

/** Roles that one instance has at a time. */
const singular: readonly string[] = ["master", "primary", "leader", "active"];

const whereIsIn = (leader: Leader, unit: string, tenure: Tenure | "unknown"): Whereabouts =>
  tenure === "unknown" ? { places: [], isKnown: false } : whereIs(leader, unit);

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

function gather(leader: Leader, units: readonly string[], found: readonly Whereabouts[]): Found {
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
  if (!isThere && isExpected(leader, machine)) return { kind: "unknown" };
  return { kind: "found", places: isThere ? placeOn(machine, []) : [], ports: [] };
}

interface Whereabouts {
  readonly places: readonly Place[];
  /** Healthy places that a rollout is about to restart. They count only if there is no other place. */
  readonly withdrawn?: readonly Place[];
  /** False while a machine that should know has not been asked. */
  readonly isKnown: boolean;
}

/** Where a unit runs and is healthy. */
function whereIs(leader: Leader, unit: string): Whereabouts {
  const { state, catalog } = leader.view;
  const home = state.machines.get(state.placements.get(unit)?.machine ?? "");
  const machines = catalog.globals.has(unit) ? [...state.machines.values()] : home ? [home] : [];
  const ports = catalog.get(unit)?.flotilla.ports ?? [];
  const now = { view: leader.view, machines: leader.controllers };
  const statusOn = ({ id }: MachineRecord) => servingStatusOn(now, unit, id, leader.healthChecks.direct);
  const isUnchecked = machines.some((machine) => statusOn(machine).code === "first-check");
  const isUp = (machine: MachineRecord) => {
    if (isExpected(leader, machine)) return servesUnseenMs(state, catalog.get(unit), machine) > 0;
    return statusOn(machine).state === "ready";
  };
  const placesOf = (isWithdrawn: boolean): Place[] =>
    machines
      .filter((machine) => isUp(machine) && leader.rollouts.isWithdrawn(unit, machine.id) === isWithdrawn)
      .flatMap((machine) => placeOn(machine, ports));
  return {
    places: placesOf(false),
    withdrawn: placesOf(true),
    isKnown: !isUnchecked && !machines.some((machine) => isExpected(leader, machine)),
  };
}

/**
 * Whether a machine may run units that the leader has not seen yet. A new leader has not reached every machine. Units on a
 * suspect machine may still run: where they are is known once that machine is back or lost.
 */
const isExpected = ({ controllers }: Leader, machine: MachineRecord): boolean =>
  (isObeying(machine) || machine.status === "suspect") && controllers.get(machine.id)?.units === undefined;

/** How long a unit is expected to serve at its placement without any contact with a leader. */
function servesUnseenMs(state: ClusterState, parsed: Unit | undefined, machine: MachineRecord): number {
  const unit = parsed?.name ?? "";
  const placement = state.placements.get(unit);
  const isServing = state.units.get(unit)?.desired === "launched" && !state.rests.has(unit);
  if (!placement || !isServing || state.moves.has(unit) || state.ailments.has(unit)) return 0;
  // If it has been replaced meanwhile, it can acknowledge no write.
  const set = state.replicaSets.get(parsed?.flotilla.primary?.template ?? "");
  if (set?.primary === unit && !placement.exclusive) return Number.POSITIVE_INFINITY;
  // Clients of a replica are better off with the other replicas.
  if (!placement.exclusive && !isObeying(machine) && unit.includes("@")) return 0;
  const ownS = placement.exclusive ? undefined : parsed?.flotilla.failoverDelayS;
  const { until = 0, since = 0 } = state.maintenance ?? {};
  return until - since + (ownS === undefined ? leaseDelayMs(state, placement) : ownS * 1000);
}

/**
 * The answer of a member that has had no leader for `silentMs`. It knows only the units that cannot have failed over in that time,
 * because of their FailoverDelay= or a maintenance.
 */
export function lookUpAlone(
  state: ClusterState,
  directory: Directory,
  host: string,
  silentMs: number,
): Found {
  const primaries = rolesIn(host)
    .flatMap(({ name, role }) => (role === "primary" ? (directory.units(name) ?? []) : []))
    .filter((unit) =>
      [...state.replicaSets.values()].some(({ phase, primary }) => phase === "active" && primary === unit),
    );
  const places = (directory.units(host) ?? primaries).flatMap((unit) => {
    const record = state.units.get(unit);
    const machine = state.machines.get(state.placements.get(unit)?.machine ?? "");
    if (!record || !machine) return [];
    const parsed = parseUnit(unit, record.text, unit, record.files);
    return servesUnseenMs(state, parsed, machine) > silentMs ? placeOn(machine, parsed.flotilla.ports) : [];
  });
  const [first] = places;
  return first
    ? { kind: "found", places: places.slice(0, PLACES_MAX), ports: first.ports }
    : { kind: "unknown" };
}

/** A machine with a host name instead of an address cannot be in an answer. */
const placeOn = ({ id, address }: MachineRecord, ports: readonly NamedPort[]): Place[] =>
  isIP(address) === 0 ? [] : [{ address, machine: `${id}.${machinesHost}`, ports }];
