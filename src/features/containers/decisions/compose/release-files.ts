// Files of the project travel with a container's release: as attachments of its unit while there is room, and otherwise
// in an archive. The start puts them into the runtime directory, from where storage.ts mounts or copies them.

import { posix } from "node:path";
import { quadletDirectory } from "../../options.ts";
import { readDeployedStorage } from "./deployed-storage.ts";
import { attempt } from "./load.ts";
import { containerPath, isFile, isWithin, type Mount, targetsOf } from "./mounts.ts";
import { ownerArguments } from "./private-files.ts";
import { namesResolver, resolverAdvice } from "./resolver.ts";
import type { StorageContext } from "./storage.ts";

/** Files and directories of the project that travel as a container's artifact. */
export interface Archive {
  readonly name: string;
  readonly members: {
    readonly name: string;
    readonly path: string;
    readonly at: string;
    /** Files below `path` that ship as secrets. */
    readonly secrets: readonly string[];
    /** It is mounted, so it has empty files to mount the secrets on. */
    readonly isMounted: boolean;
    /** Paths below `path` that are added if they are missing. The empty name is `path` itself. */
    readonly mountPoints: readonly { readonly name: string; readonly isFile: boolean }[];
  }[];
}

/** A unit's attachments are limited to 256 KiB together, which includes its environment and the script. */
export const ATTACHED_BYTES_MAX = 128 * 1024;
const PRIVATE_FILES_MAX = 16;

/** Ends the name of an empty directory that stands in for a missing one. */
const MISSING_SUFFIX = ".missing";

/** Only root can enter it, so its files can have any mode. */
export const runtime = "%t/flotilla-compose/%N";

export class ReleaseFiles {
  readonly archive: Archive;
  readonly #context: StorageContext;
  readonly #mounts: readonly Mount[];
  readonly #targets: readonly string[];
  readonly #mountPrivateFile: (file: Mount) => void;
  readonly #names = new Set<string>();
  #room = ATTACHED_BYTES_MAX;

  /** The private files of a directory stay out of the archive, so each needs its own mount. */
  constructor(context: StorageContext, mounts: readonly Mount[], mountPrivateFile: (file: Mount) => void) {
    this.archive = { name: `${context.unit.stem}.files.tar`, members: [] };
    this.#context = context;
    this.#mounts = mounts;
    this.#targets = targetsOf(context.service, mounts);
    this.#mountPrivateFile = mountPrivateFile;
  }

  /** Git keeps no empty directories. But one that has been deployed is more likely the output of a forgotten build. */
  isEmptyDirectory(mount: Mount): boolean {
    if (mount.entry || !mount.isCreated || isFile(mount)) return false;

    const { project, unit } = this.#context;
    return !readDeployedStorage(project.files.deployed)
      .filter((one) => one.unit.replace("@", "") === `${unit.stem}.service`)
      .flatMap(({ binds }) => binds)
      .some(
        ({ path, target }) =>
          target === mount.target && path.startsWith(runtime) && !path.endsWith(MISSING_SUFFIX),
      );
  }

