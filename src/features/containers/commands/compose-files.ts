// The conversion of a Compose project is pure, so it cannot read the disk. This file gives it access to the project's
// directory. It also packs the files that containers mount into archives, which are identical as long as the files are,
// so that an unchanged project is no new release.

import { createHash } from "node:crypto";
import {
  closeSync,
  existsSync,
  lstatSync,
  openSync,
  readdirSync,
  readlinkSync,
  readSync,
  realpathSync,
  statSync,
  writeSync,
} from "node:fs";
import { basename, dirname, isAbsolute, join, relative, resolve } from "node:path";
import { Header, Pax } from "tar";
import { FlotillaError } from "../../../util/error.ts";
import { identityOf } from "../../../util/file-identity.ts";
import { readBytes } from "../../../util/text-file.ts";
import { type Conversion, convertProject } from "../decisions/compose/convert.ts";
import type { Finding } from "../decisions/compose/findings.ts";
import { type Entry, firstListedFile, type ProjectFiles } from "../decisions/compose/load.ts";
import type { Archive } from "../decisions/compose/release-files.ts";
import { summarizeWarnings } from "../decisions/compose/warnings.ts";
import { composeFileNames } from "../options/compose.ts";
import { composeScript, placeholderScript } from "../scripts/compose.ts";
import { isStateDirectory } from "./cluster-keys.ts";
import { ENTRIES_MAX, findPrivateFiles, findResolver } from "./compose-search.ts";

/** Throws if a path may not be read. */
type Boundary = (path: string) => void;

export const pathIn = (directory: string, path: string): string =>
  isAbsolute(path) ? path : join(directory, path);

function reading<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("file-unreadable", `cannot read ${path}`, { cause });
  }
}

const placeholders = [".gitkeep", ".keep", ".gitignore"];

const importAdvice = "if it is data, leave it out of this directory, and use flotillactl data import";

/** The data directory of a database usually belongs to another user. */
function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch (cause) {
    throw new FlotillaError("file-unreadable", `cannot read ${directory}`, { cause, hint: importAdvice });
  }
}

const sqliteHeader = Buffer.from("SQLite format 3\0");

/** A file that belongs to a container's user may be unreadable, and can still be imported. */
function hasSqliteHeader(path: string): boolean | undefined {
  let file: number;
  try {
    file = openSync(path, "r");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EACCES") return undefined;
    throw error;
  }

  try {
    const header = Buffer.alloc(sqliteHeader.length);
    readSync(file, header);
    return header.equals(sqliteHeader);
  } finally {
    closeSync(file);
  }
}

function inspect(path: string): Entry | undefined {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (!stats && lstatSync(path, { throwIfNoEntry: false })) throw new Error("it is a broken symbolic link");
  if (!stats) return undefined;

  const realPath = realpathSync(path);
  if (stats.isFile()) {
    return {
      kind: "file",
      realPath,
      bytes: stats.size,
      isExecutable: (stats.mode & 0o100) !== 0,
      isPrivate: (stats.mode & 0o004) === 0,
      isSqlite: stats.size > 0 ? hasSqliteHeader(path) : undefined,
      isEmpty: false,
    };
  }

  if (!stats.isDirectory()) throw new Error("it is neither a file nor a directory");
  const isEmpty = namesIn(path).every((name) => placeholders.includes(name));
  return { kind: "directory", realPath, bytes: 0, isExecutable: false, isEmpty };
}

/** The files and variables of the project in `directory`. `envFile` has the values of that option. */
export function filesIn(
  directory: string,
  expectInside: Boundary,
  envFile?: readonly string[],
): ProjectFiles {
  const label = (path: string): string => pathIn(directory, path);

  // As in Compose, these are relative to the working directory. The user has named them, so they may be outside the project.
  const named = envFile ?? process.env["COMPOSE_ENV_FILES"]?.split(",").filter((path) => path !== "") ?? [];
  const envFiles = named.length > 0 ? named.map((path) => relative(directory, path)) : undefined;

  const checked = <T>(path: string, read: (path: string) => T): T => {
    if (!envFiles?.includes(path)) expectInside(label(path));
    return reading(label(path), () => read(label(path)));
  };

  return {
    name: basename(resolve(directory)),
    environment: process.env,
    envFiles,
    label,
    inspect: (path) => checked(path, inspect),
    read: (path, bytesMax) => checked(path, (found) => readBytes(found, bytesMax)),
    privateFiles: (path, excluded) => checked(path, (found) => findPrivateFiles(found, excluded.map(label))),
  };
}

