// `flotillactl apply` takes a directory as the description of a cluster's units. This file finds the files that belong
// to it, beginning at `readTree`. No file outside the directory is read, because its author may not be the person who
// applies it. directory-units.ts turns the files into units.

import { type Dirent, existsSync, realpathSync, type Stats } from "node:fs";
import { readdir, realpath, stat } from "node:fs/promises";
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from "node:path";
import { isUnitFile } from "../../../cli/arguments/unit-args.ts";
import { readText } from "../../../cli/units/local-unit.ts";
import { findShippedDirectory } from "../../../template/find.ts";
import { FlotillaError } from "../../../util/error.ts";
import { DEPTH_MAX } from "../../../util/nesting.ts";
import { isQuadlet, sourceOfGenerated } from "../../containers/options.ts";

/** The settings file of a directory. */
export const settingsName = "flotilla.toml";

/** The files of a directory, by kind. */
export interface Tree {
  readonly directory: string;
  /** Paths of unit files and Quadlet files. No two have the same name. */
  readonly units: readonly string[];
  /** Paths of unit templates. */
  readonly templates: readonly string[];
  /** Directories of drop-ins. */
  readonly dropIns: readonly string[];
  readonly settings: string | undefined;
  /** Paths of all files. */
  readonly paths: readonly string[];
  /** @throws FlotillaError `path-outside` */
  expectInside(path: string): void;
  /** Like readText, for a file that must be inside the directory. */
  read(path: string): Promise<string | undefined>;
}

/**
 * Finds the files in a directory and below. Hidden ones are left out, and so are the links of enabled units (`*.wants/`).
 * A Compose project has `skipped` directories, as absolute paths, and needs no other units.
 * @throws FlotillaError `directory-unreadable`, `directory-empty`, `unit-given-twice`, `settings-misplaced`, `path-outside`
 */
export async function readTree(
  directory: string,
  allowed: readonly string[] = [],
  skipped?: ReadonlySet<string>,
): Promise<Tree> {
  const expectInside = createBoundary([directory, ...allowed]);
  const paths = await pathsBelow(directory, expectInside, skipped);
  const units = await withoutAttachedQuadlets(
    paths.filter((path) => isUnitFile(basename(path))),
    expectInside,
  );

  refuseDuplicateNames(units);
  const settings = join(directory, settingsName);
  const templates = paths.filter((path) => path.endsWith(".njk"));
  const confs = paths.filter((path) => path.endsWith(".conf"));
  const dropIns = [...new Set(confs.map(dirname))].filter((path) => isUnitFile(path.replace(/\.d$/, "")));

  for (const path of [...units, ...templates, settings]) expectInside(path);
  const misplaced = paths.find((path) => basename(path) === settingsName && path !== settings);
  if (misplaced !== undefined) {
    throw new FlotillaError(
      "settings-misplaced",
      `${settingsName} is allowed only at the top level of ${directory}`,
      {
        at: misplaced,
        hint: `merge it into the top-level file, or apply ${dirname(misplaced)} separately`,
      },
    );
  }

  // A wrong path or a failed clone must not cause all units to be pruned.
  if (!skipped && units.length + templates.length + dropIns.length === 0 && !paths.includes(settings)) {
    throw new FlotillaError("directory-empty", "the directory contains no units", {
      at: directory,
      hint: `if this is intended, create an empty ${settingsName} in the directory`,
    });
  }

  return {
    directory,
    units,
    templates,
    dropIns,
    paths,
    expectInside,
    read: async (path) => {
      expectInside(path);
      return readText(path);
    },
    settings: paths.includes(settings) ? settings : undefined,
  };
}

/** `export` writes a generated service with its Quadlet file, which is then only an attached file. */
async function withoutAttachedQuadlets(
  units: string[],
  expectInside: Tree["expectInside"],
): Promise<string[]> {
  const places = new Set(units.filter(isQuadlet).map(dirname));
  const attached = new Set<string>();
  for (const path of units.filter((one) => one.endsWith(".service") && places.has(dirname(one)))) {
    expectInside(path);
    const source = sourceOfGenerated((await readText(path)) ?? "");
    if (source !== undefined && isQuadlet(source)) attached.add(join(dirname(path), source));
  }

  return units.filter((path) => !attached.has(path));
}

