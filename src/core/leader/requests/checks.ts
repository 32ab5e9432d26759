// The reasons for which the leader refuses a unit's definition before anything changes: a reserved name, a cycle, too
// little room, a port that is taken, or a file that systemd would not load. Some checks ask the machines, so that a
// running unit is not stopped for a definition that cannot start. submit.ts and requests.ts call them.

import { describeError, FlotillaError } from "../../../util/error.ts";
import { withCleanup } from "../../../util/time-limit.ts";
import { callByAddress } from "../../cluster/machine-names.ts";
import type { Desired, Enrolment, MachineRecord } from "../../cluster/state.ts";
import { hooksOf } from "../../feature.ts";
import { introducedIn } from "../../format.ts";
import { filesToVerify, overridingPath } from "../../machine/systemd/verify.ts";
import { ADOPTION_HINT } from "../../reconcile/own-files.ts";
import { isRunning } from "../../reconcile/plan.ts";
import { type Growth, refuseGrowth } from "../../schedule/capacity.ts";
import { createCatalog } from "../../schedule/catalog.ts";
import { collisionsOf, type MachineCollision } from "../../schedule/collisions.ts";
import { refusals } from "../../schedule/constraint.ts";
import { admits } from "../../schedule/fleet-rules.ts";
import type { View } from "../../schedule/view.ts";
import { isWanted, storedUnits } from "../../schedule/wanted.ts";
import { wholeText } from "../../unit/attachment.ts";
import { hasLine } from "../../unit/file.ts";
import { refuseUnplaceable } from "../../unit/name.ts";
import { isPackaged } from "../../unit/packaged.ts";
import type { Unit } from "../../unit/unit.ts";
import { untilObserved } from "../first-observation.ts";
import type { Leader } from "../leader.ts";
import { changesInPlace, type GivenUnit, isChange, readGiven } from "./given-unit.ts";
import type { UnitWarning } from "./hooks.ts";
import { refuseForeignStops } from "./own-files.ts";
import { mapInTurns, TURN_UNITS, timedCheck } from "./turns.ts";

/** Refuses a unit that the cluster cannot take, at all or in this desired state. */
export function checkUnit(unit: Unit, desired: Desired | undefined, format: number): void {
  const hasDirectory = unit.attachments.some(({ name }) => name.includes("/"));
  const needed = Math.max(unit.flotilla.format, hasDirectory ? introducedIn["file-paths"] : 0);
  if (needed > format) {
    throw new FlotillaError(
      "format-too-low",
      `the unit's [X-Flotilla] options require storage format ${needed}, but the cluster uses format ${format}`,
      {
        at: unit.name,
        hint: "upgrade every member; flotillactl member list shows the formats that each member supports",
      },
    );
  }

  refuseUnplaceable(unit.name);
  if (unit.isTemplate && desired !== undefined && desired !== "inactive") {
    throw new FlotillaError(
      "template-not-startable",
      `${unit.name} is a template: only its instances can be ${desired}`,
      {
        at: unit.name,
        hint: `start an instance, such as ${unit.name.replace("@.", "@1.")}`,
      },
    );
  }

  // Such names and slices belong to the fence: it kills all in its slice, and its own units have these names (lease.md, rule 13).
  if (
    /^flotilla[-.@]/.test(unit.name) ||
    hasLine(wholeText(unit.text, unit.attachments), /^Slice\s*=\s*flotilla([-.].*)?\.slice$/)
  ) {
    throw new FlotillaError("unit-name-reserved", `${unit.name} uses a reserved unit or slice name`, {
      at: unit.name,
      hint: "names that begin with flotilla- are reserved for fencing; choose another name",
    });
  }

  if (/^(-|system|user|machine)\.slice$/.test(unit.name)) {
    throw new FlotillaError(
      "unit-name-reserved",
      `${unit.name} is reserved for the machine's own processes`,
      {
        at: unit.name,
        hint: "choose another slice name, such as work.slice",
      },
    );
  }

  if (belongsToMachine.test(unit.name)) {
    throw new FlotillaError("unit-name-reserved", `${unit.name} is a system unit of the machine`, {
      at: unit.name,
      hint: "the unit would override the machine's own unit; choose another name",
    });
  }

  for (const hooks of hooksOf("requests")) hooks.checkUnit?.(unit);
}

