// A user names a unit template either by its path, or by the name of one that comes with Flotilla. This file finds and
// reads it, and the other files that are shipped in templates/.

import { access, readdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { FlotillaError } from "../util/error.ts";
import { readSettings } from "../util/text-file.ts";
import { isTemplateFile } from "./file-name.ts";
import { parseTemplate, type Template } from "./template.ts";

/** A directory may still name a template that is no longer shipped, so the error says what replaces it. */
const successors: ReadonlyMap<string, string> = new Map([
  ["btrfs-backup.service", "DataStandby=btrfs"],
  ["btrfs-restore.service", "DataStandby=btrfs"],
  ["drbd.service", "DataStandby=sync"],
  ["drbd.mount", "DataStandby=sync"],
  ["drbd-primary.service", "DataStandby=sync"],
]);

/**
 * The template at a path, or the shipped one of that name, with or without `.njk`.
 * @throws FlotillaError `template-not-found`, `template-front-matter`
 */
export async function findTemplate(argument: string): Promise<Template> {
  const ownFile = await readIfThere(argument);
  if (ownFile !== undefined && isTemplateFile(argument)) return parseTemplate(argument, ownFile);

  const directory = await shippedDirectory();
  const name = argument.replace(/\.njk$/, "");
  const file = join(directory, `${name}.njk`);
  const shipped = /[/\\]/.test(argument) ? undefined : await readIfThere(file);
  if (shipped !== undefined) return parseTemplate(file, shipped);

  const successor = successors.get(name);
  if (successor) {
    throw new FlotillaError(
      "template-not-found",
      `the template ${name} was removed; Data= with ${successor} replaces it`,
      {
        hint: "deployed units keep running: use the files of flotillactl export in place of the template, or convert the service (docs/reference/upgrades.md#removed-templates)",
      },
    );
  }

  const names = (await shippedFiles(directory)).map((one) => one.replace(/\.njk$/, ""));
  throw new FlotillaError("template-not-found", `no such template: ${argument}`, {
    hint: `specify the path of a .njk or .j2 file, or a built-in template: ${names.join(", ")}`,
  });
}

/** All templates that come with Flotilla, by name. */
export async function listTemplates(): Promise<Template[]> {
  const directory = await shippedDirectory();
  const files = await shippedFiles(directory);
  return Promise.all(
    files.map(async (name) => {
      const file = join(directory, name);
      return parseTemplate(file, readSettings(file));
    }),
  );
}

/** Reads a shipped hook file. Returns undefined if there is none, or if the current directory has a file of that name. */
export async function readShipped(name: string): Promise<string | undefined> {
  if (!/^hooks\/[\w-]+\.toml$/.test(name)) return undefined;
  if ((await readIfThere(name)) !== undefined) return undefined;
  return readIfThere(join(await shippedDirectory(), name));
}

/** Whether Flotilla ships the text under the given path, such as `templates/redis.service.njk`. */
export async function isShippedFile(path: string, text: string): Promise<boolean> {
  const directory = await findShippedDirectory();
  return directory !== undefined && (await readIfThere(join(directory, "..", path))) === text;
}

async function shippedFiles(directory: string): Promise<string[]> {
  return (await readdir(directory)).filter(isTemplateFile).sort();
}

/** `templates/` beside `src/` or `dist/`, whichever this module runs from. */
export async function findShippedDirectory(): Promise<string | undefined> {
  const start = dirname(fileURLToPath(import.meta.url));
  for (let directory = start; directory !== dirname(directory); directory = dirname(directory)) {
    const candidate = join(directory, "templates");
    const isThere = await access(join(candidate, "redis.service.njk")).then(
      () => true,
      () => false,
    );
    if (isThere) return candidate;
  }

  return undefined;
}

async function shippedDirectory(): Promise<string> {
  const directory = await findShippedDirectory();
  if (directory !== undefined) return directory;

  throw new FlotillaError("templates-missing", "Flotilla's templates/ directory is missing", {
    hint: "specify the template by path, or reinstall Flotilla",
  });
}

async function readIfThere(file: string): Promise<string | undefined> {
  try {
    return readSettings(file);
  } catch (error) {
    if (error instanceof FlotillaError) throw error;
    if (error instanceof Error && "code" in error && (error.code === "ENOENT" || error.code === "EISDIR")) {
      return undefined;
    }

    throw new FlotillaError("template-unreadable", `cannot read ${file}`, { cause: error });
  }
}
