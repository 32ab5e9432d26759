// The cluster knows where a service's data are once the service has run. Before that, they may already exist on some
// machine, as when a packaged service is adopted or a cluster is rebuilt. This file decides from the machines' answers
// where such a service starts: where its files are, or nowhere until the user has chosen. ../controller/first-starts.ts
// asks the machines.

import { callByAddress, givenName } from "../../../core/cluster/machine-names.ts";
import { causeOf } from "../../../core/cluster/placement-history.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import { unmatchedMetadata } from "../../../core/schedule/fleet-rules.ts";
import type { Refusal } from "../../../core/schedule/refusal.ts";
import type { View } from "../../../core/schedule/view.ts";
import { templateOf } from "../../../core/unit/name.ts";
import { isPackaged } from "../../../core/unit/packaged.ts";
import { isBelow } from "../../../core/unit/values.ts";
import { storageConstraint } from "../../volumes/decisions.ts";
import { archivedBy, volumeNameIn } from "../options/data.ts";
import type { DatasetPaths } from "../state/dataset.ts";
import { isDisposable, localStateOf } from "./data-loss.ts";
import { shareDirectory } from "./layout.ts";
import { inheritedMachineOf, isPinned } from "./placement.ts";
import { directoriesOf, withoutPrivate } from "./saved-directories.ts";
import { specOf } from "./spec.ts";

interface Conflict {
  readonly message: string;
  readonly hint: string;
}

/** What the machines' files mean for a first start. Without either field, the service may start anywhere. */
interface FirstStart {
  readonly machine?: string;
  readonly conflict?: Conflict;
}

/** The result of a search. A machine that it has found is in the record of the dataset. */
export interface Searched {
  readonly search: Search;
  readonly conflict?: Conflict | undefined;
  /** A machine that is up, but has not answered. */
  readonly awaited?: MachineRecord;
  /** For a service without directories, which gets no dataset: the machine on which its package runs it. */
  readonly machine?: string | undefined;
}

declare module "../../../core/schedule/view.ts" {
  interface View {
    /** The services for whose first start the machines have been asked. Undefined in a prediction, which asks nobody. */
    firstStarts?: Map<string, Searched>;
  }
}

/** Where the files of a service may be. */
export interface Search {
  readonly unit: string;
  /** The directories that the service sees. */
  readonly directories: readonly string[];
  /** Where an earlier cluster has left them, if they are mounted from a pool or from `FIRST.dataset`. */
  readonly datasets: readonly string[];
  /** The name of its synchronous volume. */
  readonly volume: string | undefined;
  /** It comes from a package, whose own unit may be running. */
  readonly isPackaged?: true;
}

/** Whether a machine can look at the path. It may contain a variable, a specifier or a wildcard. */
export const isInspectable = (path: string): boolean => /^\/[^$%*\n]*$/.test(path);

/**
 * What to look for before `unit` is placed; undefined if its machine is settled or does not matter. `planned` is the layout of a
 * service whose derived units the catalog does not have yet.
 */
export function searchFor(view: View, unit: string, planned?: DatasetPaths): Search | undefined {
  const { catalog, state } = view;
  const known = catalog.get(unit);
  if (!known || known.isTemplate || state.newestData.has(unit) || state.placements.has(unit))
    return undefined;

  // An archive unit saves under its own name, but the files are those of its service.
  if (archivedBy(unit) !== undefined) return undefined;

  const { directory, mounts } = planned ?? specOf(catalog, unit);
  const saved = directory === undefined ? [] : directoriesOf({ directory, ...(mounts && { mounts }) });

  // The files of a service that had no DynamicUser= before are not below private/ yet.
  const visible = saved.map(withoutPrivate);
  const all = [...saved, ...visible, ...localStateOf(catalog, unit).map(({ text }) => text)];

  // The conversion of a project has looked at the paths of its containers, and a pin is the user's own choice.
  const isAdopted =
    isPackaged(known) && known.type === "service" && !known.fleet.isGlobal && !state.stays.has(unit);
  if ((all.length === 0 && !isAdopted) || known.compose?.service !== undefined || isPinned(view, unit))
    return undefined;
  if (isRelocating(view, unit) || inheritedMachineOf(view, unit)) return undefined;

  const points = closureOf(unit, catalog.requirements).flatMap(
    (name) => catalog.get(name)?.mount?.where ?? [],
  );
  const isOnDisk = (path: string): boolean =>
    isInspectable(path) && !points.some((point) => isBelow(path, point));
  const directories = [...new Set(all)].filter(isOnDisk);
  if (directories.length === 0 && !isAdopted) return undefined;

  const volume = volumeNameIn(directory);
  const datasets = volume === undefined ? (mounts ?? []).map((path) => `${directory}${path}`) : [];
  return {
    unit,
    directories,
    datasets: datasets.filter(isInspectable),
    volume,
    ...(isPackaged(known) && { isPackaged: true }),
  };
}

