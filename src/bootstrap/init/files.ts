// The work of `flotillactl init` in the current directory. It finds an existing Compose project, creates the new files
// without replacing any, and keeps keys and passwords out of container images and git.

import {
  appendFileSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { composeFilesIn } from "../../features/containers/commands/compose-files.ts";
import {
  filesBelow,
  findSecretFiles,
  ignorePattern,
} from "../../features/containers/commands/secret-files.ts";
import { syncPath } from "../../util/durable-file.ts";
import { FlotillaError } from "../../util/error.ts";
import { readSettings } from "../../util/text-file.ts";

export interface NewFile {
  readonly path: string;
  readonly text: string;
  readonly isSecret?: true;
}

/** Unlike existsSync, this finds a broken link. */
export const isTaken = (path: string): boolean => lstatSync(path, { throwIfNoEntry: false }) !== undefined;

/** The Compose file of the directory, or else those of its subdirectories. The paths are relative to it. */
export function findComposeFiles(directory: string): string[] {
  // The callers take the directory of a file for that of its project.
  const fileIn = (folder: string): string | undefined => {
    const file = composeFilesIn(join(directory, folder)).find((name) => dirname(name) === ".");
    return file && join(folder, file);
  };

  const own = fileIn(".");
  if (own !== undefined) return [own];

  // A hidden directory, such as .devcontainer, holds no application.
  const folders = readdirSync(directory).filter((name) => !name.startsWith("."));
  return folders.sort().flatMap((folder) => fileIn(folder) ?? []);
}

/** Creates all files or none, and replaces nothing. @throws FlotillaError `file-not-written` */
export function createFiles(directory: string, files: readonly NewFile[]): void {
  const created: string[] = [];
  for (const { path, text, isSecret } of files) {
    const at = join(directory, path);
    try {
      const parent = mkdirSync(dirname(at), { recursive: true });
      if (parent !== undefined) created.push(parent);
      if (!isTaken(at)) created.push(at);
      writeFileSync(at, text, { flag: "wx", mode: isSecret ? 0o600 : 0o666, flush: true });
      syncPath(dirname(at));
    } catch (cause) {
      for (const one of created) rmSync(one, { recursive: true, force: true });
      throw new FlotillaError("file-not-written", "cannot create the file", { at: path, cause });
    }
  }
}

/**
 * Keeps these names out of the images that are built from the directory. Podman ignores .dockerignore if .containerignore exists.
 * Returns the files that got new lines. @throws FlotillaError `file-not-written`
 */
export function excludeFromImages(directory: string, names: readonly string[]): string[] {
  const files = [".dockerignore", ".containerignore"].filter(
    (file, index) => index === 0 || existsSync(join(directory, file)),
  );

  return files.filter((file) =>
    addLines(directory, file, "# The cluster's file and keys belong in no image.", names),
  );
}

/** Returns the files that got new lines. @throws FlotillaError `file-not-written` */
export function excludeFromGit(directory: string): string[] {
  const usual = ["*.env", "*.password", "auth.json"];
  const others = filesBelow(directory, findSecretFiles(directory, "git")).filter(
    (path) => !/(\.env|\.password|(^|\/)auth\.json|(^|\/)cluster\.toml)$/.test(path),
  );

  const lines = [...usual, ...others.map((path) => `/${ignorePattern(path)}`)];
  return addLines(directory, ".gitignore", "# Passwords stay out of git.", lines) ? [".gitignore"] : [];
}

/** Appends the lines that the file lacks, below a comment. Returns whether there were any. */
function addLines(directory: string, file: string, comment: string, lines: readonly string[]): boolean {
  const at = join(directory, file);
  try {
    const text = existsSync(at) ? readSettings(at) : "";
    const missing = lines.filter((line) => !text.split(/\r?\n/).includes(line));
    if (missing.length === 0) return false;

    appendFileSync(at, [...(text === "" ? [] : [""]), comment, ...missing, ""].join("\n"), { flush: true });
    return true;
  } catch (cause) {
    throw new FlotillaError("file-not-written", `cannot add ${lines.join(", ")}`, { at: file, cause });
  }
}
