import { basename, dirname, join } from "node:path";
import { drbdWarnings } from "../compat/drbd.ts";
import { readReleases } from "../compat/released-templates.ts";
import { sharedKeyWarnings } from "../compat/shared-key.ts";
import { FlotillaError } from "../util/error.ts";
import { readSettings } from "../util/text-file.ts";
import { parseToml } from "../util/toml.ts";
import { findTemplate, isShippedFile, readShipped } from "./find.ts";
import { type RenderedUnit, renderTemplate } from "./render.ts";
import { parseTemplate, type Settings, splitWarnings, type Template } from "./template.ts";

interface Rendering extends RenderedUnit {
  /** The paths of the files that belong beside the unit. */
  readonly files: readonly string[];
  readonly warnings: readonly string[];
  /** The texts that earlier releases rendered from the same arguments. */
  earlier(): Promise<string[]>;
}

/**
 * The unit for a template on the command line: `redis.service.njk`, `--set port=6380`, `--values values.toml`. A --set wins
 * over the file; several for one name make a list.
 * @throws FlotillaError for every mistake in one of them
 */
export async function renderArgument(
  argument: string,
  sets: readonly string[] | Settings,
  valuesFile?: string,
): Promise<Rendering> {
  const template = await findTemplate(argument);
  const values = valuesFile === undefined ? {} : await valuesFor(template, valuesFile);
  const files = template.files.map((name) => join(dirname(template.source), name));
  const set = Array.isArray(sets) ? parseSets(sets) : (sets as Settings);
  const settings = { ...values, ...set };
  const rendered = renderTemplate(template, settings);
  return {
    ...rendered,
    files,
    warnings: [
      ...splitWarnings(template.parameters, settings),
      ...sharedKeyWarnings(rendered.text),
      ...drbdWarnings(rendered.text),
    ],
    earlier: () => renderEarlier(template, set, values, valuesFile),
  };
}

/** Renders with each release's version of the shipped template and hook. The user's own files are used as they are now. */
async function renderEarlier(
  template: Template,
  set: Settings,
  values: Settings,
  valuesFile = "",
): Promise<string[]> {
  const isShipped = await isShippedFile(`templates/${template.name}.njk`, template.text);
  const hook = `templates/hooks/${basename(valuesFile)}`;
  const isHook =
    valuesFile.endsWith(".toml") &&
    (await isShippedFile(hook, (await readShipped(valuesFile)) ?? readSettings(valuesFile)));
  return (await readReleases()).flatMap((release) => {
    const text = isShipped ? release[`templates/${template.name}.njk`] : template.text;
    const hookText = release[hook];
    if (text === undefined || (isHook && hookText === undefined)) return [];
    const earlier = parseTemplate(template.source, text);
    try {
      return renderTemplate(earlier, { ...(isHook ? parseToml(hookText ?? "") : values), ...set }, release)
        .text;
    } catch (error) {
      // A release that refuses these parameters cannot have rendered the unit.
      if (error instanceof FlotillaError) return [];
      throw error;
    }
  });
}

/** `name=value` of every --set; the value may be empty and may contain `=`. */
export function parseSets(sets: readonly string[]): Settings {
  const settings = new Map<string, string | string[]>();
  for (const set of sets) {
    const [, name, value = ""] = /^([^=]+)=([\s\S]*)$/.exec(set) ?? [];
    if (name === undefined)
      throw new FlotillaError("template-set-invalid", `invalid --set ${set}: expected NAME=VALUE`, {
        hint: "for example --set port=6380",
      });
    const before = settings.get(name);
    settings.set(name, before === undefined ? value : [before, value].flat());
  }
  return Object.fromEntries(settings);
}

/** A private copy of an earlier template lacks the parameters that today's hooks set, so it gets an earlier hook. */
async function valuesFor({ parameters }: Template, file: string): Promise<Settings> {
  const fits = (settings: Settings): boolean => Object.keys(settings).every((name) => name in parameters);
  const values = await readValues(file);
  if (fits(values) || (await readShipped(file)) === undefined) return values;
  const hooks = (await readReleases()).flatMap((release) => release[`templates/${file}`] ?? []);
  return hooks.map((text) => parseToml(text)).find(fits) ?? values;
}

/** From a file, or from one that ships: `hooks/redis-aof.toml`. */
async function readValues(file: string): Promise<Settings> {
  try {
    const text = (await readShipped(file)) ?? readSettings(file);
    const content: unknown = /\.json$/i.test(file) ? JSON.parse(text) : parseToml(text);
    if (typeof content === "object" && content !== null && !Array.isArray(content)) return { ...content };
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("template-values-unreadable", `cannot read values from ${file}`, { cause });
  }
  throw new FlotillaError(
    "template-values-unreadable",
    `${file} does not contain a table of names and values`,
    {
      hint: 'write NAME = VALUE in TOML, or {"NAME": VALUE} in a .json file',
    },
  );
}