/** A service that has written nothing has no record either, and its move or failover must not wait for a search. */
function isRelocating({ state }: View, unit: string): boolean {
  const left = state.stays.get(unit)?.at(-1)?.left;
  return state.moves.has(unit) || (!!left && causeOf(left) !== "planned");
}

/** The questions of start-check.sh for a search. */
export const questionsOf = ({ unit, directories, datasets, volume, isPackaged }: Search): string[] => [
  ...(isPackaged ? [`runs ${unit}`] : []),
  ...[...directories, ...datasets].map((path) => `files ${path}`),
  ...(volume === undefined ? [] : [`copy ${volume}`]),
];

/** What the machines have answered. */
export interface Findings {
  /** Whether a machine has answered a question with `present`. */
  hasFiles(machine: string, question: string): boolean;
  /** The machines that have not answered, or could not read a directory. */
  silentOn(search: Search): MachineRecord[];
}

export function decideFirstStart(view: View, search: Search, { hasFiles, silentOn }: Findings): FirstStart {
  const { unit, directories, datasets, volume } = search;
  const machines = [...view.state.machines.values()].sort((a, b) => nameOf(a).localeCompare(nameOf(b)));

  // A volume has rules of its own for the copies of an earlier cluster.
  if (machines.some(({ id }) => hasFiles(id, `copy ${volume}`))) return {};

  const holdersOf = (paths: readonly string[]): Holder[] =>
    machines.flatMap((machine) => {
      const isFound = (path: string): boolean =>
        hasFiles(machine.id, `files ${path}`) && !belongsToAnother(view, unit, path, machine);

      const path = paths.find(isFound);
      return path === undefined ? [] : { machine, path };
    });

  // A dataset outranks the files that a package has created in the directories over which it is mounted.
  const kept = holdersOf(datasets);
  const withFiles = kept.length > 0 ? kept : holdersOf(directories);

  // A running service outranks both. Its clients use it, and it may write its files only when it stops.
  const [path = ""] = directories;
  const running = machines
    .filter(({ id }) => hasFiles(id, `runs ${unit}`))
    .map((machine) => ({ machine, path }));
  const holders = running.length > 0 ? running : withFiles;
  const [only, another] = holders.filter(({ machine }) => mayRunOn(view, unit, machine));

  // Files on one machine prove nothing while another is down: a package may have created them.
  const down = silentOn(search).filter(
    (one) => one.status !== "up" && mayRunOn(view, unit, one) && !isForgottenOn(view, search, one),
  );

  // A proxy that gets an address has run on every machine, and each has certificates that will do.
  const isProxy = view.catalog.get(unit)?.flotilla.proxy !== undefined;
  if (directories.length === 0) return only ? { machine: only.machine.id } : {};
  if (only && (isProxy || (!another && down.length === 0))) return { machine: only.machine.id };
  if (isDisposable(view.catalog, unit)) return {};
  if (holders.length > 0 && (!only || another)) return { conflict: describeConflict(unit, holders, !!only) };

  return down.length === 0 || isProxy ? {} : { conflict: describeAbsence(search, down, only) };
}

