// Decisions read the cluster through a view: the replicated state, together with the parsed units (catalog.ts) and
// indexes such as the units on each machine. The leader updates the view after each log entry, so that no decision has
// to search all units.

import type { ClusterState, Definition, UnitRecord } from "../cluster/state.ts";
import type { Attachment } from "../unit/attachment.ts";
import type { Claim } from "../unit/claim.ts";
import type { Reservation } from "../unit/flotilla.ts";
import { parseUnitName } from "../unit/name.ts";
import { parseUnit, type Unit } from "../unit/unit.ts";
import { type Catalog, createCatalog } from "./catalog.ts";
import { anyFeature, firstAnswer } from "./hooks.ts";

/** The input of every decision: the replicated state, with indexes that keep each decision cheap. */
export interface View {
  readonly state: ClusterState;
  readonly catalog: Catalog;
  placedOn(machine: string): ReadonlySet<string>;
  /** The machine on which a unit is placed, including by a proposal that is not committed yet. */
  homeOf(unit: string): string | undefined;
  /** The claims of a placed unit. A destroyed unit has no definition any more, but keeps them until it has stopped. */
  lastClaims(unit: string): readonly Claim[];
  /** By unit and TCP port, the IP addresses on which this leader last saw it listen. */
  readonly listening: Map<string, ReadonlyMap<number, readonly string[]>>;
  /** By unit, the machines on which this leader last found something that its start needs to be missing. */
  readonly obstructed: Map<string, ReadonlySet<string>>;
  /** The memory that this leader last measured, in bytes: by service, and by machine for everything but its services. */
  readonly memory: { readonly units: Map<string, number>; readonly systems: Map<string, number> };
  readonly tally: Tally;
  /** Whether a machine that is not up may still respond to a member. Only the leader's own view has it, and no draft. */
  mayRespond?: (machine: string) => boolean;
  /** The failover target of each unit of a suspect machine. */
  readonly failoverTargets: Map<string, string>;
  /** The target of each unit whose planned move is being prepared. */
  readonly preparing: Map<string, string>;
  /** The machine to which a planned move has brought each unit, until the unit is verified there. */
  readonly arriving: Map<string, string>;
  /** Counts a unit as placed while its proposal is pending. Call it with undefined when that ends. */
  expect(unit: string, machine: string | undefined): void;
  /** Updates the indexes for these units. */
  update(units: Iterable<string>): void;
}

const none: readonly Attachment[] = [];

/** `parse` is called once for each new unit text. If `catalog` is given, it must be up to date. */
export function createView(
  state: ClusterState,
  parse: (name: string, text: string, source?: string, files?: readonly Attachment[]) => Unit,
  catalog: Catalog = createCatalog(),
): View {
  const byMachine = new Map<string, Set<string>>();
  const machineOf = new Map<string, string>();
  const failoverTargets = new Map<string, string>();
  const tally = createTally();
  const expected = new Map<string, string>();
  const claims = new Map<string, readonly Claim[]>();
  const listening: View["listening"] = new Map();
  const obstructed: View["obstructed"] = new Map();
  const memory: View["memory"] = { units: new Map(), systems: new Map() };
  const lastClaims = (unit: string) => claims.get(unit) ?? [];

  const locate = (name: string): void => {
    const machine = state.placements.get(name)?.machine ?? expected.get(name);
    tally.set(name, machine, catalog.get(name)?.flotilla.needs);

    if (machine === undefined) claims.delete(name);
    else claims.set(name, catalog.get(name)?.claims ?? lastClaims(name));

    if (machine === undefined && !state.units.has(name)) listening.delete(name);
    if (!state.units.has(name)) {
      obstructed.delete(name);
      memory.units.delete(name);
    }

    const before = machineOf.get(name);
    if (before === machine) return;

    if (before !== undefined) byMachine.get(before)?.delete(name);
    machineOf.delete(name);
    if (machine === undefined) return;

    machineOf.set(name, machine);
    byMachine.set(machine, (byMachine.get(machine) ?? new Set()).add(name));
  };

  const isOther = ({ text, files = none }: UnitRecord, unit: Unit | undefined) =>
    unit?.text !== text || (unit.attachments !== files && unit.attachments.length + files.length > 0);

  const update = (names: Iterable<string>): void => {
    for (const name of names) {
      const record = state.units.get(name);
      if (!record) catalog.delete(name);
      else if (isOther(record, catalog.get(name))) catalog.set(parse(name, record.text, name, record.files));

      const placement = state.placements.get(name);
      locate(name);

      // Not before the placement is committed, or the failover target would remove the files again.
      if (placement && state.machines.get(placement.machine)?.status === "up") failoverTargets.delete(name);
    }
  };

  update(new Set([...state.units.keys(), ...state.placements.keys()]));
  const placedOn = (machine: string) => byMachine.get(machine) ?? new Set<string>();
  const homeOf = (unit: string) => machineOf.get(unit);

  const expect: View["expect"] = (unit, machine) => {
    if (machine === undefined) expected.delete(unit);
    else expected.set(unit, machine);

    locate(unit);
  };

  const [preparing, arriving] = [new Map<string, string>(), new Map<string, string>()];
  return {
    state,
    catalog,
    failoverTargets,
    preparing,
    arriving,
    placedOn,
    homeOf,
    lastClaims,
    listening,
    obstructed,
    memory,
    tally,
    expect,
    update,
  };
}

