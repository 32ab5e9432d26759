import { z } from "zod";
import type { DesiredState } from "../../api/contract/contract.ts";
import { lineOfKey } from "../../bootstrap/toml-lines.ts";
import { describeError, FlotillaError } from "../../error.ts";
import { describeFault } from "../../faults.ts";
import { mayBeOnePath, type Settings, type Value } from "../../template/parameter.ts";
import { readSettings } from "../../text-file.ts";
import { parseToml } from "../../toml.ts";
import { expandBraces, NAMES_MAX } from "./braces.ts";

/** Names and patterns of units for which a directory states the desired state. */
export interface StatedUnits {
  readonly pattern: string;
  readonly desired: DesiredState;
  /** `flotilla.toml:3` */
  readonly at: string;
}

/** A unit that is made of a unit template. */
export interface RenderedSource {
  readonly template: string;
  readonly set: Settings;
  readonly values: string | undefined;
  readonly at: string;
}

/** What flotilla.toml says. */
export interface DirectorySettings {
  readonly states: readonly StatedUnits[];
  readonly rendered: readonly RenderedSource[];
  /** Names that belong to the directory; undefined: all of the cluster. */
  readonly owns: readonly string[] | undefined;
}

/** As the commands of these names: start, load and submit. */
const desiredBy = { start: "launched", load: "loaded", submit: "inactive" } as const;

const scalar = z.union([z.string(), z.number(), z.boolean()]);
const names = z.array(z.string().min(1)).default([]);
const schema = z.strictObject({
  start: names,
  load: names,
  submit: names,
  owns: z.array(z.string().min(1)).optional(),
  render: z
    .array(
      z.strictObject({
        template: z.string().min(1),
        set: z.record(z.string(), z.union([scalar, z.array(scalar)])).default({}),
        values: z.string().optional(),
      }),
    )
    .default([]),
});

/** @throws FlotillaError `settings-invalid`, with the line of each fault */
export function readDirectorySettings(path: string): DirectorySettings {
  try {
    return parseDirectorySettings(readSettings(path), path);
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("settings-invalid", describeError(cause).trim(), { at: path });
  }
}

export function parseDirectorySettings(text: string, path: string): DirectorySettings {
  const parsed = schema.safeParse(parseToml(text));
  const placeOf = (key: readonly PropertyKey[]) => `${path}:${lineOfKey(text, key)}`;
  if (!parsed.success) {
    const [first, ...others] = parsed.error.issues.map((fault) => ({
      at: placeOf(fault.path),
      message: describeFault(fault),
    }));
    const message = [first?.message, ...others.map(({ at, message }) => `${at}: ${message}`)].join("\n");
    throw new FlotillaError("settings-invalid", message, {
      at: first?.at ?? path,
      hint: "valid keys are start, load, submit, owns, and [[render]] with template, set and values",
    });
  }
  const { render, owns, ...lists } = parsed.data;
  let room = NAMES_MAX;
  const expand = (list: readonly string[], at: string): string[] =>
    list.flatMap((given) => {
      const expanded = expandBraces(given, at, room);
      room -= expanded.length;
      return expanded;
    });
  return {
    states: (["start", "load", "submit"] as const).flatMap((verb) => {
      const at = placeOf([verb]);
      return expand(lists[verb], at).map((pattern) => ({ pattern, desired: desiredBy[verb], at }));
    }),
    rendered: render.map(({ template, set, values }, index) => ({
      template,
      set: Object.fromEntries(Object.entries(set).map(([name, value]) => [name, asSetting(value)])),
      values,
      at: placeOf(["render", index]),
    })),
    owns: owns && expand(owns, placeOf(["owns"])),
  };
}

/**
 * Released versions passed each value as a --set, so directories rely on `name = 5` being a string and on `arguments = ["-n 5"]`
 * being split. An empty list and `["/opt/my app/run"]` have no such form, and stay lists.
 */
function asSetting(value: Value): string | string[] {
  const items = [value].flat().map(String);
  const [only = ""] = items;
  const isOnePath = Array.isArray(value) && mayBeOnePath(only) && /^\S+ [\w ]+\//.test(only);
  return items.length === 1 && !isOnePath ? only : items;
}