/** `data forget` gives up the files on a machine that is down. Once its event has expired, the user has to choose again. */
const isForgottenOn = ({ state }: View, { unit, directories }: Search, { id }: MachineRecord): boolean =>
  state.events.some((event) => {
    if (event.kind !== "data-forgotten" || !("latest" in event) || event.latest.machine !== id) return false;

    const { paths } = event.latest;
    return event.unit === unit || (paths !== undefined && shareDirectory(paths, directories));
  });

interface Holder {
  readonly machine: MachineRecord;
  readonly path: string;
}

const nameOf = (machine: MachineRecord): string => givenName(machine) ?? machine.address;

const importCommand = (unit: string): string => `flotillactl data import ${unit} --from MACHINE`;

const describeHolder = ({ machine, path }: Holder): string => `${path} on ${callByAddress(machine)}`;

function describeAbsence(
  { unit, directories }: Search,
  down: readonly MachineRecord[],
  holder?: Holder,
): Conflict {
  const places = `${directories.join(", ")} on ${down.map(callByAddress).join(", ")}`;
  const found = holder ? `it also has ${describeHolder(holder)}` : "no other machine has any";
  return {
    message: `${unit} may have files in ${places}, which cannot be reached; ${found}`,
    hint: `wait for the machine, or choose where the service starts without it: ${importCommand(unit)}`,
  };
}

function describeConflict(unit: string, holders: readonly Holder[], canRunThere: boolean): Conflict {
  const places = holders.map(describeHolder).join(", ");
  const command = importCommand(unit);
  return canRunThere
    ? {
        message: `several machines have files of ${unit}: ${places}`,
        hint: `choose the machine with the right ones, where the service then starts: ${command}`,
      }
    : {
        message: `${unit} would start empty, because it cannot run where its files are: ${places}`,
        hint: `let it run there, or copy the files; to start it with what another machine has: ${command}`,
      };
}

/** Only lasting constraints count. A service waits for a machine that is drained or full. */
function mayRunOn({ catalog, homeOf }: View, unit: string, machine: MachineRecord): boolean {
  const admits = (name: string): boolean =>
    (homeOf(name) ?? machine.id) === machine.id &&
    unmatchedMetadata(catalog.get(name)?.fleet.metadata ?? [], machine.metadata) === undefined;

  return !machine.isWitness && catalog.group(unit).every(admits);
}

/**
 * Whether another service uses the path on that machine, and the two are meant to have their own files: instances of one
 * template, two services with Data=, or services for different machines. A renamed service or a helper gets the same files.
 */
function belongsToAnother(view: View, unit: string, path: string, machine: MachineRecord): boolean {
  const { catalog, state } = view;
  const recorded = [...state.newestData].flatMap(([name, one]) => (one.machine === machine.id ? name : []));

  return [...view.placedOn(machine.id), ...recorded].some((name) => {
    const other = catalog.get(name);
    if (!other?.ownState.some(({ text, privatePath }) => [text, privatePath].includes(path))) return false;

    const areInstances = templateOf(name) !== undefined && templateOf(name) === templateOf(unit);
    const haveDatasets = other.flotilla.data !== undefined && catalog.get(unit)?.flotilla.data !== undefined;
    return areInstances || haveDatasets || !mayRunOn(view, unit, machine);
  });
}

/** Why these units cannot be placed yet. Once the files are on record, `dataRefusals` keeps the service with them. */
export function awaitedFirstStart(view: View, units: readonly string[]): Refusal | undefined {
  if (!view.firstStarts) return undefined;

  for (const unit of units.filter((name) => searchFor(view, name))) {
    const found = view.firstStarts.get(unit);
    if (found?.conflict) {
      return {
        machine: null,
        constraint: "data",
        message: `${found.conflict.message}; ${found.conflict.hint}`,
      };
    }

    if (!found || found.awaited) {
      const delay = found?.awaited
        ? ` on ${callByAddress(found.awaited)}, which has not answered; to choose without it: ${importCommand(unit)}`
        : "";
      return {
        machine: null,
        constraint: storageConstraint,
        message: `looking for existing files of ${unit}${delay}`,
      };
    }
  }

  return undefined;
}
