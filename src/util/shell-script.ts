// Shell scripts are files of their own in src/, so that they can be read and checked as shell. This file loads one,
// from the source tree or from the bundle, and fills in its placeholders.

import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";

/** Defined in bundles, which have no src/ beside them: see bundle-scripts.mjs. */
declare const FLOTILLA_SCRIPTS: Readonly<Record<string, string>> | undefined;

type ScriptPath = `${string}/${string}.sh`;

const texts = new Map(typeof FLOTILLA_SCRIPTS === "undefined" ? [] : Object.entries(FLOTILLA_SCRIPTS));

function textOf(path: ScriptPath): string {
  const known = texts.get(path);
  if (known !== undefined) return known;
  if (typeof FLOTILLA_SCRIPTS !== "undefined") throw new Error(`src/${path} is not in the bundle`);

  const text = readFileSync(new URL(`../${path}`, import.meta.url), "utf8");
  texts.set(path, text);
  return text;
}

/**
 * Returns the text of a shell script, with each `@NAME@` replaced by `values.NAME`. `path` is relative to src/.
 * Values are inserted as they are: the caller quotes them, and they are not searched for further placeholders.
 */
export function shellScript(
  path: ScriptPath,
  values: Readonly<Record<string, string | number>> = {},
): string {
  return textOf(path).replace(/@([A-Z][A-Z0-9_]*)@/g, (placeholder, name: string) => {
    const value = values[name];
    if (value === undefined) throw new Error(`src/${path}: no value for ${placeholder}`);
    return String(value);
  });
}

/** Precedes a script with the functions durable_rename and durable_write. */
export const withDurableWrites = (script: string): string => `${textOf("util/durable.sh")}${script}`;

/** A number that changes with the script. A unit's files are pushed again only when their version differs from that on the machine. */
export const scriptVersion = (script: string): number =>
  createHash("sha256").update(script).digest().readUInt32BE();
