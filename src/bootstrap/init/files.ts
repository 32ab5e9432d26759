// The work of `flotillactl init` in the current directory. It finds an existing Compose project, creates the new files
// without replacing any, and keeps the cluster's keys out of container images.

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

  return files.filter((file) => {
    const at = join(directory, file);
    try {
      const text = existsSync(at) ? readSettings(at) : "";
      const missing = names.filter((name) => !text.split(/\r?\n/).includes(name));
      const lines = ["# The cluster's file and keys belong in no image.", ...missing, ""];

      if (missing.length > 0) {
        appendFileSync(at, [...(text === "" ? [] : [""]), ...lines].join("\n"), { flush: true });
      }

      return missing.length > 0;
    } catch (cause) {
      throw new FlotillaError("file-not-written", `cannot add ${names.join(" and ")}`, { at: file, cause });
    }
  });
}