/** Units that a machine needs to run, to be reached, and to serve the cluster. */
const belongsToMachine =
  /^(systemd-.*|flotillad|sshd?|dbus(-broker)?|NetworkManager|networking|polkit|user@.*|(serial-|container-|console-)?getty@.*)(@.*)?\.\w+$/;

/**
 * Refuses units that would tie together units on different machines (lease.md, rule 14), or that depend on each other in a
 * cycle. fleet accepted cycles, and never placed them.
 */
export function checkGroups(view: View, units: readonly Unit[]): void {
  const { catalog } = view;
  asIf(view, units, () => {
    const names = units.map(({ name }) => name);
    refuseCycle("MachineOf=", names, (name) => catalog.get(name)?.fleet.machineOf ?? []);
    refuseCycle("After=", names, (name) => catalog.get(name)?.flotilla.after ?? []);

    const checked = new Set<readonly string[]>();
    for (const unit of units) {
      const group = catalog.group(unit.name);
      if (!checked.has(group)) refuseSplit(view, unit.name);
      checked.add(group);
    }
  });
}

/** Returns the result of `read` as if the cluster had these units. */
export function asIf<T>({ catalog }: View, units: readonly Unit[], read: () => T): T {
  const before = units.map((unit) => ({ name: unit.name, unit: catalog.get(unit.name) }));

  const assume = (): T => {
    for (const unit of units) catalog.set(unit);
    return read();
  };

  return withCleanup(assume, () => {
    for (const { name, unit } of before) {
      if (unit) catalog.set(unit);
      else catalog.delete(name);
    }
  });
}

/** Like `mapInTurns`, with a view in which the cluster has these units. @throws FlotillaError `check-too-slow` */
export async function mapAsIf<Item, Result>(
  leader: Leader,
  units: readonly Unit[],
  items: readonly Item[],
  check: (item: Item, view: View) => Result,
): Promise<Result[]> {
  const { view } = leader;
  if (units.length <= TURN_UNITS) {
    return timedCheck(leader, items, () => asIf(view, units, () => items.map((item) => check(item, view))));
  }

  // The leader's own catalog must be right between the turns.
  const draft = { ...view, catalog: createCatalog() };
  await mapInTurns(leader, [...storedUnits(view), ...units], draft.catalog.set);
  return mapInTurns(leader, items, (item) => check(item, draft));
}

function refuseSplit({ catalog, homeOf }: View, name: string): void {
  // Placements that were proposed before this are applied before it, so they count.
  const placed = catalog.group(name).flatMap((unit) => {
    const machine = homeOf(unit);
    return machine === undefined ? [] : [{ unit, machine }];
  });
  if (new Set(placed.map(({ machine }) => machine)).size <= 1) return;

  const where = placed.map(({ unit, machine }) => `${unit} on machine ${machine}`).join(", ");
  throw new FlotillaError(
    "group-split",
    `${name} would group units that run on different machines: ${where}`,
    {
      at: name,
      hint: "first move them to the same machine with flotillactl move UNIT MACHINE",
    },
  );
}

const cycles = {
  "MachineOf=": [
    "machine-of-circle",
    "remove MachineOf= from one unit of the cycle; the units still run on the same machine",
  ],
  "After=": [
    "after-circle",
    "remove After= from one unit of the cycle; otherwise the units wait for each other",
  ],
} as const;

