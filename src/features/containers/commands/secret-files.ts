// Users keep passwords in files beside their projects. This file finds those that Flotilla reads as secrets, so that builds
// leave them out and `init` has git ignore them. Compose's .env and env_file do not count, because a Dockerfile may need them.

import { existsSync, readdirSync, realpathSync, statSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { readSettings } from "../../../util/text-file.ts";
import { composeFileNames } from "../options/compose.ts";
import { isStateDirectory } from "./cluster-keys.ts";
import { convertIn } from "./compose-files.ts";

/** The names in Secret= and DataSecret=. */
export const secretsNamedIn = (unitText: string): string[] =>
  [...unitText.replace(/\\\r?\n/g, " ").matchAll(/^[ \t]*(?:Data)?Secret[ \t]*=(.*)/gm)].flatMap(
    ([, names = ""]) => names.match(/[^\s"']+/g) ?? [],
  );

const isFile = (path: string): boolean => existsSync(path) && statSync(path).isFile();

/** A build context may have directories that this user cannot read. Neither can the build. */
function entriesOf(folder: string): string[] {
  try {
    return readdirSync(folder).map((name) => join(folder, name));
  } catch (error) {
    if (["ENOENT", "ENOTDIR", "EACCES"].includes((error as NodeJS.ErrnoException).code ?? "")) return [];
    throw error;
  }
}

function secretFilesIn(folder: string): string[] {
  const entries = entriesOf(folder);
  const has = (name: string): boolean => entries.includes(join(folder, name));

  const units = [
    ...entries.filter((path) => /\.(service|container|mount|socket|timer)$/.test(path)),
    ...entries.filter((path) => /\.\w+\.d$/.test(path)).flatMap(entriesOf),
  ];

  const project = composeFileNames.find(has);

  // The cluster file may have the token of a webhook, and names the passwords of fencing devices as "@FILE".
  const isCluster = has("cluster.toml") && entries.some(isStateDirectory);
  const ofDevices = isCluster ? readSettings(join(folder, "cluster.toml")).match(/(?<=["']@)[^"'\n]+/g) : [];

  return [
    "restic.env",
    ...units.filter(isFile).flatMap((path) => secretsNamedIn(readSettings(path))),
    ...(project ? convertIn(folder, project).secretFiles : []),
    ...(has("flotilla.toml") ? entries.filter((path) => path.endsWith(".password")) : []),
    ...(isCluster ? ["cluster.toml", ...(ofDevices ?? [])] : []),
  ].map((path) => resolve(folder, path));
}

/** The secret files of the projects and units in a directory and in its immediate subdirectories. They need not exist. */
export function findSecretFiles(directory: string): string[] {
  const root = resolve(directory);
  const folders = entriesOf(root).filter((path) => !/\/(\.[^/]*|node_modules)$/.test(path));
  return [root, ...folders].flatMap(secretFilesIn);
}

/** Those of the files that exist below `root`, relative to it. For a link, its target counts too. */
export function filesBelow(root: string, paths: readonly string[]): string[] {
  if (!existsSync(root)) return [];

  const found = paths
    .filter(isFile)
    .flatMap((path) => [relative(root, path), relative(realpathSync(root), realpathSync(path))]);
  return [...new Set(found)].filter((path) => !path.startsWith("../")).sort();
}

/** The path as a pattern of .gitignore or .dockerignore. */
export const ignorePattern = (path: string): string => path.replace(/[\\*?[\]]|^[!#]/g, "\\$&");
