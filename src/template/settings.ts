// The values for a template come from its defaults, from values files and from --set. This file reads and merges these
// layers, and renders the unit with the result. Start at `renderArgument`.

import { basename, dirname, join } from "node:path";
import { digestOf } from "../util/digest.ts";
import { FlotillaError, hasCode } from "../util/error.ts";
import { expectShallow } from "../util/nesting.ts";
import { readSettings } from "../util/text-file.ts";
import { parseToml } from "../util/toml.ts";
import { findUnescaped, findUnescapedResults, findUnexpanded } from "./escaping.ts";
import { expandValues, withReferences } from "./expansion.ts";
import { findFileFaults, isYaml, type Layer } from "./file-faults.ts";
import { isJinjaFile } from "./file-name.ts";
import { mapLeaves, TaggedText, withoutExpansion } from "./file-values.ts";
import { findTemplate, isShippedFile, listTemplates, readShipped } from "./find.ts";
import { required } from "./language/values.ts";
import { type ParsedValues, quoteInexactNumbers, withWholeFloats } from "./numbers.ts";
import { variablesOf } from "./plain.ts";
import { type RenderedUnit, renderTemplate } from "./render.ts";
import { renderingRevisions } from "./revisions.ts";
import { isTable, type Settings, type Template } from "./template.ts";

export interface Rendering extends RenderedUnit {
  /** The template, if it comes with Flotilla. */
  readonly shipped: Template | undefined;
  /** The paths of the files that belong beside the unit. */
  readonly files: readonly string[];
  readonly warnings: readonly string[];
  /** The digest of all that the user has given. It stays the same when a shipped template or hook changes. */
  readonly inputs: string;
}

/**
 * The unit for a template on the command line: `redis.service.njk`, `--set port=6380`, `--values values.toml`. A --set wins
 * over the files, and a later file over an earlier one. Several --set for one name make a list.
 * @throws FlotillaError for every mistake in one of them
 */
export async function renderArgument(
  argument: string,
  sets: readonly string[] | Settings,
  valuesFiles: string | readonly string[] = [],
): Promise<Rendering> {
  const template = await findTemplate(argument);
  const isShipped = await isShippedFile(`templates/${template.name}.njk`, template.text);
  const files = await Promise.all([valuesFiles].flat().map((file) => readLayer(template, file)));
  const set = Array.isArray(sets) ? parseSets(sets) : (sets as Settings);

  const siblings = isShipped && files.length > 0 ? await listTemplates() : [];

  try {
    return renderLayers(template, files, set, isShipped, siblings);
  } catch (error) {
    // The user can change the parameters, but not a line of a shipped template.
    if (!isShipped || !hasCode(error, "template-render")) throw error;
    throw new FlotillaError("template-parameter-invalid", error.message, { at: argument, hint: error.hint });
  }
}

function renderLayers(
  template: Template,
  files: readonly Layer[],
  set: Settings,
  isShipped: boolean,
  siblings: readonly Template[],
): Rendering {
  const all = mergeLayers(files, set);
  const isJinja = isJinjaFile(template.source);
  const direct = template.isPlain ? [...variablesOf(template).keys()] : Object.keys(template.parameters);
  const used = isJinja ? withReferences(direct, all) : direct;

  // A file may serve several templates, so keys that this one lacks are left out. A hook is for one template only.
  const layers = files.map((one) =>
    one.hook ? one : { ...one, values: pick(one.values, (name) => direct.includes(name)) },
  );

  const given = pick(mergeLayers(layers, set), (name) => direct.includes(name) || !used.includes(name));
  const warnings = new Set<string>();
  const warn = (message: string): void => void warnings.add(message);

  const settings = isJinja
    ? expandValues(Object.keys(given), { ...defaultsOf(template), ...all }, { set, warn })
    : withoutExpansion(given);

  // The type of a declared parameter is checked even if the template does not read it.
  if (!template.isPlain) Object.values(settings).flat().forEach(required);
  const typed = Object.keys(settings).filter((name) => !Object.hasOwn(set, name));
  const printed = new Map<string, number>();

  const rendered = renderTemplate(template, settings, {
    typed,
    warn,
    onOutput: (text, line) => printed.set(text, line),
  });

  const isOwnNunjucks = !isShipped && !isJinja;
  const faults = [
    ...files.flatMap((one) =>
      one.hook ? [] : findFileFaults(one, { template, isShipped, siblings, used, all, printed }),
    ),
    ...(isOwnNunjucks ? findUnescaped(template, settings, rendered.text, printed) : []),
    ...(isOwnNunjucks ? findUnescapedResults(template, settings, rendered.text, printed) : []),
    ...(isShipped && template.name === "instance@.service" ? findUnexpanded(rendered.text) : []),
  ];

  if (faults.length > 0) {
    throw new FlotillaError("template-parameter-invalid", faults.join("\n"), {
      at: isShipped ? template.name : template.source,
    });
  }

  return {
    ...rendered,
    inputs: digestOf([
      basename(template.source),
      renderingRevisions[isShipped ? template.name : "own"] ?? 0,
      isShipped || template.text,
      files.map(
        ({ hook, values }) =>
          hook ??
          mapLeaves(
            pick(values, (name) => used.includes(name)),
            describeLeaf,
          ),
      ),
      mapLeaves(set, describeLeaf),
    ]),
    shipped: isShipped ? template : undefined,
    files: template.files.map((name) => join(dirname(template.source), name)),
    warnings: isShipped ? [] : [...warnings],
  };
}

