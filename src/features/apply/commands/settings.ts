// A directory of units may have a flotilla.toml, which says what state each unit should have, which templates to
// render, and which units the directory owns. This file parses it. Names may contain braces, as in `web@{1..3}`. Where
// an earlier release read a name differently, that reading is kept, so that an upgrade renames no instance.

import { expand } from "brace-expansion";
import { z } from "zod";
import type { DesiredState } from "../../../api/contract/unit.ts";
import { lineOfKey } from "../../../bootstrap/toml-lines.ts";
import type { Warning } from "../../../core/unit/parse-context.ts";
import { isTable, mayBeOnePath, type Settings } from "../../../template/template.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { describeFault } from "../../../util/faults.ts";
import { readSettings } from "../../../util/text-file.ts";
import { parseToml } from "../../../util/toml.ts";

/** A name or pattern, with the desired state that flotilla.toml gives it. */
export interface StatedUnits {
  readonly pattern: string;
  readonly desired: DesiredState;
  /** `flotilla.toml:3` */
  readonly at: string;
}

/** A unit that is rendered from a unit template. */
export interface RenderedSource {
  readonly template: string;
  readonly set: Settings;
  readonly values: readonly string[];
  readonly at: string;
}

/** The settings in flotilla.toml. */
export interface DirectorySettings {
  readonly states: readonly StatedUnits[];
  readonly rendered: readonly RenderedSource[];
  /** Names that belong to the directory; undefined: all of the cluster. */
  readonly owns: readonly string[] | undefined;
  readonly warnings: readonly Warning[];
}

/** Whether an earlier release has created `earlier`, such as `w@1`, where the file says `name`, such as `w@01`. */
type IsCreatedAs = (earlier: string, name: string) => boolean;

/** A name in a list, and the one without leading zeros that a deployed instance may have instead. */
interface Expanded {
  readonly name: string;
  readonly earlier: string;
  readonly at: string;
}

/** As the commands of these names: start, load and submit. */
const desiredBy = { start: "launched", load: "loaded", submit: "inactive" } as const;

const item = z.union([z.string(), z.number(), z.boolean(), z.record(z.string(), z.unknown())]);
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
        set: z.record(z.string(), z.union([item, z.array(item)])).default({}),
        values: z.union([z.string(), z.array(z.string())]).default([]),
      }),
    )
    .default([]),
});

/** @throws FlotillaError `settings-invalid`, with the line of each fault */
export function readDirectorySettings(path: string, isCreatedAs?: IsCreatedAs): DirectorySettings {
  try {
    return parseDirectorySettings(readSettings(path), path, isCreatedAs);
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("settings-invalid", describeError(cause).trim(), { at: path });
  }
}

export function parseDirectorySettings(
  text: string,
  path: string,
  isCreatedAs: IsCreatedAs = () => false,
): DirectorySettings {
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

  const expandList = (list: readonly string[], at: string): Expanded[] =>
    list.flatMap((given) => {
      const names = expandBraces(given, at, room);
      const earlier = expandBraces(withoutLeadingZeros(given), at, room);
      room -= names.length;
      return names.map((name, index) => ({ name, earlier: earlier[index] ?? name, at }));
    });

  const stated = (["start", "load", "submit"] as const).flatMap((verb) =>
    expandList(lists[verb], placeOf([verb])).map((one) => ({ ...one, desired: desiredBy[verb] })),
  );

  const named = new Set(stated.map(({ name }) => name));

  // Renaming an instance would start a second one with other data, and let --prune destroy the first.
  const keepsName = ({ name, earlier }: Expanded): boolean =>
    earlier !== name && !named.has(earlier) && isCreatedAs(earlier, name);

  const patternOf = (one: Expanded): string => (keepsName(one) ? one.earlier : one.name);

  return {
    states: stated.map((one) => ({ pattern: patternOf(one), desired: one.desired, at: one.at })),
    warnings: stated.filter(keepsName).map(({ name, earlier, at }) => ({
      at,
      message: `${name} is taken as ${earlier}, which an earlier release created without the leading zeros; remove the zeros from the range, or destroy ${earlier}`,
    })),
    rendered: render.map(({ template, set, values }, index) => ({
      template,
      set: Object.fromEntries(Object.entries(set).map(([name, value]) => [name, asSetting(value)])),
      values: [values].flat(),
      at: placeOf(["render", index]),
    })),
    owns: owns && expandList(owns, placeOf(["owns"])).map(patternOf),
  };
}

/**
 * Released versions passed each value as a --set, so directories rely on `name = 5` being a string and on `arguments = ["-n 5"]`
 * being split. An empty list and `["/opt/my app/run"]` have no such form, and stay lists.
 */
function asSetting(value: unknown): unknown {
  if ([value].flat().some(isTable)) return value;

  const items = [value].flat().map(String);
  const [only = ""] = items;
  const isOnePath = Array.isArray(value) && mayBeOnePath(only) && /^\S+ [\w ]+\//.test(only);
  return items.length === 1 && !isOnePath ? only : items;
}

const RANGE_MAX = 1_000;

/** For all lists of a flotilla.toml together. */
export const NAMES_MAX = 10_000;

/**
 * Expands braces as a shell does: `app@{1..3}` is `app@1`, `app@2` and `app@3`; `{web,db}.service` is both. `room` is the
 * unused part of NAMES_MAX. `{08..10}` keeps its zeros.
 * @throws FlotillaError `settings-invalid`
 */
export function expandBraces(text: string, at?: string, room = NAMES_MAX): string[] {
  const refuse = (problem: string, hint: string): never => {
    throw new FlotillaError("settings-invalid", `${text}: ${problem}`, { at, hint });
  };

  if (/\{[^{}]*\{/.test(text)) refuse("braces cannot be nested", "write a separate entry for each group");

  const checked = text.replace(/\{([^{}]*)\}/g, (group, inside: string) => {
    // Unlike in a shell, `{a}` is `a`.
    if (!inside.includes("..")) return inside.includes(",") ? group : inside;

    const [, from, to] = /^(\d{1,15})\.\.(\d{1,15})$/.exec(inside) ?? [];
    const length = Number(to) - Number(from) + 1;
    if (!(length > 0)) {
      refuse(`${group} is not a valid range`, "write two numbers in ascending order: {1..3}");
    }

    if (length > RANGE_MAX) {
      refuse(`the range exceeds the limit of ${RANGE_MAX} names`, "split it into several ranges");
    }

    return group;
  });

  // A backslash is part of a unit name, as in `\x2d`, and escapes nothing.
  const names = expand(checked.replaceAll("\\", "\\\\"), {
    max: room + 1,
    maxLength: Number.POSITIVE_INFINITY,
  });

  if (names.length > room) {
    refuse(
      `the file exceeds the limit of ${NAMES_MAX} names`,
      "split the directory, and give each part its own owns list",
    );
  }

  // A shell drops an empty word, but here it is a mistake that the caller reports.
  return names.length > 0 ? names : [""];
}

/** Turns `{01..03}` into `{1..3}`. */
const withoutLeadingZeros = (text: string): string =>
  text.replace(/\{0*(\d{1,15})\.\.0*(\d{1,15})\}/g, "{$1..$2}");
