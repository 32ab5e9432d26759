// Bootstrap keeps the cluster's keys beside cluster.toml, which is often in a project's directory. They must reach no image or artifact.

import { existsSync, readdirSync, statSync } from "node:fs";
import { join, posix, relative, resolve } from "node:path";
import { readSettings } from "../../../util/text-file.ts";
import type { Finding } from "../decisions/compose/findings.ts";
import type { Build } from "../decisions/compose/images.ts";

export const isStateDirectory = (path: string): boolean =>
  path.endsWith(".flotilla") && existsSync(join(path, "state.json"));

const wildcards: Readonly<Record<string, string>> = {
  "**/": "(.*/)?",
  "**": ".*",
  "*": "[^/]*",
  "?": "[^/]",
};

/** As in .dockerignore: the last pattern that matches the path or a directory above it decides. */
function isIgnored(patterns: string, path: string): boolean {
  const matches = (line: string): boolean => {
    const pattern = posix.normalize(line.replace(/^!/, "")).replace(/^\/|\/$/g, "");
    const source = pattern.replace(/\*\*\/?|\W/g, (part) => wildcards[part] ?? `\\${part}`);
    return new RegExp(`^${source}(/|$)`).test(path);
  };

  const lines = patterns.split("\n").map((line) => line.trim());
  return lines.findLast(matches)?.startsWith("!") === false;
}

/** The state directories in the context `root`, relative to it. `directory` is that of the project. */
function stateDirectoriesIn(root: string, directory: string): string[] {
  if (!statSync(root, { throwIfNoEntry: false })?.isDirectory()) return [];

  return [...new Set([root, resolve(directory)])]
    .flatMap((parent) => readdirSync(parent).map((name) => join(parent, name)))
    .filter(isStateDirectory)
    .map((path) => relative(root, path))
    .filter((path) => !path.startsWith("../"));
}

/** No ignore file is relied on for an additional context. */
export const findKeysInOtherContexts = (directory: string, { at, otherContexts }: Build): Finding[] =>
  [...otherContexts]
    .filter(([, path]) => stateDirectoriesIn(resolve(directory, path), directory).length > 0)
    .map(([name]) => ({
      kind: "error",
      at,
      message: `the additional context ${name} contains the cluster's keys; name a subdirectory`,
    }));

/** Reports the state directories that `COPY . .` would put into the image. */
export function findKeysInContext(directory: string, { at, context, dockerfile }: Build): Finding[] {
  const root = resolve(directory, context);

  // Which of these files applies depends on the engine.
  const own = resolve(directory, dockerfile ?? join(context, "Dockerfile"));
  const others = [join(root, ".containerignore"), `${own}.dockerignore`, `${own}.containerignore`];
  const files = [join(root, ".dockerignore"), ...others.filter((file) => existsSync(file))];

  return stateDirectoriesIn(root, directory).flatMap((path) =>
    files
      .filter((file) => !existsSync(file) || !isIgnored(readSettings(file), `${path}/ca.key`))
      .map((file) => ({
        kind: "error" as const,
        at,
        message: `the build could copy the cluster's keys into the image; add the line ${path} to ${file}`,
      })),
  );
}