/** The files with a standard name in the order of precedence, or else the first one in COMPOSE_FILE. */
export function composeFilesIn(directory: string, envFile?: readonly string[]): string[] {
  const found = composeFileNames.filter((name) => existsSync(join(directory, name)));
  return found.length > 0 ? found : [firstListedFile(filesIn(directory, () => {}, envFile)) ?? []].flat();
}

/** Converts the Compose file `file` in `directory`. */
export function convertIn(
  directory: string,
  file: string,
  expectInside: Boundary = () => {},
  cluster: Pick<
    Partial<ProjectFiles>,
    | "privateFiles"
    | "imageVolumes"
    | "pulledImages"
    | "deployed"
    | "members"
    | "machines"
    | "isRerendering"
    | "survey"
  > & { readonly suppliesScript?: boolean; readonly envFile?: readonly string[] | undefined } = {},
): Conversion {
  const files = { ...filesIn(directory, expectInside, cluster.envFile), ...cluster };
  return convertProject(file, files, cluster.suppliesScript ? placeholderScript() : composeScript());
}

/** @throws FlotillaError `compose-invalid` with all findings, if one of them is of these kinds */
export function refuseFindings(findings: readonly Finding[], ...kinds: Finding["kind"][]): void {
  const errors = findings.filter(({ kind }) => kinds.includes(kind));
  if (errors.length === 0) return;

  const warnings = summarizeWarnings(findings.filter(({ kind }) => !kinds.includes(kind)));
  const lines = [
    ...warnings.map(({ at, message }) => `  ${at}: warning: ${message}`),
    ...errors.map(({ at, message }) => `  ${at}: ${message}`),
  ];

  const head = `the Compose project has ${errors.length === 1 ? "an error" : `${errors.length} errors`}`;
  throw new FlotillaError("compose-invalid", [head, ...lines].join("\n"), {
    hint: "nothing was changed; docs/reference/compose.md lists the supported keys",
  });
}

/** An entry of an archive, and its path on this host. */
interface Packed {
  readonly name: string;
  readonly path: string;
  readonly type: "File" | "Directory" | "SymbolicLink";
  readonly size: number;
  readonly mode: number;
}

export interface Listing {
  readonly name: string;
  readonly entries: readonly Packed[];
}

export const BYTES_MAX = 2 ** 30;

/** The Finder of macOS rewrites .DS_Store when it shows a directory, which must not restart a container. */
export const neverShipped = [".git", ".DS_Store"];

