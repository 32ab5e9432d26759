// The replicated state says where units are placed, but a machine needs more detail. `wantedOn` answers for one unit
// and one machine: whether the unit belongs there, with which files, and whether it should run. plan.ts compares that
// with what the machine has, and derives the steps.

import { runsOnSince } from "../cluster/placement-history.ts";
import type { MachineRecord, UnitRecord } from "../cluster/state.ts";
import { hooksOf } from "../feature.ts";
import { dropIn, type Manifest, requiringGate } from "../lease/drop-in.ts";
import type { MachineFile } from "../lease/machine-files.ts";
import { loginEnvironment, outsideNote } from "../lease/outsiders.ts";
import { type DelayClass, filesDirectory, leaseSlice, namesOf, unitDirectory } from "../lease/paths.ts";
import { closureOf } from "../schedule/catalog.ts";
import { reasonToLeave } from "../schedule/eviction.ts";
import { delayClassOf, isPlacedAs, takesLease } from "../schedule/exclusive.ts";
import { isGlobalLoadedOn, replacerOf } from "../schedule/fleet-rules.ts";
import { whyReserved } from "../schedule/hooks.ts";
import { implicitInstances, implicitInstancesOf } from "../schedule/implicit-instances.ts";
import { recordOn, type View } from "../schedule/view.ts";
import { isWanted, missingPeer, nextMachineOf, spawnedBy, spawnerOn } from "../schedule/wanted.ts";
import { type Attachment, dropInMode, wholeText } from "../unit/attachment.ts";
import type { Unit } from "../unit/unit.ts";
import { type Activation, activationOn } from "./activation.ts";
import type { ScriptHooks } from "./hooks.ts";

/** The desired state of one unit on one machine. */
export type Wanted =
  /** Not on this machine. `generation` is that of a placement which is released once the unit has stopped. */
  | {
      readonly kind: "absent";
      readonly generation: number | undefined;
      /** It starts elsewhere as soon as it is released. */
      readonly isAwaited: boolean;
      /** Its files are removed later, because the daemon-reload would delay a final run or a reboot, while the service is down. */
      readonly keepsFiles?: boolean;
      readonly reason: string;
    }
  | (Activation & {
      readonly text: string;
      readonly dropIn: string;
      /** The attached files. The drop-in records which version of them is on the machine. */
      readonly files: readonly MachineFile[];
      readonly exclusive: boolean;
      readonly delayS?: DelayClass;
      readonly generation: number;
      /** A process that was started in this generation or later may keep running, although a new generation is wanted. */
      readonly runsOnSince?: number | undefined;
      /** An earlier generation whose start, if it still runs, counts as the start of this one. */
      readonly keptStart?: number | undefined;
      /** It is a timer that has started without the lease. It has no process, and so comes under the lease without a restart. */
      readonly joinsLease?: boolean;
      /** It runs once, and is done when it ends. */
      readonly runsOnce: boolean;
      /** systemd passes its restart on to other units, even if it is not running. */
      readonly hasDependents?: boolean;
      /** Mount point of an exclusive mount, for the fence. */
      readonly where?: string | undefined;
      /** What it starts outside its cgroup: see outsideNote. */
      readonly outside?: string | undefined;
      /** Units that have to be prepared on this machine before this one is started. */
      readonly after: readonly string[];
      /** Those of them without which it starts if they cannot be prepared, as systemd does. */
      readonly optional?: readonly string[];
    });

export const finalRuns = (): ScriptHooks["finalRuns"] =>
  hooksOf("scripts").find((hooks) => hooks.finalRuns)?.finalRuns;

function keepsFiles(view: View, unit: string, machineId: string): boolean {
  const { machines, placements, loose } = view.state;
  if (loose.has(machineId)) return false;

  const { status, isRemoving } = machines.get(machineId) ?? {};
  const awaitsReboot = status === "draining" && !isRemoving && !placements.has(unit) && isWanted(view, unit);
  return awaitsReboot || finalRuns()?.keepsFiles(view, unit, machineId) === true;
}