/** Refuses the first of `names` that lies on a cycle. */
function refuseCycle(
  option: keyof typeof cycles,
  names: readonly string[],
  peersOf: (unit: string) => readonly string[],
): void {
  const [code, hint] = cycles[option];
  const candidates = leadingToCycles(names, peersOf);

  for (const name of names.filter((one) => candidates.has(one))) {
    const paths = new Map([[name, name]]);
    for (const [last, path] of paths) {
      for (const peer of peersOf(last)) {
        if (peer === name) {
          throw new FlotillaError(code, `${option} forms a cycle: ${path} -> ${name}`, { at: name, hint });
        }

        if (!paths.has(peer)) paths.set(peer, `${path} -> ${peer}`);
      }
    }
  }
}

/** The units from which a cycle can be reached. It takes linear time, whereas a search from each unit of a chain would not. */
function leadingToCycles(
  names: readonly string[],
  peersOf: (unit: string) => readonly string[],
): Set<string> {
  const units = new Set(names);
  const namers = new Map<string, string[]>(names.map((name) => [name, []]));
  for (const unit of units) {
    for (const peer of peersOf(unit)) {
      if (!units.has(peer)) namers.set(peer, []);
      units.add(peer);
      namers.get(peer)?.push(unit);
    }
  }

  // Removes the units without peers, then those that name only removed units, and so on.
  const peersLeft = new Map([...units].map((unit) => [unit, peersOf(unit).length]));
  const removed = [...units].filter((unit) => peersLeft.get(unit) === 0);
  for (const unit of removed) {
    units.delete(unit);
    for (const namer of namers.get(unit) ?? []) {
      const left = (peersLeft.get(namer) ?? 0) - 1;
      peersLeft.set(namer, left);
      if (left === 0) removed.push(namer);
    }
  }

  return units;
}

/**
 * Refuses new definitions that reserve more than their unit's machine has left. The user did not ask for a move, and accepting
 * them would break the reservations of other units.
 */
export function refuseOutgrown(view: View, units: readonly Unit[]): void {
  const growths = units.flatMap((unit): (Growth & { machine: MachineRecord })[] => {
    const machine = view.state.machines.get(view.state.placements.get(unit.name)?.machine ?? "");
    const before = view.catalog.get(unit.name)?.flotilla.needs;
    return machine && before ? [{ name: unit.name, machine, before, after: unit.flotilla.needs }] : [];
  });

  for (const machine of new Set(growths.map((growth) => growth.machine))) {
    const here = growths.filter((growth) => growth.machine === machine);
    const lines: string[] = [];
    refuseGrowth(view, here, machine, (option, message) =>
      lines.push(`${callByAddress(machine)}, its current machine: ${option}: ${message}`),
    );

    if (lines.length > 0) throw noRoom(view, units, here[0]?.name ?? "", machine, lines);
  }
}

/** The error also describes the other machines, because the remedy is to move the unit first. */
function noRoom(
  view: View,
  units: readonly Unit[],
  name: string,
  home: MachineRecord,
  lines: readonly string[],
): FlotillaError {
  const group = view.catalog.group(name).filter((unit) => isWanted(view, unit));
  const others = [...view.state.machines.values()].filter(({ id }) => id !== home.id);
  const against = asIf(view, units, () =>
    others.map((machine) => ({ machine, found: refusals(view, group, machine) })),
  );

  const free = against.find(({ found }) => found.length === 0)?.machine.address;
  const reasons = against.flatMap(({ machine: { address }, found }) =>
    found.length === 0
      ? [`${address}: has enough capacity`]
      : found.map(({ constraint, message }) => `${address}: ${constraint}: ${message}`),
  );

  return new FlotillaError(
    "no-room",
    `the new definition of ${name} does not fit on its current machine; nothing was changed\n  ${[...lines, ...reasons].join("\n  ")}`,
    {
      at: name,
      hint:
        free === undefined
          ? "stop or move other units first, or reserve fewer resources"
          : `move the unit first: flotillactl move ${name} ${free}`,
    },
  );
}

