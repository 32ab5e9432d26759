import { dirname, join } from "node:path";
import { FlotillaError } from "../error.ts";
import { readSettings } from "../text-file.ts";
import { parseToml } from "../toml.ts";
import { findTemplate, readShipped } from "./find.ts";
import type { Settings } from "./parameter.ts";
import { type RenderedUnit, renderTemplate } from "./render.ts";

/**
 * The unit for a template on the command line: `redis.service.njk`, `--set port=6380`, `--values values.toml`. A --set wins
 * over the file; several for one name make a list. `files` are the paths of what belongs beside the unit.
 * @throws FlotillaError for every mistake in one of them
 */
export async function renderArgument(
  argument: string,
  sets: readonly string[],
  valuesFile?: string,
): Promise<RenderedUnit & { readonly files: readonly string[] }> {
  const template = await findTemplate(argument);
  const values = valuesFile === undefined ? {} : await readValues(valuesFile);
  const files = template.files.map((name) => join(dirname(template.source), name));
  return { ...renderTemplate(template, { ...values, ...parseSets(sets) }), files };
}

/** `name=value` of every --set; the value may be empty and may contain `=`. */
export function parseSets(sets: readonly string[]): Settings {
  const settings = new Map<string, string | string[]>();
  for (const set of sets) {
    const [, name, value = ""] = /^([^=]+)=([\s\S]*)$/.exec(set) ?? [];
    if (name === undefined)
      throw new FlotillaError("template-set-invalid", `--set ${set} is not NAME=VALUE`, {
        hint: "for example --set port=6380",
      });
    const before = settings.get(name);
    settings.set(name, before === undefined ? value : [before, value].flat());
  }
  return Object.fromEntries(settings);
}

/** From a file, or from one that ships: `hooks/redis-aof.toml`. */
async function readValues(file: string): Promise<Settings> {
  try {
    const text = (await readShipped(file)) ?? readSettings(file);
    const content: unknown = file.endsWith(".json") ? JSON.parse(text) : parseToml(text);
    if (typeof content === "object" && content !== null && !Array.isArray(content)) return { ...content };
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("template-values-unreadable", `cannot read values from ${file}`, { cause });
  }
  throw new FlotillaError("template-values-unreadable", `${file} holds no names with values`, {
    hint: 'write NAME = VALUE in TOML, or {"NAME": VALUE} in a .json file',
  });
}
