// Users keep passwords in files beside their projects. This file finds those that Flotilla reads as secrets, so that builds
// leave them out and `init` has git ignore them. Builds keep Compose's .env and env_file, because a Dockerfile may need them.

import { type Dirent, existsSync, readdirSync, realpathSync, statSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { readSettings } from "../../../util/text-file.ts";
import { composeFileNames } from "../options/compose.ts";
import { isStateDirectory } from "./cluster-keys.ts";
import { convertIn } from "./compose-files.ts";

/** The names in Secret= and DataSecret=. */
export const secretsNamedIn = (unitText: string): string[] =>
  [...unitText.replace(/\\\r?\n/g, " ").matchAll(/^[ \t]*(?:Data)?Secret[ \t]*=(.*)/gm)].flatMap(
    ([, names = ""]) => (names.match(/[^\s"']+/g) ?? []).map((word) => word.replace(/\/?(:.*)?$/, "")),
  );

const isFile = (path: string): boolean => existsSync(path) && statSync(path).isFile();

const unreadable = ["ENOENT", "ENOTDIR", "EACCES", "file-unreadable", "file-not-text", "file-too-large"];

/** A build context may contain anything. What this client cannot read is no part of a unit or a project that it applies. */
function ifReadable<T>(read: () => readonly T[]): readonly T[] {
  try {
    return read();
  } catch (error) {
    if (unreadable.includes((error as NodeJS.ErrnoException).code ?? "")) return [];
    throw error;
  }
}

const listing = (folder: string): readonly Dirent[] =>
  ifReadable(() => readdirSync(folder, { withFileTypes: true }));

const entriesOf = (folder: string): string[] => listing(folder).map(({ name }) => join(folder, name));

type Reader = "build" | "git";

function secretFilesOfProject(folder: string, project: string, reader: Reader): readonly string[] {
  const { secretFiles, environmentFiles } = convertIn(folder, project);
  return reader === "git" ? [...secretFiles, ...environmentFiles] : secretFiles;
}

function secretFilesIn(folder: string, reader: Reader): string[] {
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
    ...units.filter(isFile).flatMap((path) => ifReadable(() => secretsNamedIn(readSettings(path)))),
    ...(project ? ifReadable(() => secretFilesOfProject(folder, project, reader)) : []),
    ...(has("flotilla.toml") ? entries.filter((path) => path.endsWith(".password")) : []),
    ...(isCluster ? ["cluster.toml", ...(ofDevices ?? [])] : []),
  ].map((path) => resolve(folder, path));
}

/** Units are often in a directory such as deploy/production/db. The limit keeps the search short in a large repository. */
const DEPTH_MAX = 4;

function foldersFrom(folder: string, depth: number): string[] {
  const below = (depth > 0 ? listing(folder) : []).filter(
    (entry) => entry.isDirectory() && !/^(\.|node_modules$)/.test(entry.name),
  );
  return [folder, ...below.flatMap(({ name }) => foldersFrom(join(folder, name), depth - 1))];
}

/** The secret files of the projects and units in and below a directory. They need not exist. */
export const findSecretFiles = (directory: string, reader: Reader): string[] =>
  foldersFrom(resolve(directory), DEPTH_MAX).flatMap((folder) => secretFilesIn(folder, reader));

/** Those of the files that exist below `root`, relative to it. For a link, its target counts too. */
export function filesBelow(root: string, paths: readonly string[]): string[] {
  if (!existsSync(root)) return [];

  const found = paths
    .filter(isFile)
    .flatMap((path) => [relative(root, path), relative(realpathSync(root), realpathSync(path))]);
  return [...new Set(found)].filter((path) => !path.startsWith("../")).sort();
}

/** The path as a pattern of .gitignore or .dockerignore. Podman 4 passes characters such as + on to a regular expression. */
export const ignorePattern = (path: string): string => path.replace(/[\\*?[\]+(){}|^]|^[!#]/g, "\\$&");