// The scheduler keeps placed units with the same claim apart. It does not place global units or new definitions of placed units,
// so these requests are refused if they would certainly cause a collision.

/** Checks units that get these definitions and, if given, this desired state. @throws FlotillaError `port-taken`, `claim-taken` */
export function refuseTakenClaims(view: View, units: readonly Unit[], desired: Desired | undefined): void {
  const names = units.filter(({ claims }) => claims.length > 0).map(({ name }) => name);
  if (names.length === 0 || desired === "inactive") return;

  const before = new Map(names.map((name) => [name, collisionsOf(view, name)]));
  const assumed = { desired: new Map(desired ? units.map(({ name }) => [name, desired]) : []) };
  const changed = units.filter((unit) => unit !== view.catalog.get(unit.name));

  asIf(view, changed, () => {
    for (const [name, known] of before) refuseNew(view, name, known, collisionsOf(view, name, assumed));
  });
}

/** Checks the global units that a machine gets with this metadata. @throws FlotillaError `port-taken`, `claim-taken` */
export function refuseTakenClaimsOn(view: View, machine: Enrolment): void {
  for (const name of view.catalog.globals) {
    refuseNew(view, name, collisionsOf(view, name), collisionsOf(view, name, { machines: [machine] }));
  }
}

/** The collisions that are not refused, once for each rival. */
export function warningsOfClaims(view: View, name: string): UnitWarning[] {
  const tolerated = collisionsOf(view, name).filter(({ isReserved }) => !isReserved);
  return [...new Map(tolerated.map((one) => [one.unit, one])).values()].map(({ unit, claim, machine }) => ({
    line: 1,
    message: `${name} shares ${claim} with ${unit} on ${callByAddress(machine)}, so only one of them can run at a time`,
  }));
}

/** A collision that exists already must not block a release or a new machine. It is reported as a problem. */
function refuseNew(
  { catalog }: View,
  name: string,
  before: readonly MachineCollision[],
  after: readonly MachineCollision[],
): void {
  const found = after.find(
    ({ unit, claim, isCertain }) =>
      isCertain && !before.some((old) => old.isCertain && old.unit === unit && old.claim === claim),
  );
  if (!found) return;

  const { unit, claim, port, machine, isReserved } = found;
  const apart = [name, unit].some((one) => catalog.globals.has(one))
    ? "give the units different machines with MachineMetadata="
    : `first run flotillactl move ${name}`;

  throw new FlotillaError(
    port ? "port-taken" : "claim-taken",
    `${name} needs ${claim}, which ${unit} uses on ${callByAddress(machine)}; nothing was changed`,
    {
      at: name,
      hint: `choose another ${port ? "port" : "one"}, ${isReserved ? "unload" : "stop"} ${unit}, or ${apart}`,
    },
  );
}

/**
 * Refuses new definitions of running units that the systemd of their machine would not load. A machine that cannot verify
 * them does not block the change: a definition that fails to start is still rolled back.
 * @throws FlotillaError `unit-file-invalid`
 */
