import { readFileSync } from "node:fs";

/** Defined in bundles, which have no src/ beside them: see bundle-scripts.mjs. */
declare const FLOTILLA_SCRIPTS: Readonly<Record<string, string>> | undefined;

/** Returns the text of a shell script. `path` is relative to src/. */
export function shellScript(path: `${string}/${string}.sh`): string {
  if (typeof FLOTILLA_SCRIPTS === "undefined") return readFileSync(new URL(path, import.meta.url), "utf8");
  const text = FLOTILLA_SCRIPTS[path];
  if (text === undefined) throw new Error(`src/${path} is not in the bundle`);
  return text;
}