/** Sums for each machine, so that a decision does not have to look at every unit. */
export interface Tally {
  /** How many instances of a template are placed on a machine. */
  instances(template: string, machine: string): number;
  /** What the units that are placed on a machine reserve there. */
  reserved(machine: string): Reservation;
}

interface Share {
  readonly machine: string;
  readonly template: string | undefined;
  readonly needs: Reservation;
}

export const nothing: Reservation = { memoryBytes: 0, cpuMilli: 0 };

/** `set` records that a unit is now on the given machine, or on none. */
export function createTally() {
  const shares = new Map<string, Share>();
  const instances = new Map<string, Map<string, number>>();
  const reserved = new Map<string, Reservation>();

  const count = ({ machine, template, needs }: Share, sign: 1 | -1): void => {
    const sum = reserved.get(machine) ?? nothing;
    reserved.set(machine, {
      memoryBytes: sum.memoryBytes + sign * needs.memoryBytes,
      cpuMilli: sum.cpuMilli + sign * needs.cpuMilli,
    });

    if (template === undefined) return;
    const here = instances.get(machine) ?? new Map<string, number>();
    instances.set(machine, here.set(template, (here.get(template) ?? 0) + sign));
  };

  return {
    instances: (template: string, machine: string) => instances.get(machine)?.get(template) ?? 0,
    reserved: (machine: string) => reserved.get(machine) ?? nothing,
    /** If `needs` is undefined, as for a destroyed unit that is still placed, the reservation is unchanged. */
    set: (unit: string, machine: string | undefined, needs: Reservation | undefined): void => {
      const before = shares.get(unit);
      if (before) count(before, -1);
      shares.delete(unit);
      if (machine === undefined) return;

      const template = parseUnitName(unit).template;
      const share = { machine, template, needs: needs ?? before?.needs ?? nothing };
      shares.set(unit, share);
      count(share, 1);
    },
  };
}

const parsed = new WeakMap<Definition, Unit>();

/** Parses a stored definition, with a cache. `name` is any unit that has this definition. */
export function parseDefinition(name: string, definition: Definition): Unit {
  const unit = parsed.get(definition) ?? parseUnit(name, definition.text, name, definition.files);
  parsed.set(definition, unit);
  return unit;
}

/** The record of a unit that applies on this machine. */
export const recordOn = (state: ClusterState, unit: string, machine: string): UnitRecord | undefined =>
  firstAnswer((hooks) => hooks.recordOn?.(state, unit, machine)) ?? state.units.get(unit);

/** Whether a unit has a new definition that may still be reverted. */
export function isUnverified({ state }: View, name: string): boolean {
  const record = state.units.get(name);
  return record !== undefined && anyFeature((hooks) => hooks.isUnverified?.(record));
}

/** The definition of a unit on a machine. During its rollout, a global unit has two. */
export function definitionOn({ state, catalog }: View, name: string, machine: string): Unit | undefined {
  const record = recordOn(state, name, machine);
  return record && record !== state.units.get(name) ? parseDefinition(name, record) : catalog.get(name);
}