export async function refuseUnloadable(leader: Leader, given: readonly GivenUnit[]): Promise<void> {
  const { view, controllers, log } = leader;
  await untilObserved(leader);

  const changes = await mapInTurns(leader, given, (file) => {
    const { name } = file;
    const machines = view.catalog.globals.has(name) ? [...controllers.keys()] : [view.homeOf(name) ?? ""];
    const machine = machines.find((id) => isRunning({ active: controllers.get(id)?.units?.of(name).active }));
    if (machine === undefined) return [];

    const unit = readGiven(view, file);
    return isChange(view, unit)
      ? [{ machine, name, files: filesToVerify(name, unit.text, unit.attachments) }]
      : [];
  });

  const verify = async (machine: string): Promise<void> => {
    const units = changes.flat().filter((change) => change.machine === machine);
    const files = units.flatMap((unit) => unit.files);
    const warnings = await controllers
      .get(machine)
      ?.link?.verifyUnits(files)
      .catch((error) => {
        log("warning", `new unit definitions were not verified: ${describeError(error)}`, { machine });
        return [];
      });

    const unit = units.find(({ name }) => warnings?.some((one) => one.isFatal && one.name === name))?.name;
    if (!warnings || unit === undefined) return;

    const lines = warnings
      .filter(({ name }) => name === unit || name.startsWith(`${unit}.d/`))
      .map(({ name, line, message, isFatal }) => `\n  ${isFatal ? "" : `${name}:${line}: `}${message}`);

    const address = view.state.machines.get(machine)?.address ?? machine;
    throw new FlotillaError(
      "unit-file-invalid",
      `systemd on ${address} rejects the new definition; nothing was changed${lines.join("")}`,
      {
        at: unit,
        hint: "correct the file; systemd-analyze verify checks it locally",
      },
    );
  };

  await Promise.all([...new Set(changes.flat().map(({ machine }) => machine))].map(verify));
}

/** Refuses to stop running units that could not start again: those that `given` changes, and the `restarted` ones. */
export async function refuseUnstartable(
  leader: Leader,
  given: readonly GivenUnit[],
  restarted: readonly string[] = [],
): Promise<void> {
  const { view } = leader;
  const known = given.filter(({ name }) => view.state.units.has(name));
  const definitions = await mapInTurns(leader, known, (file) => {
    const unit = readGiven(view, file);
    return isChange(view, unit) && !changesInPlace(view, unit) ? [unit] : [];
  });

  const changed = definitions.flat();
  const names = [...restarted, ...changed.map(({ name }) => name)];
  if (names.length === 0) return;

  await untilObserved(
    leader,
    names.flatMap((name) => view.homeOf(name) ?? []),
  );

  await refuseForeignStops(leader, names);

  for (const { checkRestart } of hooksOf("requests")) {
    if (checkRestart) await checkRestart(leader, names, changed);
  }
}

/**
 * Refuses new units whose names are in use by packages on a machine that could run them. The cluster would mistake the package's
 * process for the unit's, and stop it on `destroy`. Likewise refuses those that a machine's own file would override.
 * @throws FlotillaError `unit-name-reserved`
 */
export async function checkNewNames(
  { view, controllers, log }: Leader,
  units: readonly Unit[],
): Promise<void> {
  const added = units.filter(({ name, isTemplate }) => !isTemplate && !view.state.units.has(name));

  const findOn = async (machine: MachineRecord): Promise<string[]> => {
    const names = added.filter(({ fleet }) => admits(machine, fleet)).map(({ name }) => name);
    const link = controllers.get(machine.id)?.link;
    if (!link || names.length === 0) return [];

    return link.findPackagedUnits(names).catch((error) => {
      log("warning", `new unit names were not checked: ${describeError(error)}`, { machine: machine.id });
      return [];
    });
  };

  if (added.length === 0) return;

  const machines = [...view.state.machines.values()];
  const found = await Promise.all(machines.map(findOn));

  const hostsOf = (finding: string): string[] =>
    machines.filter((_, index) => found[index]?.includes(finding)).map(callByAddress);

  for (const unit of added) {
    const { name } = unit;
    const path = overridingPath(name);
    const [running, overridden] = [hostsOf(name).join(", "), hostsOf(path).join(", ")];

    if (running !== "" && !isPackaged(unit)) {
      throw new FlotillaError("unit-name-reserved", `a package provides ${name}, and it runs on ${running}`, {
        at: name,
        hint: `choose another name, or run systemctl disable --now ${name} there; ${ADOPTION_HINT}`,
      });
    }

    if (overridden !== "") {
      throw new FlotillaError("unit-name-reserved", `${path} on ${overridden} would override this unit`, {
        at: name,
        hint: `choose another name, or remove that file and run systemctl daemon-reload there; ${ADOPTION_HINT}`,
      });
    }
  }
}
