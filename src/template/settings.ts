// The values for a template come from its defaults, from values files and from --set. This file reads and merges these
// layers, and renders the unit with the result. Start at `renderArgument`.

import { basename, dirname, join } from "node:path";
import { digestOf } from "../util/digest.ts";
import { describeError, FlotillaError, hasCode } from "../util/error.ts";
import { mostSimilar } from "../util/similar.ts";
import { readSettings } from "../util/text-file.ts";
import { parseToml } from "../util/toml.ts";
import { expandValues, parseValue, withReferences } from "./expansion.ts";
import { isJinjaFile } from "./file-name.ts";
import { mapLeaves, TaggedText, taggedTextsIn, withoutExpansion } from "./file-values.ts";
import { findTemplate, isShippedFile, readShipped } from "./find.ts";
import { required } from "./language/values.ts";
import { inexactKeys, type ParsedValues, quoteInexactNumbers, withWholeFloats } from "./numbers.ts";
import { variablesOf } from "./plain.ts";
import { type RenderedUnit, renderTemplate } from "./render.ts";
import { renderingRevisions } from "./revisions.ts";
import { isTable, type Settings, splitWarnings, type Template, textsIn } from "./template.ts";
import { computedTextWarnings, escapingWarnings, literalWarnings } from "./warnings.ts";

export interface Rendering extends RenderedUnit {
  /** The template, if it comes with Flotilla. */
  readonly shipped: Template | undefined;
  /** The paths of the files that belong beside the unit. */
  readonly files: readonly string[];
  readonly warnings: readonly string[];
  /** The digest of all that the user has given. It stays the same when a shipped template or hook changes. */
  readonly inputs: string;
  /** Why the values were not expanded, if that failed. */
  readonly expansionError?: FlotillaError;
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

  const render = (expansion: Expansion): Rendering =>
    renderLayers(template, files, set, isShipped, expansion);

  if (!isJinjaFile(template.source)) {
    return render("none");
  }

  try {
    return renderExpanded(render);
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    return renderUnexpanded(render, error);
  }
}

type Expansion = { readonly keepsForeignTags: boolean } | "none";
type Render = (expansion: Expansion) => Rendering;

function renderExpanded(render: Render): Rendering {
  try {
    return render({ keepsForeignTags: false });
  } catch (error) {
    if (!hasCode(error, "template-variable-undefined")) throw error;

    // The tags may be meant for another program, as in a command for Consul.
    return render({ keepsForeignTags: true });
  }
}

/** Renders with the tags of all values as text. @throws `expansionError` if that fails too */
function renderUnexpanded(render: Render, expansionError: FlotillaError): Rendering {
  let rendering: Rendering;
  try {
    rendering = render("none");
  } catch (error) {
    throw error instanceof FlotillaError ? expansionError : error;
  }

  const warning = `${describeError(expansionError)}, so no value is expanded; correct that, or write !unsafe before a value whose tags are meant for another program`;
  return { ...rendering, warnings: [warning, ...rendering.warnings], expansionError };
}

