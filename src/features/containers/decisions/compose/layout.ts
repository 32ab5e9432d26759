// Each volume or path that a Compose project mounts is either in a dataset, which follows the project to another
// machine, or stays where it is. A wrong choice would start a service without its files. This file makes the choice for
// every mount, and storage.ts writes it into the units.
//
// The order of authority is: x-flotilla.paths, the project's units in the cluster, the contents of its dataset, other
// projects, and what the machines have at the path. storage.ts has the rule for a mount without a location.

import { posix } from "node:path";
import { isBelow } from "../../../../core/unit/values.ts";
import { type Location, machinePathOf, type Policy, policies } from "../../../datasets/options/location.ts";
import { mayContainState } from "../../../datasets/options/state-directories.ts";
import { dataDirectoryOf } from "../../options/compose.ts";
import type { StorageSurvey } from "../../routes/storage.ts";
import { type DeployedStorage, mountPointsIn, readDeployedStorage } from "./deployed-storage.ts";
import type { Project } from "./load.ts";
import { requiredMachineOf } from "./machine.ts";
import { boundDirectoryOf, isFile, type Mount, mayBeFile, normalizePath } from "./mounts.ts";
import type { Value } from "./values.ts";

export interface Layout {
  /** By service. */
  readonly mounts: ReadonlyMap<string, readonly Mount[]>;
  /** The paths that the machines must inspect before the layout is final. */
  readonly questions: readonly string[];
  /** The machine that has the project's undeclared paths. */
  readonly machine: string | undefined;
  /** The writable paths that stay in place until they are declared. */
  readonly undeclaredPaths: readonly string[];
}

export const isMachinePath = (source: string): boolean => /^[/~]/.test(source);
export const overlaps = (a: string, b: string): boolean => isBelow(a, b) || isBelow(b, a);
export const dockerVolumePath = (name: string): string => `/var/lib/docker/volumes/${name}/_data`;

