// A Compose file mounts volumes, files of the project and paths of the host, but its containers run on a machine that
// has none of them. This file converts each mount of one container into lines of its unit: a bind mount, and the steps
// that prepare its source before the start. The source is in the project's dataset, travels with the release
// (release-files.ts), or is a path of the machine, as layout.ts has decided. Start at `StorageWriter.mount`.

import { posix } from "node:path";
import { pauseLockOf } from "../../../datasets/options/data.ts";
import {
  formatLocation,
  LOCATION_KEY,
  type Location,
  machinePathOf,
} from "../../../datasets/options/location.ts";
import { dataDirectoryOf } from "../../options/compose.ts";
import { readDriverVolume } from "./driver-volumes.ts";
import { datasetPathOf, type Layout, volumeNameOf } from "./layout.ts";
import { attempt, type Project } from "./load.ts";
import { type containerPath, isFile, type Mount, mayBeFile, normalizePath, targetsOf } from "./mounts.ts";
import { ownerArguments, staysPrivate } from "./private-files.ts";
import { literal, quote } from "./quoting.ts";
import { type Archive, ATTACHED_BYTES_MAX, ReleaseFiles, runtime } from "./release-files.ts";
import { modeOf } from "./scalars.ts";
import { isBehindLink, shareMounts, writerOf } from "./shared-files.ts";
import type { MountStep, UnitWriter } from "./unit.ts";
import { forms, type Value } from "./values.ts";

/** A mount of a directory or file of a dataset. */
export interface DataMount {
  readonly service: string;
  readonly target: string;
  /** As in `Location`; undefined for an anonymous volume. */
  readonly source: string | undefined;
  readonly path: string;
  /** Where the project has its own version. */
  readonly projectPath?: string;
}

/** What the mounts of one container need beside its unit. */
export interface Storage {
  readonly archive: Archive;
  /** The keys of volumes that have driver options. */
  readonly volumes: string[];
  readonly dataMounts: DataMount[];
  /** The first mount that is in the dataset. */
  data: Value | undefined;
  /** It can write to a directory outside the dataset, which other machines may mount too. */
  writesOutside: boolean;
}

export interface StorageContext {
  readonly project: Project;
  readonly unit: UnitWriter;
  readonly name: string;
  readonly service: Value;
  readonly image: string;
  readonly isReplicated: boolean;
  /** See `writersAmong`. */
  readonly writers: readonly Mount[];
  readonly allMounts: Layout["mounts"];
}

export function writeStorage(context: StorageContext, given: readonly Mount[]): Storage {
  const mounts = shareMounts(context, given);
  context.unit.add("Service", "RuntimeDirectory", "flotilla-compose/%N");
  context.unit.add("Service", "RuntimeDirectoryMode", "0700");

  const writer = new StorageWriter(context, mounts);
  for (const mount of mounts) writer.mount(mount);
  writer.otherVolumes();

  for (const kind of ["secrets", "configs"] as const) {
    for (const item of context.service.get(kind).items()) writer.secret(kind, item);
  }

  return writer.storage;
}

class StorageWriter {
  readonly storage: Storage;
  readonly #context: StorageContext;
  readonly #targets: readonly string[];
  readonly #release: ReleaseFiles;

  constructor(context: StorageContext, mounts: readonly Mount[]) {
    this.#targets = targetsOf(context.service, mounts);
    this.#context = context;
    this.#release = new ReleaseFiles(context, mounts, (file) => this.#mountFromRelease(file));

    const { archive } = this.#release;
    this.storage = { archive, volumes: [], dataMounts: [], data: undefined, writesOutside: false };
  }