/** JSON alone would confuse 2.0 with 2, and a text with tags with one that is marked as !unsafe. */
function describeLeaf(leaf: unknown): unknown {
  if (leaf instanceof TaggedText) return ["tagged", leaf.text];
  return [typeof leaf, leaf instanceof Date ? leaf.toISOString() : String(leaf)];
}

/** Tables are merged key by key. Any other value is replaced. */
const merge = (base: Settings, overrides: Settings): Settings =>
  Object.fromEntries(
    Object.entries({ ...base, ...overrides }).map(([name, value]) => {
      const [before, after] = [base[name], overrides[name]];
      return [name, isTable(after) ? merge(isTable(before) ? before : {}, after) : value];
    }),
  );

const mergeLayers = (layers: readonly Layer[], set: Settings): Settings =>
  [...layers.map(({ values }) => values), set].reduce(merge, {});

const pick = (settings: Settings, isWanted: (name: string) => boolean): Settings =>
  Object.fromEntries(Object.entries(settings).filter(([name]) => isWanted(name)));

const defaultsOf = ({ parameters }: Template): Settings =>
  Object.fromEntries(Object.entries(parameters).map(([name, parameter]) => [name, parameter.default]));

async function readLayer(template: Template, file: string): Promise<Layer> {
  const { values: given, quoted } = await readValues(file);
  const values = isJinjaFile(template.source) ? (withWholeFloats(given, quoted) as Settings) : given;

  const hook = `templates/hooks/${basename(file)}`;
  const isHook = await isShippedFile(hook, (await readShipped(file)) ?? readSettings(file));
  return { file, values, quoted, ...(isHook && { hook }) };
}

/** `name=value` of every --set; the value may be empty and may contain `=`. */
export function parseSets(sets: readonly string[]): Settings {
  const settings = new Map<string, string | string[]>();
  for (const set of sets) {
    const [, name, value = ""] = /^([^=]+)=([\s\S]*)$/.exec(set) ?? [];
    if (name === undefined) {
      throw new FlotillaError("template-set-invalid", `invalid --set ${set}: expected NAME=VALUE`, {
        hint: "for example --set port=6380",
      });
    }

    const before = settings.get(name);
    settings.set(name, before === undefined ? value : [before, value].flat());
  }

  return Object.fromEntries(settings);
}

/** Some of Node's messages quote the text around a mistake, which may be a password. */
function parseJson(text: string): unknown {
  try {
    return expectShallow(JSON.parse(text));
  } catch (error) {
    if (!String(error).endsWith("is not valid JSON")) throw error;
    throw new SyntaxError("it is not valid JSON; look for a value without double quotes, or a surplus comma");
  }
}

async function parseValues(text: string, file: string): Promise<ParsedValues> {
  if (isYaml(file)) return (await import("./yaml-values.ts")).parseYaml(text, file);

  const parse = /\.json$/i.test(file) ? parseJson : parseToml;
  return { content: parse(text), quoted: parse(quoteInexactNumbers(text)) };
}

/** From a file, or from one that ships: `hooks/redis-aof.toml`. `quoted` has strings in place of inexact numbers. */
async function readValues(file: string): Promise<{ values: Settings; quoted: Settings }> {
  try {
    const text = (await readShipped(file)) ?? readSettings(file);
    const { content, quoted } = await parseValues(text, file);
    if (isTable(content)) return { values: { ...content }, quoted: quoted as Settings };
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("template-values-unreadable", `cannot read values from ${file}`, { cause });
  }

  throw new FlotillaError(
    "template-values-unreadable",
    `${file} does not contain a table of names and values`,
    {
      hint: 'write NAME = VALUE in TOML, NAME: VALUE in a .yaml file, or {"NAME": VALUE} in a .json file',
    },
  );
}