  /** Adds a source to the release, and returns its path on the machine. */
  add(mount: Mount, isPrivate = false): string {
    const { files, findings } = this.#context.project;
    const { source, entry, value } = mount;
    const isAttached = isFile(mount) && (entry?.bytes ?? 0) <= this.#room;
    const read = () => entry && attempt(findings, value, () => files.read(source, ATTACHED_BYTES_MAX));

    if (!isAttached) {
      const secrets = entry?.kind === "directory" ? this.shipPrivateFiles(mount, this.#mountPrivateFile) : [];
      return this.addToArchive(mount, secrets, true);
    }

    const [open, closed] = entry?.isExecutable ? ["0555", "0500"] : ["0444", "0400"];
    const path = this.attach(posix.basename(source), read(), isPrivate ? closed : open);
    if (isPrivate) this.giveToUser(path);
    return path;
  }

  giveToUser(path: string): void {
    this.#context.unit.prepare("own_file", path, ...ownerArguments(this.#context));
  }

  /** Ships the private files of a directory one by one, as far as they fit, and returns their names. */
  shipPrivateFiles(mount: Mount, shipFile: (file: Mount) => void): string[] {
    const { files, findings, sources, root } = this.#context.project;
    const configs = root
      .get("configs")
      .entries()
      .flatMap(([, one]) => one.get("file").texts());

    const covered = this.#targets.filter((one) => one !== mount.target && isWithin(one, mount.target));

    const ship = (name: string): boolean => {
      const [source, target] = [posix.join(mount.source, name), posix.join(mount.target, name)];
      if (covered.some((one) => isWithin(target, one))) return true;

      const entry = files.inspect(source);
      if (!entry || entry.bytes > this.#room || !containerPath[0].test(target)) return false;

      shipFile({ ...mount, source, target, entry });
      return true;
    };

    const list = () => files.privateFiles(mount.source, [...sources, ...configs.map(files.locate)]);
    return attempt(findings, mount.value, () => list().slice(0, PRIVATE_FILES_MAX).filter(ship)) ?? [];
  }

  /** How the deployed unit installs the secret that `attach` would call by this name. */
  deployedAs(given: string): { readonly suffix: string; readonly mode: string } | undefined {
    const { unit } = this.#context;
    const name = this.#freeName(given);
    const suffix = [`${name}.secret`, `${name}.base64`].find((one) => unit.hasSecret(one));
    const mode = unit.deployed?.split(`.${suffix} ${runtime}/${name} `)[1]?.match(/^\d+/)?.[0];
    return suffix && mode ? { suffix, mode } : undefined;
  }

  #uniqueName(given: string): string {
    const name = this.#freeName(given);
    this.#names.add(name);
    return name;
  }

  #freeName(given: string): string {
    const base = given
      .replace(/[^\w.-]/g, "_")
      .replace(/^\.+$/, "project")
      .slice(-60);

    let name = base;
    for (let count = 2; this.#names.has(name); count++) name = `${base}-${count}`;
    return name;
  }

  /** Ships a file as a secret, because configuration often contains passwords. Without `bytes`, the user or the cluster supplies it. */
  attach(given: string, bytes: Uint8Array | undefined, mode: string, ...owner: string[]): string {
    const { unit } = this.#context;
    const kept = bytes ? undefined : this.deployedAs(given);
    const name = this.#uniqueName(given);
    const buffer = Buffer.from(bytes ?? []);
    const isText = !buffer.includes(0) && Buffer.from(buffer.toString()).equals(buffer);
    const text = buffer.toString(isText ? "utf8" : "base64");

    this.#room -= Buffer.byteLength(text);
    if (namesResolver(text)) this.#context.service.warn(`mounts ${given}, which ${resolverAdvice}`);

    const path = unit.attach(kept?.suffix ?? `${name}.${isText ? "secret" : "base64"}`, bytes && text);
    unit.prepare("install_file", path, `${runtime}/${name}`, mode, ...owner);
    return `${runtime}/${name}`;
  }

  addToArchive(mount: Mount, secrets: readonly string[], isMounted: boolean): string {
    const { project, unit } = this.#context;
    const { archive } = this;
    const { source, target, value } = mount;
    const isEmpty = this.isEmptyDirectory(mount);
    const name = this.#uniqueName(posix.basename(source)) + (isEmpty ? MISSING_SUFFIX : "");

    const mountPoints = (isEmpty || isMounted ? this.#mounts : [])
      .filter((one) => one.kind === "project" && isWithin(one.target, target))
      .map((one) => ({ name: posix.relative(target, one.target), isFile: isFile(one) }));

    archive.members.push({
      name,
      path: project.files.locate(source),
      at: value.at,
      secrets,
      isMounted,
      mountPoints,
    });

    unit.add("X-Flotilla", "Artifact", archive.name);
    unit.prepare("unpack", `${quadletDirectory}/${archive.name}`, `${runtime}/@files`);
    return `${runtime}/@files/${name}`;
  }
}