  mount(mount: Mount): void {
    const { unit, writers } = this.#context;
    const { kind, source, target, options, location } = mount;
    if (location) this.#checkLocation(location);

    if (kind === "tmpfs") {
      const all = [...(mount.isReadOnly ? ["ro"] : []), ...options].join(",");
      unit.option("Tmpfs", "tmpfs", `${target}${all && `:${all}`}`);
    } else if (kind === "anonymous") {
      this.#mountDatasetDirectory(mount, undefined, mount.isCopied);
    } else if (kind === "volume") {
      this.#mountVolume(mount);
    } else if (location?.kind === "replicated" && isFile(mount)) {
      this.#mountDatasetFile(mount, location.source);
    } else if (location?.kind === "replicated") {
      this.#mountDatasetDirectory(mount, source, false);
    } else if (kind === "machine") {
      this.#mountMachinePath(mount);
    } else if (!isFile(mount) && writerOf(writers, mount)) {
      this.#mountMergedDirectory(mount);
    } else if (mount.writer) {
      this.#mountDatasetFile(mount, `./${source}`);
    } else {
      this.#mountFromRelease(mount);
    }
  }

  /** `render` cannot know the image, so the container's start looks for VOLUMEs that have no mount. */
  otherVolumes(): void {
    const { project, unit, name, image, isReplicated } = this.#context;
    const directory = isReplicated ? "-" : `${dataDirectoryOf(project.name)}/anonymous/${name}`;
    const targets = this.#targets.map(literal);
    unit.prepare("other_volumes", `--image=${image}`, directory, ...targets);
    unit.add("Service", "EnvironmentFile", `-${runtime}/@volumes`);
    unit.add("Container", "PodmanArgs", "$OTHER_VOLUMES");
  }

