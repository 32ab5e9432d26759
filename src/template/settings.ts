// The values for a template come from its defaults, from values files and from --set. This file reads and merges these
// layers, and renders the unit with the result. It can also render as earlier releases did, so that a unit from one of
// them is recognized as unchanged. Start at `renderArgument`.

import { basename, dirname, join } from "node:path";
import { readRelease, readReleases } from "../compat/released-templates.ts";
import { describeError, FlotillaError, hasCode } from "../util/error.ts";
import { mostSimilar } from "../util/similar.ts";
import { readSettings } from "../util/text-file.ts";
import { parseToml } from "../util/toml.ts";
import {
  type ExpansionRules,
  expandValues,
  hasOnlyComments,
  parseValue,
  withReferences,
} from "./expansion.ts";
import { isJinjaFile } from "./file-name.ts";
import { taggedTextsIn, withoutExpansion } from "./file-values.ts";
import { findTemplate, isShippedFile, readShipped } from "./find.ts";
import { required } from "./language/values.ts";
import { inexactKeys, type ParsedValues, quoteInexactNumbers, withWholeFloats } from "./numbers.ts";
import { variablesOf } from "./plain.ts";
import { type RenderedUnit, renderAsRelease8, renderTemplate } from "./render.ts";
import { isTable, parseTemplate, type Settings, splitWarnings, type Template, textsIn } from "./template.ts";
import { computedTextWarnings, escapingWarnings, literalWarnings } from "./warnings.ts";

export interface Rendering extends RenderedUnit {
  /** The template, if it comes with Flotilla. */
  readonly shipped: Template | undefined;
  /** The paths of the files that belong beside the unit. */
  readonly files: readonly string[];
  readonly warnings: readonly string[];
  /** Why the values were not expanded, if that failed. */
  readonly expansionError?: FlotillaError;
  /** The texts that earlier releases rendered from the same arguments. `since` is the oldest release of interest. */
  earlier(since?: "0.9" | "0.10"): Promise<string[]>;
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

  let rendering: Rendering;
  try {
    rendering = renderExpanded(render, { cutsComments: false });
  } catch (error) {
    if (!(error instanceof FlotillaError)) {
      throw error;
    }

    rendering = renderUnexpanded(render, error);
  }

  const hasComments = files.some(({ values }) => taggedTextsIn(values).some(hasOnlyComments));
  const asRelease10 = (): string => renderExpanded(render, { cutsComments: true }).text;
  return {
    ...rendering,
    earlier: async (since) => [
      ...(await rendering.earlier(since)),
      ...(hasComments ? unlessRefused(asRelease10) : []),
    ],
  };
}

type Expansion = ExpansionRules | "none";
type Render = (expansion: Expansion) => Rendering;

function renderExpanded(render: Render, { cutsComments }: Pick<ExpansionRules, "cutsComments">): Rendering {
  try {
    return render({ cutsComments, keepsForeignTags: false });
  } catch (error) {
    if (!hasCode(error, "template-variable-undefined")) throw error;

    // Ansible refuses tags that are meant for another program, but 0.9.0 printed them.
    return render({ cutsComments, keepsForeignTags: true });
  }
}

/** 0.9.0 expanded no values, and what it accepted must still render. @throws `expansionError` if that fails too */
function renderUnexpanded(render: Render, expansionError: FlotillaError): Rendering {
  const [rendering] = unlessRefused(() => render("none"));
  if (!rendering) {
    throw expansionError;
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

  const rendered = renderTemplate(template, settings, undefined, {
    typed,
    warn,
    onOutput: (text, line) => printed.set(text, line),
  });

  const asRelease9 = (): string =>
    renderTemplate(template, withoutExpansion(mergeLayers(layers, set)), undefined, {
      typed,
      isRelease9: true,
    }).text;

  return {
    ...rendered,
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
    earlier: async (since) => [
      ...(isJinja || since ? [] : await renderEarlier(template, isShipped, layers, set, typed)),
      ...(isShipped || since === "0.10" ? [] : unlessRefused(asRelease9)),
    ],
  };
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
  /** Its path in a release, if it is a shipped hook. */
  readonly hook?: string;
}

async function readLayer(template: Template, file: string): Promise<Layer> {
  const { values: given, quoted } = await readValues(file);
  const values = isJinjaFile(template.source)
    ? (withWholeFloats(given, quoted) as Settings)
    : await valuesFor(template, file, given);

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

/** A release that refuses the parameters cannot have rendered the unit. */
function unlessRefused<Result>(render: () => Result): Result[] {
  try {
    return [render()];
  } catch (error) {
    if (error instanceof FlotillaError) return [];
    throw error;
  }
}

/** Renders with each release's version of the shipped template and hooks. The user's own files are used as they are now. */
async function renderEarlier(
  template: Template,
  isShipped: boolean,
  layers: readonly Layer[],
  set: Settings,
  typed: readonly string[],
): Promise<string[]> {
  const release8 = await readRelease("91beda8");
  return (await readReleases()).flatMap((release) => {
    const text = isShipped ? release[`templates/${template.name}.njk`] : template.text;
    if (text === undefined || layers.some(({ hook }) => hook && release[hook] === undefined)) return [];

    const earlier = parseTemplate(template.source, text);
    const values = layers.map(({ hook, values }) => (hook ? parseToml(release[hook] ?? "") : values));
    return unlessRefused(() => {
      const settings = withoutExpansion([...values, set].reduce(merge, {}));
      if (release === release8) return renderAsRelease8(earlier, settings, release);
      return renderTemplate(earlier, settings, release, { typed }).text;
    });
  });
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

/** A private copy of an earlier template lacks the parameters that today's hooks set, so it gets an earlier hook. */
async function valuesFor({ parameters }: Template, file: string, values: Settings): Promise<Settings> {
  const fits = (settings: Settings): boolean => Object.keys(settings).every((name) => name in parameters);
  if (fits(values) || (await readShipped(file)) === undefined) return values;

  const hooks = (await readReleases()).flatMap((release) => release[`templates/${file}`] ?? []);
  return hooks.map((text) => parseToml(text)).find(fits) ?? values;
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