/** Computes the desired state of unit `name` on a machine, from the view alone. */
export function wantedOn(view: View, machineId: string, name: string): Wanted {
  const machine = view.state.machines.get(machineId);
  const record = recordOn(view.state, name, machineId);
  const unit = view.catalog.get(name);
  const placement = view.state.placements.get(name);
  const isHere = placement?.machine === machineId && placement.bootId === machine?.bootId;

  const absent = (reason: string): Wanted => ({
    kind: "absent",
    generation: isHere ? placement.generation : undefined,
    isAwaited: isHere && isWanted(view, name) && missingPeer(view, name) === undefined,
    keepsFiles: !isHere && keepsFiles(view, name, machineId),
    reason,
  });

  // It leaves only after its final run.
  const last = isHere ? finalRuns()?.pending(view, name, machineId) : undefined;

  if (!machine || machine.isRemoving) return absent("the machine is being removed");
  if (!record || !unit) {
    return (!placement && wantedInstance(view, machine, name)) || absent("the unit was destroyed");
  }

  if (machine.status === "draining" && !unit.fleet.isGlobal && !last) {
    return absent("the machine is shutting down");
  }

  if (unit.isTemplate) return wantedTemplate(view, machineId, record, absent);

  if (unit.fleet.isGlobal) {
    if (!isGlobalLoadedOn(view, name, machine)) return absent("the global unit is not loaded here");
  } else if (!isHere && nextMachineOf(view, name) === machineId) {
    return wantedOnTarget(view, record, machineId);
  } else if (!isHere) {
    return absent(placement ? "the unit is placed elsewhere" : "the unit is not placed here");
  } else if (!isWanted(view, name)) {
    return absent("the unit is no longer needed");
  } else if (view.state.moves.has(name) && !last) {
    return absent("the unit is moving to another machine");
  } else if (!isPlacedAs(view, placement)) {
    return absent("the unit's exclusivity, devices or failover delay changed since it was placed");
  }

  const group = unit.fleet.isGlobal ? [] : view.catalog.group(name);
  const unfit = unit.fleet.isGlobal
    ? undefined
    : (reasonToLeave(view, name, machine) ?? missingPeer(view, name));
  if (unfit !== undefined) return absent(unfit);

  const replacer = replacerOf(view, group, machineId);
  if (replacer !== undefined) return absent(`${replacer} replaces the unit on this machine`);

  const exclusive = placement?.exclusive === true;
  const leaseTarget = namesOf(placement?.delayS).target;

  const present = {
    exclusive,
    generation: placement?.generation ?? record.generation,
    runsOnSince: placement && runsOnSince(view.state, placement),
    keptStart: placement?.keptStart,
    ...(exclusive &&
      unit.type === "timer" &&
      view.state.loose.get(machineId)?.includes(name) && { joinsLease: true }),
    runsOnce: unit.runsOnce,
    where: exclusive ? unit.mount?.where : undefined,
    outside: exclusive ? outsideNote(unit.outsiders) : undefined,
    ...pushed(view, record, exclusive, machineId, placement?.delayS),
  };

  if (last?.isDue) {
    return {
      ...present,
      kind: "launched",
      rests: false,
      after: [leaseTarget],
      reason: `taking the final snapshot of ${last.of}`,
    };
  }

  const after = [...prerequisitesOf(view, unit, machine), ...(exclusive ? [leaseTarget] : [])];
  const necessary = new Set(after);
  const optional = optionalPrerequisitesOf(view, name, machine).filter((other) => !necessary.has(other));

  return {
    ...present,
    ...activationOn(view, machineId, record),
    after: [...after, ...optional],
    optional,
    hasDependents: view.catalog.requirers(name).size + view.catalog.components(name).size > 0,
  };
}