/** Where a source is if the dataset of `project` has it. */
export function datasetPathOf(project: string, source: string): string {
  const below = isMachinePath(source)
    ? source.replace(/^\//, "paths/").replace(/^~/, "home")
    : source.startsWith("./")
      ? `directories/${source.replace(/(?<=\/)\.\.(?=\/|$)/g, "_parent")}`
      : `volumes/${source.replace(new RegExp(`^${project}_(?=\\w)`), "")}`;

  return normalizePath(`${dataDirectoryOf(project)}/${below}`);
}

const isExternal = (volume: Value): boolean => volume.get("external").boolean() === true;

/** The name that Docker gives to a declared volume. */
export function volumeNameOf({ name, root }: Project, key: string): string {
  const volume = root.get("volumes").get(key);
  return (
    volume.get("name").text([/^\w[\w.-]{0,254}$/, "a name of letters, digits and _ . -"]) ??
    (isExternal(volume) ? key : `${name}_${key}`)
  );
}

/** Undefined for a mount whose place is always the same. */
function sourceOf(project: Project, mount: Mount): string | undefined {
  if (mount.kind === "machine") return mount.source;
  if (mount.kind === "project") return isFile(mount) ? `./${mount.source}` : undefined;
  if (mount.kind !== "volume") return undefined;

  const options = project.root.get("volumes").get(mount.source).get("driver_opts");
  return options.isSet ? boundDirectoryOf(project.root, mount.source) : volumeNameOf(project, mount.source);
}

/** All mounts of one source. */
interface Use {
  readonly source: string;
  readonly mounts: readonly Mount[];
  /** The first mount, preferably a writable one. */
  readonly first: Mount;
  readonly hasReplicas: boolean;
}

export function planLayout(
  project: Project,
  given: Layout["mounts"],
  hasReplicas: (service: string) => boolean,
): Layout {
  const uses = new Map<string, Use>();
  for (const [service, mounts] of given) {
    for (const mount of mounts) {
      const source = sourceOf(project, mount);
      if (source === undefined) continue;

      const before = uses.get(source);
      uses.set(source, {
        source,
        mounts: [...(before?.mounts ?? []), mount],
        first: before && !before.first.isReadOnly ? before.first : mount,
        hasReplicas: before?.hasReplicas || hasReplicas(service),
      });
    }
  }

  const planner = new Planner(project, [...uses.keys()]);

  // A path follows the directory that contains it.
  const inOrder = [...uses.values()].sort((a, b) => a.source.length - b.source.length);
  const locations = new Map(inOrder.map((use) => [use.source, planner.locate(use)]));

  const locate = (mount: Mount): Mount => ({
    ...mount,
    location: locations.get(sourceOf(project, mount) ?? ""),
  });

  const mounts = new Map([...given].map(([service, all]) => [service, all.map(locate)]));
  for (const all of mounts.values()) {
    planner.checkHiddenPaths(all);
    planner.refuseDatabaseFiles(all);
  }

  return {
    mounts,
    questions: [...planner.questions],
    machine: planner.machine,
    undeclaredPaths: planner.undeclaredPaths,
  };
}

/** The longest path comes first. */
function readPolicies({ root }: Project, sources: readonly string[]): [string, Policy][] {
  const entries = root.get("x-flotilla").get("paths").entries();
  return entries
    .flatMap(([key, value]): [string, Policy][] => {
      const path = isMachinePath(key) ? normalizePath(key) : `./${normalizePath(key)}`;
      if (value.required() === undefined) return [];

      const policy = isMachinePath(key) ? value.oneOf(...policies) : value.oneOf("replicated");
      if (!sources.some((source) => isBelow(source, path))) {
        value.warn("is ignored: it must be, or contain, a mounted file or an absolute source under volumes");
      }

      return policy ? [[path, policy]] : [];
    })
    .sort(([a], [b]) => b.length - a.length);
}

const declarationAdvice = (source: string): string =>
  `declare it in x-flotilla.paths as replicated, shared or disposable, such as x-flotilla: { paths: { ${JSON.stringify(source)}: replicated } }`;

type Found = StorageSurvey["found"][number];
const machineNameOf = ({ machine }: Pick<Found, "machine">): string => machine.name ?? machine.address;

/** Packages and Docker create empty directories, which are no reason to choose a machine. */
const hasFiles = ({ state, holds }: Found): boolean => state === "contents" && holds !== "directories";

class Planner {
  readonly questions = new Set<string>();
  readonly undeclaredPaths: string[] = [];
  machine: string | undefined;
  readonly #project: Project;
  /** Undefined without a cluster. */
  readonly #survey: StorageSurvey | undefined;
  readonly #policies: readonly [string, Policy][];
  readonly #own: readonly DeployedStorage[];
  readonly #others: readonly DeployedStorage[];
  /** What this project and others have in their datasets. */
  readonly #replicated: Location[];
  /** The project's writable paths that stay on the machines. */
  readonly #inPlace: string[] = [];

  constructor(project: Project, sources: readonly string[]) {
    const deployed = readDeployedStorage(project.files.deployed);
    this.#project = project;
    this.#survey = project.files.survey;
    this.#policies = readPolicies(project, sources);
    this.#own = deployed.filter((one) => one.project === project.name);
    this.#others = deployed.filter((one) => one.project !== project.name);

    this.#replicated = [...this.#own, ...this.#others]
      .flatMap(({ locations }) => locations)
      .filter(({ kind, source }) => kind === "replicated" && !source.startsWith("./"));
  }

  locate(use: Use): Location | undefined {
    const { source, first } = use;
    const recorded = this.#own.flatMap(({ locations }) => locations).find((one) => one.source === source);
    const policy = this.#policies.find(([path]) => isBelow(source, path))?.[1];
    if (source.startsWith("./")) return recorded && !first.isReadOnly ? recorded : this.#file(use, policy);

    const location = isMachinePath(source)
      ? this.#path(use, policy, recorded)
      : (recorded ?? this.#volume(use));

    if (location?.kind === "replicated") this.#replicated.push(location);
    else if (!first.isReadOnly && mayContainState(source)) this.#inPlace.push(source);

    this.machine ??= location?.machine;
    const owner = location?.project;
    if (owner !== undefined && owner !== this.#project.name && !recorded) {
      first.value.warn(
        `shares ${source} with the project ${owner}, whose dataset and backups have it; both run on one machine, and ${owner} must be applied first`,
      );
    }

    return location;
  }

  /** Under Compose, a directory shows what other containers write below it. */
  checkHiddenPaths(mounts: readonly Mount[]): void {
    for (const { kind, source, target, location, value } of mounts) {
      if (kind !== "machine" || !mayContainState(source)) continue;

      for (const inner of this.#replicated) {
        if (!isBelow(inner.source, source) || inner.project === location?.project) continue;

        const inside = target + inner.source.slice(source.length);
        if (!mounts.some((one) => one.target === inside)) {
          // Another project must not be able to make this one invalid.
          value[inner.project === this.#project.name ? "miss" : "warn"](
            `does not show ${inner.source}, which is in a dataset; also mount ${inner.source}:${inside}`,
          );
        }
      }
    }
  }

  /**
   * SQLite repairs an interrupted commit from a journal beside the database. If only the file is mounted, the journal is among the
   * container's own files, which Docker keeps at a restart, but Quadlet does not.
   */
  refuseDatabaseFiles(mounts: readonly Mount[]): void {
    for (const mount of mounts) {
      const { source, target, value } = mount;
      const directory = posix.dirname(target);
      const [outer] = mounts
        .filter((one) => isBelow(directory, one.target))
        .sort((a, b) => b.target.length - a.target.length);

      const keepsJournal = outer !== undefined && !outer.isReadOnly && outer.kind !== "tmpfs";
      if (mount.isReadOnly || keepsJournal || !this.#isSqlite(mount)) continue;

      value.refuse(
        `mounts the SQLite database ${source} as a single file, so a restart would discard its rollback journal, which can lose committed rows; mount a directory at ${directory}, or move the database into one (docs/reference/compose.md, "SQLite")`,
      );
    }
  }

  /** The file that is in use counts, then the project's version. Of an empty or missing file, only the name can tell. */
  #isSqlite(mount: Mount): boolean {
    const { kind, source, target, location, entry } = mount;
    const isReplicated = location?.kind === "replicated";
    const isWritten = kind === "project" ? isReplicated : kind === "machine" && mayContainState(source);
    if (!isWritten || location?.kind === "disposable") return false;

    const paths = [
      ...(isReplicated ? [datasetPathOf(location.project ?? this.#project.name, location.source)] : []),
      ...(kind === "machine" ? [source] : []),
    ];

    const [found] = paths
      .filter((path) => isFile(mount) || mayBeFile(mount) || this.questions.has(path))
      .flatMap((path) => this.#inspect(path))
      .filter(({ holds }) => holds === "sqlite" || holds === "bytes");
    if (found) return found.holds === "sqlite";

    return (
      entry?.isSqlite ?? (isFile(mount) && [source, target].some((path) => /\.(db|sqlite)3?$/.test(path)))
    );
  }

  #inspect(question: string): Found[] {
    this.questions.add(question);
    return this.#survey?.found.filter((one) => one.question === question) ?? [];
  }

  #holders(path: string): Found[] {
    return this.#inspect(path).filter(({ state }) => state !== "empty");
  }

  #isInDataset(source: string): boolean {
    return this.#inspect(datasetPathOf(this.#project.name, source)).some(({ exists }) => exists);
  }

  #inDataset(source: string, project: string = this.#project.name): Location {
    return { source, kind: "replicated", project };
  }

  #importCommand(holder: Found): string {
    return `flotillactl data import ${this.#project.files.label(".")} --from ${machineNameOf(holder)}`;
  }

  /** A refusal would leave no way forward, because only apply mounts the volume. */
  #warnOfUnknownImport(value: Value, holder: Found | undefined): void {
    if (holder) {
      value.warn(
        `uses the project's existing volume, which has the files of ${holder.path} on ${machineNameOf(holder)} only if they were imported`,
      );
    }
  }

  #file({ source, first, hasReplicas }: Use, policy: Policy | undefined): Location | undefined {
    if (first.isReadOnly) return undefined;
    if (policy) return this.#inDataset(source);

    const isShipped = this.#own.some(({ binds }) =>
      binds.some(({ path, target }) => target === first.target && path.startsWith("%t/")),
    );
    if (isShipped || hasReplicas) return undefined;

    if (!first.entry && !this.#isInDataset(source)) {
      first.value.miss(
        `names ${this.#project.files.label(first.source)}, which does not exist; create the file, or declare it replicated in x-flotilla.paths`,
      );
    }

    return this.#inDataset(source);
  }

  #volume({ source, first }: Use): Location | undefined {
    const { name, root } = this.#project;

    const mountsIt = ({ project, binds }: DeployedStorage): boolean =>
      binds.some(({ path }) => isBelow(path, datasetPathOf(project, source)));

    if (this.#own.some(mountsIt)) return undefined;

    // A name with the project's prefix needs no record.
    const own = source.startsWith(`${name}_`) ? undefined : this.#inDataset(source);
    const similar = this.#others.filter(mountsIt).map(({ project }) => project);
    const owner =
      this.#replicated.find((one) => one.source === source)?.project ??
      similar.find((project) => own && source.startsWith(`${project}_`));

    const holder = this.#inspect(dockerVolumePath(source)).find(hasFiles);
    if (this.#isInDataset(source)) {
      if (owner !== undefined && owner !== name) {
        first.value.warn(`does not share ${source} with the project ${owner}, because each has a copy`);
      }

      return own;
    }

    if (owner !== undefined) return this.#inDataset(source, owner);

    const volume = root.get("volumes").get(first.source);
    if (this.#survey?.dataset?.isUnmounted) {
      this.#warnOfUnknownImport(volume, holder);
    } else if (holder) {
      volume.miss(
        `would start empty, but Docker has the volume ${source} on ${machineNameOf(holder)}; first run ${this.#importCommand(holder)}, or remove that volume if a backup has newer files`,
        "unimported",
      );
    } else if (isExternal(volume)) {
      this.#refuseEmptyExternal(volume, source, similar[0]);
    } else if (own && similar[0] !== undefined) {
      volume.warn(
        `starts empty; to share the volume of the project ${similar[0]}, set name: ${similar[0]}_${source}`,
      );
    }

    return own;
  }

  /** Compose does not create an external volume either. Without an answer about the dataset, it may still be there. */
  #refuseEmptyExternal(volume: Value, source: string, similar: string | undefined): void {
    const { dataset, unanswered = [] } = this.#survey ?? {};
    if (!this.#survey || unanswered.some(({ machine }) => machine.id === dataset?.machine.id)) {
      volume.warn("is external, and starts empty unless the project's dataset or another project has it");
      return;
    }

    const sharing = similar
      ? `to share the volume of the project ${similar}, set name: ${similar}_${source}`
      : "first apply the project that has it, or copy it from Docker with flotillactl data import";
    volume.miss(
      `is external, but no machine has it, so it would start empty; ${sharing}; to start it empty or from a backup, replace external with name: ${source}`,
    );
  }

  #path(use: Use, policy: Policy | undefined, recorded: Location | undefined): Location | undefined {
    const { source, first, mounts } = use;
    if (isBelow(source, dataDirectoryOf(""))) return undefined;
    if (policy === "shared" || policy === "disposable") return this.#onMachines(source, policy, recorded);
    if (recorded?.kind === "replicated") return recorded;
    if (policy) return this.#declaredReplicated(use);

    const isProvided = mountPointsIn(this.#project.files.deployed).some((point) => overlaps(source, point));
    const hasPropagation = mounts.some(({ options }) => options.some((one) => /shared|slave/.test(one)));
    if (!mayContainState(source) || isProvided) return undefined;

    const isKept = use.hasReplicas || hasPropagation || this.#own.some((unit) => mountsInPlace(unit, source));
    const isRecorded = recorded?.kind === "undeclared" || recorded?.kind === "local";
    const location = isRecorded
      ? recorded
      : isKept
        ? this.#unchanged(source, recorded)
        : this.#undeclared(use);
    if (first.isReadOnly || location?.kind === "replicated" || location?.kind === "shared") return location;

    this.undeclaredPaths.push(source);

    const effect = location?.machine
      ? "so the project runs only on the machine that has it, without a standby"
      : location || isKept
        ? "so the project cannot leave its machine"
        : "unless apply finds it empty on every machine";

    first.value.warn(`writes to ${source}, which is not replicated, ${effect}; ${declarationAdvice(source)}`);
    return location;
  }

  #unchanged(source: string, recorded?: Location): Location | undefined {
    return source.startsWith("~") ? this.#onMachines(source, "local", recorded) : undefined;
  }

  #onMachines(source: string, kind: Location["kind"], recorded?: Location): Location {
    if (!source.startsWith("~") || recorded) return { source, kind, path: recorded?.path };

    const [path, other] = new Set(this.#holders(source).map((one) => one.path));
    if (other !== undefined) {
      this.#project.root.refuse(
        `mounts ${source}, which may be ${path} or ${other}; write the absolute path`,
      );
    }

    return { source, kind, path };
  }

  /** A new copy joins the dataset that has a part of it, so that both projects see the same files. */
  #ownerOf(source: string): string | undefined {
    return this.#replicated.find((one) => overlaps(one.source, source))?.project;
  }

  #declaredReplicated({ source, first }: Use): Location {
    const [holder] = this.#holders(source).filter(({ state, exists }) => exists && state !== "mounted");
    const outer = this.#replicated.find((one) => isBelow(source, one.source));
    const hasPart = !outer && this.#ownerOf(source) !== undefined;

    const isWritten = this.#own.some(
      (one) => mountsInPlace(one, source) && this.#survey?.launched.includes(one.unit),
    );
    if (this.#isInDataset(source) && !isWritten && !hasPart) return this.#inDataset(source);

    if (holder && hasPart) {
      first.value.refuse(
        `cannot replicate ${source}, because a part of it is in a dataset already; mount its other parts separately`,
      );
    } else if (this.#survey?.dataset?.isUnmounted) {
      this.#warnOfUnknownImport(first.value, holder);
    } else if (holder && !outer) {
      first.value.miss(
        `would start without the files in ${holder.path} on ${machineNameOf(holder)}; stop the project and run ${this.#importCommand(holder)}, or rename that path if a backup has newer files`,
      );
    }

    return this.#inDataset(source, this.#ownerOf(source));
  }

  #undeclared({ source, first }: Use): Location | undefined {
    const outer = this.#replicated.find((one) => isBelow(source, one.source));
    if (first.isReadOnly && !outer) return this.#unchanged(source);

    const holders = this.#holders(source);

    // The directory also exists in the dataset as the parent of a replicated one.
    const isParent =
      this.#policies.some(([path, policy]) => policy === "replicated" && isBelow(path, source)) ||
      (!outer && this.#ownerOf(source) !== undefined);
    if (this.#isInDataset(source) && !isParent) return this.#inDataset(source);
    if (outer) return this.#inDataset(source, outer.project);
    if (!this.#survey) return undefined;

    const { unanswered, machines, homes } = this.#survey;
    if (holders.length > 0) {
      const full = holders.filter((one) => hasFiles(one) || one.state === "network");
      const isEverywhere = full.length === machines;
      if (isEverywhere && full.every(({ state }) => state === "network"))
        return this.#onMachines(source, "shared");

      const location = this.#onMachines(source, isParent ? "local" : "undeclared");
      const machine = this.#choose(first.value, source, full.length > 0 ? full : holders);
      return isEverywhere ? location : { ...location, machine };
    }

    if (this.#inPlace.some((path) => isBelow(source, path))) return this.#onMachines(source, "local");

    const user = this.#others.find((unit) => mountsInPlace(unit, source, overlaps) && homes[unit.unit]);
    if (user) return { source, kind: "local", machine: this.machine ?? homes[user.unit] };

    if (unanswered[0]) {
      first.value.miss(
        `writes to ${source}, which may have files on ${machineNameOf(unanswered[0])} (${unanswered[0].problem}); try again, or ${declarationAdvice(source)}`,
      );
    }

    return this.#inDataset(source, this.#ownerOf(source));
  }

  /** One of the machines that have a path, preferably the one that has the project's other data. */
  #choose(value: Value, source: string, holders: readonly Found[]): string | undefined {
    const { name } = this.#project;
    const required = requiredMachineOf(this.#project) ?? this.machine;
    const preferred = required ?? this.#survey?.homes[`${name}.service`] ?? this.#survey?.dataset?.machine.id;
    if (holders.some(({ machine }) => machine.id === preferred)) return preferred;

    const where = holders.map((one) => `${one.path} on ${machineNameOf(one)}`).join(", ");
    if (required !== undefined) {
      return value.refuse(
        `needs ${where}, but the project must run on another machine; copy the files there, or declare the path in x-flotilla.paths`,
      );
    }

    if (holders.filter(hasFiles).length > 1) {
      return value.refuse(
        `has files on several machines: ${where}; choose one with x-flotilla: { machine: NAME }, add :ro if the service only reads them, or ${declarationAdvice(source)}`,
      );
    }

    return holders[0]?.machine.id;
  }
}

/** Whether a unit mounts this path from its machine, outside any dataset. */
export const mountsInPlace = (
  { binds, locations }: DeployedStorage,
  source: string,
  matches: (path: string, source: string) => boolean = Object.is,
): boolean =>
  binds.some(({ path }) => path !== "/" && matches(path, machinePathOf({ source }))) ||
  locations.some((one) => one.kind !== "replicated" && matches(one.source, source));
