// `flotillactl data import --from` takes over the data of a project that ran under Docker. This file matches the
// project's mounts with Docker's containers and volumes on that machine, and plans which directories are copied into
// the dataset. ../../commands/compose-import.ts copies them.

import { posix } from "node:path";
import { isBelow } from "../../../../core/unit/values.ts";
import { FlotillaError } from "../../../../util/error.ts";
import { dataDirectoryOf } from "../../options/compose.ts";
import type { StorageSurvey } from "../../routes/storage.ts";
import type { Conversion } from "./convert.ts";
import type { DeployedStorage } from "./deployed-storage.ts";
import { dockerVolumePath, isMachinePath, mountsInPlace, overlaps } from "./layout.ts";
import type { DataMount } from "./storage.ts";

/** Parts of the output of `docker inspect`. */
export interface DockerContainer {
  readonly Name: string;
  readonly Running: boolean;
  readonly Restart: string;
  readonly Labels: Readonly<Record<string, string>> | null;
  readonly Mounts: readonly {
    readonly Type: string;
    readonly Name?: string;
    readonly Source: string;
    readonly Destination: string;
    readonly RW: boolean;
  }[];
}

export interface DockerVolume {
  readonly Name: string;
  readonly Driver: string;
  readonly Mountpoint: string;
  readonly Options: Readonly<Record<string, string>> | null;
}

/** The machine that has the data. */
export interface Origin {
  readonly machine: string;
  /** The project's directory there, if the user has named it. */
  readonly directory: string | undefined;
  readonly containers: readonly DockerContainer[];
  readonly volumes: readonly DockerVolume[];
}

export interface Copy {
  readonly from: string;
  /** Relative to the dataset. */
  readonly to: string;
}

export const labelOf = ({ Labels }: DockerContainer, key: string): string | undefined =>
  Labels?.[`com.docker.compose.${key}`];

export function containersOf(project: string, { containers, directory }: Origin): DockerContainer[] {
  const services = containers.filter((one) => labelOf(one, "oneoff") === "False");
  const named = services.filter((one) => labelOf(one, "project") === project);
  if (directory === undefined) return named;

  const isThere = (one: DockerContainer): boolean => labelOf(one, "project.working_dir") === directory;
  return named.some(isThere) ? named : services.filter(isThere);
}

export const importError = (message: string, hint: string): FlotillaError =>
  new FlotillaError("compose-import", message, { hint: `nothing was imported; ${hint}` });

/** @throws FlotillaError `compose-import` if the copy could be incomplete or inconsistent */
export function planImport(
  { name, dataMounts }: Pick<Conversion, "name" | "dataMounts">,
  origin: Origin,
  survey: StorageSurvey,
  deployed: readonly DeployedStorage[],
): { readonly copies: Copy[]; readonly warnings: string[] } {
  if (survey.dataset?.isUnmounted) {
    throw importError(
      `${name} has data on a synchronous volume that is not mounted`,
      `to add to them, apply the project and stop it; to replace them, first run flotillactl data delete ${name}`,
    );
  }

  const dataset = dataDirectoryOf(name);
  const own = deployed.filter(({ project }) => project === name);
  const containers = containersOf(name, origin);
  const warnings = new Set<string>();
  const copies: Copy[] = [];

  for (const mount of dataMounts.toSorted((a, b) => a.path.length - b.path.length)) {
    const { path, source, service, target } = mount;
    const to = path.slice(dataset.length + 1);
    if (!isBelow(path, dataset) || copies.some((one) => isBelow(to, one.to))) continue;

    const isLive =
      survey.dataset?.isUsed && survey.found.some(({ question, exists }) => exists && question === path);

    if (isLive && !own.some((unit) => source !== undefined && mountsInPlace(unit, source))) {
      warnings.add(`${to} is not imported, because the dataset has it already`);
      continue;
    }

    const from = findOriginal(mount, containers, origin, survey);
    if (from === undefined) warnings.add(`no data were found for ${target} of ${service}`);
    else copies.push({ from, to });
  }

  if (containers.length === 0 && own.length === 0) {
    warnings.add(
      `Docker has no container of ${name}, so anonymous volumes cannot be found; docker compose down detaches them`,
    );
  }

  for (const container of containers) {
    for (const { Type, Name, Destination } of container.Mounts) {
      const service = labelOf(container, "service");
      if (
        Type === "volume" &&
        !dataMounts.some((one) => one.service === service && one.target === Destination)
      ) {
        warnings.add(`the volume ${Name} at ${Destination} of ${service} is not part of the dataset`);
      }
    }
  }

  const restarting = containers
    .filter(({ Restart }) => Restart === "always")
    .map(({ Name }) => Name.slice(1));

  if (restarting.length > 0) {
    warnings.add(
      `after a reboot, Docker would start the project again with its old data; disable Docker, or run docker update --restart=no ${restarting.join(" ")}`,
    );
  }

  const isCopied = (path: string): boolean =>
    copies.some(({ from }) => path.length > 1 && overlaps(path, from));

  const running = origin.containers.filter(
    (one) =>
      one.Running &&
      (containers.includes(one) || one.Mounts.some(({ RW, Source }) => RW && isCopied(Source))),
  );
  if (running.length > 0) {
    throw importError(
      `Docker still runs ${running.map(({ Name }) => Name.slice(1)).join(", ")}`,
      "run docker compose stop; down would detach anonymous volumes",
    );
  }

  const writer = deployed.find(
    ({ unit, project, binds }) =>
      survey.launched.includes(unit) && binds.some(({ path }) => project === name || isCopied(path)),
  );
  if (writer) throw importError(`${writer.unit} is not stopped`, `run flotillactl stop ${writer.project}`);

  return { copies, warnings: [...warnings] };
}

/** A container knows best what it has mounted, because variables and `~` may have other values on the client. */
function findOriginal(
  { service, target, source }: DataMount,
  containers: readonly DockerContainer[],
  origin: Origin,
  { found }: StorageSurvey,
): string | undefined {
  const mounted = containers
    .filter((one) => labelOf(one, "service") === service)
    .flatMap(({ Mounts }) => Mounts)
    .find(({ Destination }) => posix.resolve("/", Destination) === target);

  const volume = origin.volumes.find(({ Name }) => Name === (mounted ? mounted.Name : source));
  if (volume) return directoryOf(volume);
  if (mounted || source === undefined) return mounted?.Source;

  if (isMachinePath(source)) {
    const [first, second] = found.filter(
      ({ question, machine }) => question === source && machine.id === origin.machine,
    );
    if (second) {
      throw importError(`${source} may be ${first?.path} or ${second.path}`, "write the absolute path");
    }

    return first?.path;
  }

  if (!source.startsWith("./")) return dockerVolumePath(source);

  const directory = origin.directory ?? (containers[0] && labelOf(containers[0], "project.working_dir"));
  if (directory !== undefined) return posix.resolve(directory, source);

  throw importError(
    `no container of Docker shows where ${source} is`,
    "name the project's directory with --from MACHINE:DIRECTORY",
  );
}

function directoryOf({ Name, Driver, Mountpoint, Options }: DockerVolume): string {
  const { type, o, device } = Options ?? {};
  if (Driver === "local" && (device === undefined || /bind/.test(`${type} ${o}`))) {
    return device ?? Mountpoint;
  }

  throw importError(
    `the files of the volume ${Name} are not in a local directory`,
    "declare the volume with its driver_opts",
  );
}