/** The units that have to be prepared on a machine before this one starts there. */
function prerequisitesOf(view: View, { name, type }: Unit, machine: MachineRecord): string[] {
  const { catalog } = view;
  const required = closureOf(name, catalog.requirements).filter((other) => other !== name);

  return [
    // A reserved unit never counts as prepared.
    ...(whyReserved(view, name) === undefined ? [] : [name]),
    ...required,
    ...hooksOf("scripts").flatMap((hooks) => hooks.prerequisites?.(view, required) ?? []),
    // A socket does not start without its service, nor a target with a unit that systemd does not know.
    ...[...catalog.triggered(name)].filter((other) => type !== "target" || isOn(view, other, machine)),
    ...[spawnedBy(view, name) ?? []].flat(),
    // The restart of an exclusive unit begins with a stop, which systemd passes on.
    ...[...catalog.wholes(name)].filter(
      (other) => view.state.placements.get(other)?.exclusive && mayRunOn(view, other, machine),
    ),
  ];
}

/** The wanted units and handlers that systemd may start on this machine for a unit. It skips those that are missing. */
function optionalPrerequisitesOf(view: View, name: string, machine: MachineRecord): string[] {
  const { catalog } = view;

  const namedHere = (unit: string): string[] =>
    [...catalog.named(unit)].filter((other) => mayRunOn(view, other, machine));

  const reached = closureOf(name, (unit) => [
    ...catalog.requirements(unit),
    ...catalog.triggered(unit),
    ...namedHere(unit),
  ]).filter((unit) => isOn(view, unit, machine));

  return [
    ...reached
      .flatMap(namedHere)
      .flatMap((unit) => closureOf(unit, catalog.requirements))
      .filter((unit) => mayRunOn(view, unit, machine)),
    ...reached.flatMap((unit) => implicitInstancesOf(catalog, unit)),
  ].filter((unit) => unit !== name);
}

function mayRunOn(view: View, name: string, machine: MachineRecord): boolean {
  const record = view.state.units.get(name);

  if (!record || !isOn(view, name, machine) || whyReserved(view, name) !== undefined) {
    return false;
  }

  // The gate of an exclusive unit is opened only after its placement is committed.
  return !view.state.placements.has(name) || activationOn(view, machine.id, record).kind !== "loaded";
}

/** Whether a unit is to be on a machine, or its placement there is being proposed. */
const isOn = (view: View, name: string, machine: MachineRecord): boolean =>
  view.homeOf(name) === machine.id ||
  (view.catalog.globals.has(name) && isGlobalLoadedOn(view, name, machine));

/** An implicit instance is wherever a unit that names it is. It follows the releases of its template. */
function wantedInstance(view: View, machine: MachineRecord, name: string): Wanted | undefined {
  const { unit, template = "", owners = [] } = implicitInstances(view.catalog).get(name) ?? {};
  const record = view.state.units.get(template);
  const owner = owners.find((one) => isOn(view, one, machine));

  if (!unit || !record || owner === undefined) {
    return undefined;
  }

  const files = pushed(view, { ...record, name }, false, machine.id);

  return {
    ...idle,
    ...files,
    // uninstall.sh recognizes the instance by this line, and keeps it with the services.
    dropIn: `${files.dropIn}# Implicit instance\n`,
    kind: "needed",
    runsOnce: unit.runsOnce,
    generation: record.generation,
    requests: record.requests,
    reason: `named by ${owner}`,
  };
}

/** The common fields of a unit that is installed, but that the cluster does not start. */
const idle = { kind: "loaded", exclusive: false, runsOnce: false, rests: false, after: [] } as const;

/** systemd creates the instances. The cluster only has to push the files before the first connection. */
function wantedTemplate(
  view: View,
  machineId: string,
  record: UnitRecord,
  absent: (reason: string) => Wanted,
): Wanted {
  const socket = spawnerOn(view, record.name, machineId);
  if (socket === undefined) return absent("templates are not placed on machines");

  const files = pushed(view, record, false, machineId);
  return {
    ...idle,
    ...files,
    generation: record.generation,
    reason: `${socket} starts instances of this template`,
  };
}