function renderLayers(
  template: Template,
  files: readonly Layer[],
  set: Settings,
  isShipped: boolean,
  expansion: Expansion,
): Rendering {
  const all = mergeLayers(files, set);
  const isJinja = isJinjaFile(template.source);
  const direct = template.isPlain ? [...variablesOf(template).keys()] : Object.keys(template.parameters);
  const used = expansion === "none" ? direct : withReferences(direct, all);

  // A file may serve several templates, so keys that this one lacks are left out. A hook is for one template only.
  const layers = files.map((one) =>
    one.hook ? one : { ...one, values: pick(one.values, (name) => direct.includes(name)) },
  );

  const given = pick(mergeLayers(layers, set), (name) => direct.includes(name) || !used.includes(name));
  const ofTemplate = new Set<string>();
  const warn = (message: string): void => void ofTemplate.add(message);

  const settings =
    expansion === "none"
      ? withoutExpansion(given)
      : expandValues(Object.keys(given), { ...defaultsOf(template), ...all }, { set, warn, ...expansion });

  // The type of a declared parameter is checked even if the template does not read it.
  if (!template.isPlain) Object.values(settings).flat().forEach(required);
  const typed = Object.keys(settings).filter((name) => !Object.hasOwn(set, name));
  const printed = new Map<string, number>();

  const rendered = renderTemplate(template, settings, {
    typed,
    warn,
    onOutput: (text, line) => printed.set(text, line),
  });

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
    warnings: [
      ...files.flatMap((one) => (one.hook ? [] : fileWarnings(one, used, all, isJinja))),
      ...(isShipped ? [] : ofTemplate),
      ...(isShipped ? [] : escapingWarnings(template, settings, rendered.text)),
      ...(isShipped ? [] : computedTextWarnings(template, settings, rendered.text, printed)),
      ...(isShipped && template.name === "instance@.service" ? literalWarnings(rendered.text) : []),
      ...splitWarnings(template.parameters, settings),
    ],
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

/** What one values file contributes. */
interface Layer {
  readonly file: string;
  readonly values: Settings;
  /** With strings in place of inexact numbers. */
  readonly quoted: Settings;
  /** Its path in the program, if it is a shipped hook. */
  readonly hook?: string;
}

async function readLayer(template: Template, file: string): Promise<Layer> {
  const { values: given, quoted } = await readValues(file);
  const values = isJinjaFile(template.source) ? (withWholeFloats(given, quoted) as Settings) : given;

  const hook = `templates/hooks/${basename(file)}`;
  const isHook = await isShippedFile(hook, (await readShipped(file)) ?? readSettings(file));
  return { file, values, quoted, ...(isHook && { hook }) };
}

/** `known` are the names that the rendering uses, and `all` the settings from every source. */
function fileWarnings(
  { file, values, quoted }: Layer,
  known: readonly string[],
  all: Settings,
  isJinja: boolean,
): string[] {
  const unset = known.filter((name) => !Object.hasOwn(values, name));
  const used = Object.entries(values).filter(([name]) => known.includes(name));
  const unused = Object.keys(values).filter((name) => !known.includes(name));

  const warnings = unused.flatMap((name) => {
    const meant = mostSimilar(name.toLowerCase(), unset);
    return meant ? `the template does not use ${name} from ${file}; did you mean ${meant}?` : [];
  });

  if (used.length === 0 && unused.length > 0) {
    return [warnings[0] ?? `the template uses nothing from ${file}`];
  }

  for (const key of used.flatMap(([name, value]) => inexactKeys(name, value, quoted[name]))) {
    warnings.push(
      `the number ${key} in ${file} is not printed as it is written; put it in quotes to keep its digits`,
    );
  }

  const hasTag = (text: string): boolean => /\{\{\s*[\w("'[]|\{%/.test(text);
  for (const [name, value] of used) {
    const tagged = taggedTextsIn(value).filter(
      (one) => hasTag(one.text) && taggedTextsIn(all[name]).includes(one),
    );

    if (isJinja ? !isYaml(file) && textsIn(value).some(hasTag) : tagged.length > 0) {
      warnings.push(
        `the tags in ${name} from ${file} are not expanded; that needs a YAML file and a .j2 template`,
      );
    } else {
      for (const { at } of tagged.filter((one) => !parseValue(one))) {
        warnings.push(
          `${name} (${at}) is no valid template, so it stays text; write !unsafe before it if that is intended`,
        );
      }
    }
  }

  return warnings;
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
    return JSON.parse(text);
  } catch (error) {
    if (!String(error).endsWith("is not valid JSON")) throw error;
    throw new SyntaxError("it is not valid JSON; look for a value without double quotes, or a surplus comma");
  }
}

const isYaml = (file: string): boolean => /\.ya?ml$/i.test(file);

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
