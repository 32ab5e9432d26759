import nunjucks from "nunjucks";
import type { ReleasedFiles } from "../compat/released-templates.ts";
import { parseUnit } from "../core/unit/unit.ts";
import { hasPrimaryHook } from "../features/replica-sets/options.ts";
import { FlotillaError } from "../util/error.ts";
import { dataProgramOf, filters } from "./filter.ts";
import { renderKeepingLines } from "./line-breaks.ts";
import { inferValues, namesUsedAs } from "./plain.ts";
import { bounded, compileRestricted, standardFunctions, withTimeLimit } from "./sandbox.ts";
import { parseSyntax, whitespaceOptions } from "./syntax.ts";
import { resolveParameters, type Settings, type Template, textsIn, withEarlierCommands } from "./template.ts";

export interface RenderedUnit {
  readonly name: string;
  readonly text: string;
}

/**
 * Renders a template with these settings into a valid unit. With `release` it embeds the scripts of that release, and
 * joins lines and drops backslashes as releases up to 0.7.0 did, so that their units are recognized.
 * @throws FlotillaError of the parameters, or of the rendered unit; `template-variable-undefined` or `template-render`, with
 *   the template's file and line if nunjucks tells them
 */
export function renderTemplate(
  template: Template,
  settings: Settings,
  release?: ReleasedFiles,
  warn: (message: string) => void = () => {},
): RenderedUnit {
  const { parameters, source } = template;
  const values = template.isPlain
    ? inferValues(template, settings).values
    : resolveParameters(parameters, release ? withEarlierCommands(parameters, settings) : settings, source);
  const syntax = parseSyntax(template.text, source);
  const render = (text: string): string => renderText(text, values, template, release);
  const name = render(template.unit);
  const text = release ? render(template.text) : renderKeepingLines(template.text, syntax, render, warn);
  parseUnit(name, text, `${name} (from ${source})`);
  return { name, text };
}

function renderText(text: string, values: Settings, template: Template, release?: ReleasedFiles): string {
  const { source } = template;
  // Without loaders it cannot include files of the current directory.
  const environment = new nunjucks.Environment([], {
    autoescape: false,
    throwOnUndefined: true,
    ...whitespaceOptions,
  });
  for (const [name, filter] of Object.entries(filters)) environment.addFilter(name, filter);
  // `--set name=` gives an empty list as "", because [] would be true in a condition.
  const join = environment.getFilter("join");
  environment.addFilter("join", (list: unknown, ...args: unknown[]) =>
    join(list === "" ? [] : list, ...args),
  );
  if (release) environment.addFilter("dataProgram", dataProgramOf(release));
  // nunjucks looks among its globals for every name that is neither a parameter nor a variable of the template, and
  // throwOnUndefined alone would accept `{% if typo %}`.
  let undefinedName: string | undefined;
  const optional = template.isPlain ? namesUsedAs(template, "optional") : [];
  const functions = standardFunctions(environment);
  const noGlobals: ProxyHandler<object> = {
    has: () => true,
    get: (_, name) => {
      if (optional.includes(String(name))) return undefined;
      if (functions.has(String(name)) && new RegExp(`\\b${String(name)}\\s*\\(`).test(text))
        return functions.get(String(name));
      undefinedName = String(name);
      throw new Error("undefined");
    },
  };
  Object.defineProperty(environment, "globals", { value: new Proxy({}, noGlobals) });
  try {
    const onOutput = (output: unknown): void => {
      if (String(output).includes("[object Object]"))
        throw new Error(
          "a table cannot be printed; print one of its keys, or use {% for key, value in TABLE %}",
        );
      refuseContinuation(output, values);
    };
    // Methods such as push change a list in place.
    const render = () =>
      compileRestricted(text, environment, source, onOutput).render(structuredClone(values));
    return bounded(withTimeLimit(render));
  } catch (error) {
    throw undefinedName === undefined ? renderError(error, source) : undefinedError(undefinedName, template);
  }
}

function undefinedError(name: string, { text, source, isPlain }: Template): FlotillaError {
  const token = parseSyntax(text, source).tokens.find(
    ({ type, value }) => type === "symbol" && value === name,
  );
  const line = token ? text.slice(0, token.start).split("\n").length : 0;
  const message = isPlain ? `${name} has no value` : `${name} is not a parameter of the template`;
  return new FlotillaError("template-variable-undefined", message, {
    at: line > 0 ? `${source}:${line}` : source,
    hint: isPlain
      ? `add --set ${name}=VALUE, or set it under [[render]] in flotilla.toml; for a default, write {{ ${name} | default(VALUE) }}`
      : `declare it in the front matter as [parameters.${name}]`,
  });
}

const hints: Readonly<Record<string, string>> = {
  "template not found": "a template cannot include, import or extend a file; use a macro",
  "null or undefined": "check that the key or item exists; tables come from a file for --values",
};

/** nunjucks writes `(path) [Line 1, Column 2]\n  message`. Lines of errors while rendering count from 0. */
function renderError(error: unknown, source: string): FlotillaError {
  const [first = "", ...rest] = (error instanceof Error ? error.message : String(error)).split("\n");
  const message = rest.join(" ").trim() || first;
  const isThrown = /^\w*Error: /.test(message);
  const line = /\[Line (\d+)/.exec(first)?.[1];
  return new FlotillaError("template-render", message.replace(/^(Flotilla)?Error: /, ""), {
    at: line === undefined ? source : `${source}:${Number(line) + (isThrown ? 1 : 0)}`,
    hint: Object.entries(hints).find(([part]) => message.includes(part))?.[1],
  });
}

/** A parameter that is printed unquoted and ends in a backslash would continue the line, and swallow the next option. */
function refuseContinuation(output: unknown, values: Settings): void {
  const continues = (value: unknown): boolean => /(?<!\\)(\\\\)*\\\s*$/.test(String(value));
  if (!continues(output)) return;
  const name = Object.keys(values).find((one) => textsIn(values[one]).some(continues));
  if (name !== undefined) throw new Error(`parameter ${name} must not end in a backslash`);
}

/** The settings of a template's documented example. The others have their defaults. */
export const exampleSettings = ({ parameters }: Template): Settings =>
  Object.fromEntries(
    Object.entries(parameters).flatMap(([name, { example }]) =>
      example === undefined ? [] : [[name, example]],
    ),
  );

/** Whether the template's unit uses files that only a cluster provides. */
export const needsCluster = ({ files, text }: Template): boolean =>
  files.length > 0 || hasPrimaryHook(text) || /^(Upstream|Proxy)=/m.test(text);

/** The unit that the example starts; for a template unit, instance 1. Throws the errors of `renderTemplate`. */
export const exampleUnit = (template: Template): string =>
  renderTemplate(template, exampleSettings(template)).name.replace("@.", "@1.");