  /** `source` may contain specifiers. */
  #bind(
    source: string,
    { target, isReadOnly, options }: Pick<Mount, "target" | "isReadOnly" | "options">,
  ): void {
    // An SELinux label on a path of the user could lock other services out.
    const isOwn = source.startsWith(runtime) || source.startsWith(dataDirectoryOf(""));
    const needsLabel = isOwn && !options.some((one) => /^z$/i.test(one));

    const all = [...(isReadOnly ? ["ro"] : []), ...options, ...(needsLabel ? ["z"] : [])].join(",");

    // Quadlet repeats an absolute source in RequiresMountsFor=, unquoted.
    const key = /[\s"'\\]/.test(source) ? undefined : "Volume";
    this.#context.unit.expandedOption(key, "volume", `${source}:${literal(target)}${all && `:${all}`}`);
  }

  /** Records a location, and makes the start fail if the data are not there. */
  #checkLocation(location: Location): void {
    const { project, unit } = this.#context;
    const { source, kind, project: owner = project.name } = location;
    const [copy, path] = [literal(datasetPathOf(project.name, source)), literal(machinePathOf(location))];
    unit.add("Unit", LOCATION_KEY, formatLocation(location));
    if (kind === "shared" || kind === "undeclared") unit.prepare("expect_contents", path);
    if (kind === "undeclared") unit.prepare("kept_elsewhere", copy, path);

    if (owner !== project.name) {
      for (const key of ["Requires", "After"]) unit.add("Unit", key, `${owner}.service`);
      unit.prepare("kept_elsewhere", copy, literal(datasetPathOf(owner, source)));
      unit.add("Service", "ExecStop", `-flock --shared --wait 60 ${pauseLockOf(`${owner}.service`)} true`);
    } else if (kind === "replicated" && path.startsWith("/")) {
      unit.prepare("expect_imported", copy, path);
    }
  }

  /** Mounts a part of a dataset, and returns its path. */
  #bindData(mount: Mount, source: string | undefined): string {
    const { project, name } = this.#context;
    const { target, location, subpath = "" } = mount;
    const path =
      source === undefined
        ? `${dataDirectoryOf(project.name)}/anonymous/${mount.source}/${flatten(target)}`
        : datasetPathOf(location?.project ?? project.name, source);

    const mounted = literal(normalizePath(`${path}/${subpath}`));
    this.#bind(mounted, mount);
    this.storage.data ??= mount.value;

    this.storage.dataMounts.push({
      service: name,
      target,
      source,
      path,
      ...(mount.entry && { projectPath: project.files.locate(mount.source) }),
    });

    return mounted;
  }

  /** A file in the dataset. The project's file, if there is one, provides its first contents. */
  #mountDatasetFile(mount: Mount, source: string): void {
    const { entry, value, writer } = mount;
    const path = this.#bindData(mount, source);
    if (writer && isBehindLink(mount, writer)) {
      const directory = this.#copyOf(writer);
      this.#prepareFor(mount, "shared_directory", directory);
      this.#mergeIntoDataset({ ...writer, writer }, directory);
      this.#prepareFor(mount, "expect_shared", path);
    } else {
      this.#updateDatasetFile(mount, path);
    }

    if (entry?.bytes && !mount.isReadOnly) {
      value.warn(
        `makes ${source} part of the project's data; if the container only reads it, add :ro`,
        "path-in-dataset",
      );
    }
  }

  /** Creates or updates a file in the dataset. */
  #updateDatasetFile(mount: Mount, path: string): void {
    const { unit, image, service } = this.#context;
    const { entry, writer } = mount;

    // An empty file, such as Traefik's acme.json, stays private.
    const isBlank = entry?.isPrivate && entry.bytes === 0 && !entry.isExecutable;
    const isPrivate = isBlank || staysPrivate(this.#context, mount, true);
    const [open, closed] = entry?.isExecutable ? ["0755", "0700"] : ["0644", "0600"];
    const shipped = entry ? this.#release.add(mount) : "/dev/null";
    const mode = isPrivate ? closed : open;
    const user = service.get("user").texts().map(literal);

    this.#prepareFor(
      mount,
      writer ? "shared_file" : "data_file",
      path,
      `--image=${image}`,
      shipped,
      mode,
      ...user,
    );
    if (isPrivate) unit.prepare("make_private", path, ...ownerArguments(this.#context));
  }

  #copyOf({ source }: Mount): string {
    return literal(datasetPathOf(this.#context.project.name, `./${source}`));
  }

  #prepareFor({ writer }: Mount, ...step: MountStep): void {
    const asReader = writer ? ["as_reader", this.#copyOf(writer)] : [];
    this.#context.unit.run("ExecStartPre", ...asReader, ...step);
  }

  #mountDatasetDirectory(mount: Mount, source: string | undefined, isCopied: boolean): string {
    const { unit, image, service } = this.#context;
    const directory = this.#bindData(mount, source);
    const isBind = mount.kind === "project" || mount.kind === "machine";
    const owner = isBind && /^\d+(:\d+)?$/.exec(service.get("user").text() ?? "")?.[0];
    const how = isCopied ? "volume" : "empty_volume";

    if (mount.writer && !isCopied) {
      this.#prepareFor(mount, "shared_directory", directory);
    } else {
      unit.prepare(how, directory, `--image=${image}`, literal(mount.target), ...(owner ? [owner] : []));
    }

    return directory;
  }

  #mountVolume(mount: Mount): undefined {
    const { project, unit, isReplicated } = this.#context;
    const { source, value } = mount;
    const volumes = project.root.get("volumes");
    if (!forms.name[0].test(source) || !volumes.entries().some(([key]) => key === source)) {
      return value.refuse(`names the volume ${source}, which is not declared under volumes`);
    }

    const volume = volumes.get(source).check("volume");
    const nameOf = (key: string): string => volumeNameOf(project, key);

    const pathOf = (key: string): string =>
      `volumes/${posix.basename(datasetPathOf(project.name, nameOf(key)))}`;

    const path = pathOf(source);
    const [colliding] =
      volumes.entries().find(([key]) => pathOf(key) === path && nameOf(key) !== nameOf(source)) ?? [];

    if (colliding !== undefined) {
      volume.refuse(`would share the directory ${path} with the volume ${colliding}; rename one`);
    }

    volume
      .get("driver")
      .text([
        /^local$/,
        "local; mount other storage on the machines, and declare its path in x-flotilla.paths",
      ]);

    if (!volume.get("driver_opts").isSet || mount.location?.kind === "replicated") {
      return void this.#mountDatasetDirectory(
        mount,
        mount.location?.source ?? nameOf(source),
        mount.isCopied,
      );
    }

    if (mount.subpath !== undefined) value.refuse("cannot have a subpath with driver_opts; add it to device");
    this.storage.writesOutside ||= !mount.isReadOnly;

    if (!isReplicated) {
      this.storage.volumes.push(source);
      return void this.#bind(`${project.name}-${source}.volume`, mount);
    }

    // A unit for the volume would tie all instances to one machine.
    const { name, options } = readDriverVolume(project, source);
    const flags = Object.entries(options).flatMap(([key, one]) => (one ? `--opt=${key}=${one}` : []));
    const words = ["podman", "volume", "create", "--ignore", ...flags, name];
    unit.add("Service", "ExecStartPre", words.map((word) => quote(literal(word))).join(" "));
    this.#bind(name, mount);
  }

  #mountMachinePath(mount: Mount): undefined {
    const { unit } = this.#context;
    const { value, location } = mount;
    const source = machinePathOf(location ?? mount);
    if (posix.basename(source) === "docker.sock") {
      return value.miss(
        "mounts Docker's socket, which is left out: the machines have none, so whatever needs it would not work; remove the mount, and in place of a proxy that reads labels, use routes in x-flotilla",
      );
    }

    // Debian 13 has dropped this file.
    if (source === "/etc/timezone") return unit.add("Container", "Timezone", "local");

    this.storage.writesOutside ||= !mount.isReadOnly;
    if (this.#isCreated(mount)) unit.prepare("directory", literal(source));
    this.#bind(literal(source), mount);
  }

  /** Whether a start creates the directory of the machine if it is missing. */
  #isCreated(mount: Mount): boolean {
    if (!mount.isCreated || isFile(mount)) return false;
    if (!mount.isReadOnly && !mayBeFile(mount)) return true;
    if (/^\/((dev|etc|lib|proc|run|sys|usr|var\/run)(\/|$)|$)/.test(mount.source)) return false;

    // A deployed unit may lack the line that creates one of the others, and adding it would restart the container.
    const { project, unit, isReplicated } = this.#context;
    const text = project.files.deployed?.get(`${unit.stem}${isReplicated ? "@" : ""}.service`) ?? "";
    const source = quote(literal(mount.source));
    const isDeployed = text.includes(`=${source.replace(/^"|"$/g, "")}:`);
    return !isDeployed || text.includes(` directory ${source}\n`);
  }

  /** A relative directory in the dataset. The project's files in it are merged into the data. */
  #mountMergedDirectory(mount: Mount): void {
    const { project } = this.#context;
    const { source, entry, value } = mount;
    const directory = this.#mountDatasetDirectory(
      mount,
      `./${source}`,
      mount.isBoundVolume === true && mount.isCopied && (entry?.isEmpty ?? true),
    );

    if (!entry || entry.isEmpty) return;

    this.#mergeIntoDataset(mount, directory);
    if (!mount.isReadOnly) {
      value.warn(
        `makes ${project.files.label(source)} part of the project's data: a release copies the files that have changed there, and fails if a container has changed them too, and removes none; if the container only reads them, add :ro`,
        "path-in-dataset",
      );
    }
  }

  #mergeIntoDataset(mount: Mount, directory: string): void {
    const { project, unit } = this.#context;
    const path = mount.source.replace(/(?<=^|\/)\.\.(?=\/|$)/g, "_parent");
    const record = literal(`${dataDirectoryOf(project.name)}/shipped/${flatten(path)}.sha256`);

    const secrets = this.#release.shipPrivateFiles(mount, (file) =>
      this.#updateDatasetFile(file, this.#copyOf(file)),
    );
    unit.prepare("merge", this.#release.addToArchive(mount, secrets, false), directory, record);
  }

  /** A relative file, or a directory that no container writes to. */
  #mountFromRelease(mount: Mount): void {
    const { files } = this.#context.project;
    const { source, entry, value } = mount;
    if (this.#release.isEmptyDirectory(mount)) {
      value.warn(`names ${files.label(source)}, which does not exist, so an empty directory is mounted`);
    } else if (!entry) {
      value.miss(`names ${files.label(source)}, which does not exist; create the file or directory`);
    } else if (!mount.isReadOnly) {
      value.warn(
        `mounts ${files.label(source)} read-only, because it ships with the release; add :ro, or declare it replicated in x-flotilla.paths`,
      );
    }

    // /run is usually mounted with noexec.
    const options = [...mount.options, ...(entry?.isExecutable ? ["exec"] : [])];
    const path = this.#release.add(mount, staysPrivate(this.#context, mount, false));
    this.#bind(path, { ...mount, isReadOnly: true, options });
  }

  secret(kind: "secrets" | "configs", item: Value): void {
    const { root, files, findings, lookup, sources } = this.#context.project;
    const isShort = item.node?.kind === "text";
    const name = (isShort ? item : item.check("service.secrets").get("source")).required(forms.name);
    if (name === undefined) return;

    const declared = root.get(kind).get(name).check("secret");
    const [file, variable] = [declared.get("file").text(forms.line), declared.get("environment").text()];
    const text = variable === undefined ? declared.get("content").scalar()?.text : lookup(variable);
    let bytes: Uint8Array | undefined = text === undefined ? undefined : Buffer.from(text);
    const kept = kind === "secrets" ? this.#release.deployedAs(name) : undefined;

    if (file !== undefined) {
      sources.add(posix.normalize(files.locate(file)));
      const missing = () =>
        declared.get("file").lack(`names ${files.label(file)}, which does not exist`, !!kept);
      const read = () => (files.inspect(file) ? files.read(file, ATTACHED_BYTES_MAX) : missing());
      bytes = attempt(findings, declared, read);
    } else if (variable !== undefined && !bytes) {
      declared.lack(`needs the variable ${variable}, which is not set`, !!kept);
    } else if (!bytes && !declared.get("external").isSet) {
      item.refuse(`names ${name}, which needs file or environment under ${kind}`);
    }

    const setting = (key: string, form: typeof containerPath) =>
      isShort ? undefined : item.get(key).text(form);

    const given = setting("target", [/^[^:\p{Cc}]+$/u, "a path without a colon"]) ?? name;
    const target = posix.resolve(kind === "secrets" ? "/run/secrets" : "/", given);
    const { service, writers } = this.#context;
    const entry = file !== undefined && bytes ? files.inspect(file) : undefined;

    if (
      file !== undefined &&
      !file.startsWith("/") &&
      writerOf(writers, { source: normalizePath(file), entry })
    ) {
      item.warn(
        `does not show what containers write to ./${normalizePath(file)}; mount it under volumes, with :ro`,
      );
    }

    // Passwords are often read by a worker whose user is unknown, and programs check the mode only of keys.
    const isPrivate = bytes
      ? entry?.isPrivate && (service.get("user").isSet || Buffer.from(bytes).includes("PRIVATE KEY-----"))
      : kept?.mode === "0400";

    const mode = (isShort ? undefined : modeOf(item.get("mode"))) ?? (isPrivate ? "0400" : "0444");
    const [uid, gid] = [setting("uid", forms.count), setting("gid", forms.count)];
    const path = this.#release.attach(
      name,
      bytes,
      mode,
      ...((uid ?? gid) ? [`${uid ?? 0}:${gid ?? 0}`] : []),
    );
    if (mode.endsWith("0") && uid === undefined) this.#release.giveToUser(path);
    this.#bind(path, { target, isReadOnly: true, options: /[1357]/.test(mode.slice(-3)) ? ["exec"] : [] });
  }
}

/** A path as one file name. Different paths get different names. */
const flatten = (path: string): string =>
  path.replace(/^\//, "").replace(/[+,]/g, ",$&").replaceAll("/", "+");
