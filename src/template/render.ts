// Renders a template with given values, and checks that the result is a valid unit. settings.ts collects the
// values, and language/ implements the template language.

import { parseUnitFile } from "../core/unit/file.ts";
import { escapePath } from "../core/unit/name.ts";
import { parseUnit } from "../core/unit/unit.ts";
import { normalizePath } from "../core/unit/values.ts";
import { isQuadlet } from "../features/containers/options.ts";
import { hasPrimaryHook } from "../features/replica-sets/options.ts";
import { FlotillaError } from "../util/error.ts";
import { isJinjaFile } from "./file-name.ts";
import { copyOf } from "./file-values.ts";
import { compile } from "./language/compiler.ts";
import { NunjucksRuntime } from "./language/nunjucks-runtime.ts";
import { parseSyntax } from "./language/parser.ts";
import { type Host, Runtime } from "./language/runtime.ts";
import { renderKeepingLines } from "./line-breaks.ts";
import { inferValues, namesUsedAs } from "./plain.ts";
import { bounded, withTimeLimit } from "./sandbox.ts";
import { resolveParameters, type Settings, type Template, textsIn, withoutNulls } from "./template.ts";
import { findVariables, isOptional } from "./uses.ts";

export interface RenderedUnit {
  readonly name: string;
  readonly text: string;
}

type Warn = (message: string) => void;

interface Options {
  /** The settings that come from values files, and so have types of their own. */
  readonly typed?: readonly string[];
  readonly warn?: Warn;
  /** Is called with the text of each `{{ }}`. */
  readonly onOutput?: Host["onOutput"];
}

/**
 * Renders a template with these settings into a valid unit.
 * @throws FlotillaError of the parameters, or of the rendered unit; `template-variable-undefined` or `template-render`, with
 *   the template's file and line
 */
export function renderTemplate(
  template: Template,
  settings: Settings,
  { typed = [], warn = () => {}, onOutput }: Options = {},
): RenderedUnit {
  const { parameters, source } = template;
  const values = template.isPlain
    ? inferValues(template, settings, { typed, warn })
    : resolveParameters(parameters, settings, source);

  const render = (text: string): string => renderText(text, values, template, warn, onOutput);

  const declared = render(template.unit);
  if (declared.endsWith(".conf")) {
    throw new FlotillaError("template-render", "drop-ins cannot be rendered", {
      at: source,
      hint: "put these settings in the unit's template, or in a plain file in UNIT.d/",
    });
  }

  const text = renderLines(template, render);

  const name = template.unit === template.name ? nameAfterPath(declared, text, source) : declared;

  // Only Podman's generator knows the options of a Quadlet file.
  if (isQuadlet(name)) parseUnitFile(text, `${name} (from ${source})`);
  else parseUnit(name, text, `${name} (from ${source})`);

  return { name, text };
}

function renderLines({ text, source }: Template, render: (text: string) => string): string {
  // The tags of a .j2 file join lines as in Ansible.
  if (isJinjaFile(source)) return text.endsWith("\n") ? render(text).replace(/\n?$/, "\n") : render(text);

  return renderKeepingLines(text, parseSyntax(text, source), render, (message) => {
    throw new FlotillaError("template-render", message, { at: source });
  });
}

/** systemd requires a mount or automount unit to be named after its Where=. */
function nameAfterPath(name: string, text: string, source: string): string {
  const type = /\.((?:auto)?mount)$/.exec(name)?.[1];
  if (type === undefined) return name;

  const where =
    parseUnitFile(text, `${name} (from ${source})`)
      .entries.filter((entry) => entry.kind === "assignment")
      .findLast(({ section, key }) => section.toLowerCase() === type && key === "Where")?.value ?? "";

  const hasSpecifier = where.replaceAll("%%", "").includes("%");
  const path = hasSpecifier ? undefined : normalizePath(where.replaceAll("%%", "%"));
  return path === undefined ? name : `${escapePath(path)}.${type}`;
}

/** Renders any text in the language of the template, with values that are used as they are. */
export function renderText(
  text: string,
  values: Settings,
  template: Template,
  warn: Warn,
  onOutput?: Host["onOutput"],
): string {
  const { source } = template;
  const { root } = parseSyntax(text, source);

  const optional = template.isPlain && !isJinjaFile(source) ? namesUsedAs(template, "optional") : [];
  const host = {
    isOptional: (name: string) => optional.includes(name),
    undefinedError: (name: string) => undefinedError(name, template, values),
    onOutput: (output: string, line: number) => {
      refuseContinuation(output, values);
      onOutput?.(output, line);
    },
    warn,
  };

  let runtime: Runtime | undefined;
  try {
    return withTimeLimit(() => {
      // The values are copied, because methods such as append change them.
      runtime = isJinjaFile(source)
        ? new Runtime({ ...host, values: copyOf(values) })
        : new NunjucksRuntime({ ...host, values: withoutNulls(values) });
      return bounded(compile(root)(runtime)({ names: new Map() }));
    });
  } catch (error) {
    const { code, message, hint } = error as FlotillaError;
    throw new FlotillaError(code === "template-variable-undefined" ? code : "template-render", message, {
      at: `${source}:${runtime?.line ?? 1}`,
      hint: message.includes("call stack")
        ? "check for a macro that always calls itself, or a list that contains itself"
        : hint,
    });
  }
}

function undefinedError(name: string, template: Template, values: Settings): FlotillaError {
  const { isPlain, text, source } = template;
  const others = [...findVariables(parseSyntax(text, source).root)]
    .filter(([other, variable]) => other !== name && !Object.hasOwn(values, other) && !isOptional(variable))
    .map(([other]) => other);

  const more = others.length > 0 ? `; also without a value: ${others.join(", ")}` : "";
  const message = isPlain ? `${name} has no value` : `${name} is not a parameter of the template`;
  return new FlotillaError("template-variable-undefined", message, {
    hint: isPlain
      ? `add --set ${name}=VALUE, or set it under [[render]] in flotilla.toml; for a default, write {{ ${name} | default(VALUE) }}${more}`
      : `declare it in the front matter as [parameters.${name}]`,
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