/** No link is skipped, because --prune would remove the units behind it. Each directory is visited once, so loops end. */
async function pathsBelow(
  root: string,
  expectInside: Tree["expectInside"],
  skipped: ReadonlySet<string> = new Set(),
): Promise<string[]> {
  const paths: string[] = [];
  const visited = new Set<string>();
  const pending = [root];

  // If the directory itself is a build context, only the files at its top level and their drop-ins are its own.
  const isSkipped = (entry: Dirent, path: string): boolean =>
    skipped.has(resolve(path)) ||
    (skipped.has(resolve(root)) &&
      resolve(dirname(path)) === resolve(root) &&
      !isUnitFile(entry.name.replace(/\.d$/, "")) &&
      !entry.isFile());

  const visit = async (directory: string): Promise<void> => {
    if (relative(root, directory).split(sep).length > DEPTH_MAX) {
      throw new FlotillaError(
        "directory-unreadable",
        `directories are nested more than ${DEPTH_MAX} levels deep`,
        {
          at: root,
          hint: "check the path, or move the deep directory elsewhere",
        },
      );
    }

    expectInside(directory);
    const entries = await entriesOf(directory);
    const real = await realpath(directory);
    if (visited.has(real)) return;

    visited.add(real);
    for (const entry of entries) {
      const path = join(directory, entry.name);
      if (skipped.size > 0 && isSkipped(entry, path)) continue;

      const target = entry.isSymbolicLink() ? await targetOf(path) : entry;
      if (entry.isDirectory()) {
        await visit(path);
      }
      // Links come last, so that a directory is known by its own name.
      else if (target.isDirectory()) {
        pending.push(path);
      } else if (target.isFile()) {
        paths.push(path);
      } else if (isUnitFile(entry.name)) {
        throw new FlotillaError("file-unreadable", `${path} is not a regular file`, {
          hint: "remove it; to keep a unit inactive, list it under submit in flotilla.toml",
        });
      }
    }
  };

  for (const directory of pending) await visit(directory);
  return paths;
}

async function entriesOf(directory: string): Promise<Dirent[]> {
  const found = await readdir(directory, { withFileTypes: true }).catch((cause) => {
    const isMissing = cause.code === "ENOENT";
    const message = isMissing ? "the directory does not exist" : "cannot read the directory";
    throw new FlotillaError("directory-unreadable", message, {
      at: directory,
      ...(isMissing ? {} : { cause }),
    });
  });

  const isMeant = (name: string) => !name.startsWith(".") && !/\.(wants|requires)$/.test(name);
  return found.filter(({ name }) => isMeant(name)).sort((a, b) => (a.name < b.name ? -1 : 1));
}

const targetOf = (link: string): Promise<Stats> =>
  stat(link).catch((cause) => {
    throw new FlotillaError("file-unreadable", "broken symbolic link", { at: link, cause });
  });

function refuseDuplicateNames(units: readonly string[]): void {
  const seen = new Map<string, string>();
  for (const path of units) {
    const other = seen.get(basename(path));
    if (other !== undefined) throw givenTwice(basename(path), other, path);
    seen.set(basename(path), path);
  }
}

export const givenTwice = (name: string, one: string, other: string): FlotillaError =>
  new FlotillaError("unit-given-twice", `${name} is defined twice: ${one} and ${other}`, {
    hint: "unit names must be unique; remove or rename one of the files",
  });

/**
 * Returns a check that a path, with its links resolved, is below one of the roots. Otherwise the author of a directory could have
 * `apply` upload or print any file of this host. `.git` counts as outside, because CI systems keep credentials there.
 * The check throws "path-outside". It accepts a missing file, which the reader reports.
 */
export function createBoundary(roots: readonly string[]): (path: string) => void {
  // A link to /dev/null masks a drop-in.
  const allowed = [...roots, "/dev/null"]
    .filter((root) => existsSync(root))
    .map((root) => realpathSync.native(root));

  return (path) => {
    if (!existsSync(path)) return;

    const real = realpathSync.native(path);

    const contains = (root: string): boolean =>
      !relative(root, real)
        .split(sep)
        .some((part) => part === ".." || part === ".git");

    if (allowed.some(contains)) return;

    throw new FlotillaError("path-outside", `${path} resolves to ${real}, which is outside the directory`, {
      hint: `nothing was changed; copy it into the directory, or add --allow-path ${real}`,
    });
  };
}

/**
 * The template or values file that flotilla.toml names: relative to that file, or else a shipped one. A file that is only in the
 * current directory does not count, because the result would depend on where the command runs.
 * @throws FlotillaError `path-outside`, `settings-invalid`
 */
export async function locate(tree: Tree, name: string, at: string): Promise<string> {
  const own = isAbsolute(name) ? name : join(tree.directory, name);
  tree.expectInside(own);
  if (existsSync(own)) return own;
  if (!existsSync(name)) return name;

  const shipped = await findShippedDirectory();
  if (shipped !== undefined && /^(hooks\/)?[^/]+$/.test(name) && existsSync(join(shipped, name))) {
    return join(shipped, name);
  }

  throw new FlotillaError(
    "settings-invalid",
    `${name} is relative to the current directory, not to this file`,
    {
      at,
      hint: `write ${relative(tree.directory, name)}`,
    },
  );
}