/** Lists the files of a project's archives. An artifact keeps no private modes, so it gets no private file. */
export function listArchives(
  directory: string,
  { archives, builds, sources }: Conversion,
): { readonly listings: Listing[]; readonly findings: Finding[] } {
  const findings = builds.flatMap(({ context, at }) => findResolver(pathIn(directory, context), at));
  const secrets = new Set([...sources].flatMap((path) => identityOf(resolve(directory, path)) ?? []));

  const list = (member: Archive["members"][number]): Packed[] => {
    const { name, path, at, isMounted } = member;
    const root = pathIn(directory, path);
    const entries: Packed[] = [];
    const attached = member.secrets.map((one) => resolve(root, one));
    let bytes = 0;

    const visit = (name: string, path: string, isInPrivate = false): void => {
      const stats = path === root ? statSync(path, { throwIfNoEntry: false }) : lstatSync(path);
      if (!stats) return;

      const type = stats.isDirectory() ? "Directory" : stats.isSymbolicLink() ? "SymbolicLink" : "File";
      const isAttached = attached.includes(resolve(path));
      if (isAttached && !isMounted) return;

      const isPrivate = isInPrivate || (stats.mode & 0o004) === 0;
      const size = stats.isFile() && !isAttached ? stats.size : 0;
      bytes += size;
      if (type === "File" && !stats.isFile()) throw new Error(`${path} is not a regular file`);
      if (isPrivate && type === "File" && !isAttached) {
        throw new Error(`${path} is private, and only a few small private files can ship, as secrets`);
      }

      if (/[\\\n\r]/.test(name)) throw new Error("a file name contains a backslash or a line break");
      if (entries.length >= ENTRIES_MAX || bytes > BYTES_MAX) {
        throw new Error(`it has more than ${ENTRIES_MAX} files or 1 GiB`);
      }

      entries.push({ name, path, type, size, mode: stats.mode & 0o100 ? 0o755 : 0o644 });
      for (const child of type === "Directory" ? readdirSync(path).sort() : []) {
        if (secrets.has(identityOf(join(path, child)) ?? "") || isStateDirectory(join(path, child))) {
          findings.push({
            kind: "warning",
            at,
            message: `${join(path, child)} is not shipped, because it may contain passwords`,
          });
        } else if (!neverShipped.includes(child)) {
          visit(`${name}/${child}`, join(path, child), isPrivate);
        }
      }
    };

    try {
      visit(name, root);
      for (const point of member.mountPoints) addMountPoint(entries, join(name, point.name), point.isFile);
      findings.push(...findResolver(root, at));
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      findings.push({ kind: "error", at, message: `cannot ship ${root}: ${reason}; ${importAdvice}` });
    }

    return entries;
  };

  return {
    listings: archives.map(({ name, members }) => ({ name, entries: members.flatMap(list) })),
    findings,
  };
}

/** Nothing can be created in a read-only mount. Returns whether there is a directory at `name`. */
function addMountPoint(entries: Packed[], name: string, isFile: boolean): boolean {
  const present = entries.find((one) => one.name === name);
  if (present) return present.type === "Directory";
  if (name.includes("/") && !addMountPoint(entries, dirname(name), false)) return false;

  entries.push({
    name,
    path: name,
    size: 0,
    type: isFile ? "File" : "Directory",
    mode: isFile ? 0o644 : 0o755,
  });

  return !isFile;
}

const BLOCK = 512;

/** Produces a tar archive that depends only on names and contents, so that an unchanged project is no new release. */
function pack({ entries }: Listing, write: (bytes: Uint8Array) => void): void {
  const buffer = Buffer.allocUnsafe(2 ** 20);
  for (const { name, path, type, size, mode } of entries) {
    reading(path, () => {
      const names = { path: name, ...(type === "SymbolicLink" && { linkpath: readlinkSync(path) }) };
      const header = new Header({ ...names, type, size, mode, uid: 0, gid: 0, mtime: new Date(1e12) });
      const block = Buffer.alloc(BLOCK);
      if (header.encode(block)) write(new Pax(names).encode());
      write(block);
      if (size === 0) return;

      const file = openSync(path, "r");
      try {
        for (let left = size; left > 0;) {
          const count = readSync(file, buffer, 0, Math.min(left, buffer.length), null);
          if (count === 0) throw new Error("it changed while it was read");

          write(buffer.subarray(0, count));
          left -= count;
        }
      } finally {
        closeSync(file);
      }

      write(Buffer.alloc(-size & (BLOCK - 1)));
    });
  }

  write(Buffer.alloc(2 * BLOCK));
}

export function writeArchive(listing: Listing, path: string): void {
  const file = openSync(path, "w", 0o600);
  try {
    pack(listing, (bytes) => {
      for (let done = 0; done < bytes.length;) done += writeSync(file, bytes, done);
    });
  } finally {
    closeSync(file);
  }
}

export function checksumOfArchive(listing: Listing): string {
  const hash = createHash("sha256");
  pack(listing, (bytes) => hash.update(bytes));
  return hash.digest("hex");
}