/** The files of a unit, as they have to be on a machine. */
function pushed(view: View, stored: UnitRecord, isExclusive: boolean, machine: string, delayS?: DelayClass) {
  const { catalog } = view;
  const { name } = stored;
  const additions = [
    ...catalog.installedIn(name, "wantedBy").map((unit) => `Wants=${unit}`),
    ...catalog.installedIn(name, "requiredBy").map((unit) => `Requires=${unit}`),
    ...(catalog.get(name)?.parts ?? []).flatMap((part) => [`Requires=${part}`, `After=${part}`]),
  ];

  const environment = name.endsWith(".service") ? loginEnvironment(catalog.get(name)?.outsiders ?? []) : [];
  const steps: string[] = [];
  let record = stored;

  for (const hooks of hooksOf("scripts")) {
    const extension = hooks.extendUnit?.(view, record, machine);
    if (!extension) continue;

    record = extension.record ?? record;
    additions.push(...(extension.additions ?? []));
    environment.push(...(extension.environment ?? []));
    steps.push(...(extension.steps ?? []));
  }

  const { text, files } = record;
  const manifest = manifestOf(record);
  const whole = { text: wholeText(text, files), ...(manifest ? { manifest } : {}), additions, environment };
  const unit = { name, isExclusive, delayS, ...whole, steps, setup: catalog.get(name)?.setup };
  const all = { text, dropIn: dropIn(unit), files: pushedFilesOf(record) };

  if (delayS === undefined) return all;

  // A container with --cgroup-parent=flotilla.slice has to be fenced together with its unit.
  const inClass = (text: string) => text.replaceAll(leaseSlice, namesOf(delayS).slice);
  const moved = all.files.map((file) =>
    file.path.startsWith(unitDirectory) ? { ...file, text: inClass(file.text) } : file,
  );
  return { ...all, delayS, text: inClass(text), files: moved };
}

/** Installs a unit ahead of its failover or move. It has no gate on that machine, so systemd refuses to start it. */
function wantedOnTarget(view: View, record: UnitRecord, machine: string): Wanted {
  const { name } = record;
  const placement = view.state.placements.get(name);
  const exclusive = takesLease(view, name, view.state.machines.get(machine));
  const files = pushed(view, record, exclusive, machine, exclusive ? delayClassOf(view, name) : undefined);

  // No placement records this copy. If the unit became exclusive while the machine is unreachable, nothing would wait for it.
  const dropIn = exclusive ? files.dropIn : requiringGate(name, files.dropIn);
  const reason = `prepared for failover from ${placement ? `machine ${placement.machine}` : "a lost machine"}`;
  return { ...idle, ...files, dropIn, exclusive, generation: placement?.generation ?? 0, reason };
}

/** A unit's attached files, with their paths on the machines. */
export function pushedFilesOf({ name, files = [] }: Pick<UnitRecord, "name" | "files">): MachineFile[] {
  return files.map((file) => ({ path: pathOf(name, file), ...contentsOf(file) }));
}

const pathOf = (unit: string, { kind, name }: Attachment): string =>
  kind === "drop-in" ? `${unitDirectory}/${unit}.d/${name}` : `${filesDirectory}/${unit}/${name}`;

const contentsOf = ({ kind, text, mode }: Attachment) => ({
  text,
  mode: kind === "drop-in" ? dropInMode : mode,
});

/** Lists the attached files for the drop-in. Undefined if the unit has none. */
export function manifestOf(
  record: Pick<UnitRecord, "name" | "files" | "filesVersion">,
): Manifest | undefined {
  const paths = pushedFilesOf(record).map(({ path }) => path);
  return paths.length === 0 ? undefined : { version: record.filesVersion ?? 0, paths };
}
