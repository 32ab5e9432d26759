// systemd interprets `%`, `$` and quotes in a unit file, so a value that a template inserts may not reach the program
// as it was given. This file finds such values in the rendered text, and names the filter that would protect them. The
// messages never quote a value, which may be a password.

import { type Assignment, parseUnitFile } from "../core/unit/file.ts";
import { splitWords } from "../core/unit/values.ts";
import { quote, quoteExec } from "./filter.ts";
import { parseSyntax } from "./language/parser.ts";
import { namesUsedAs } from "./plain.ts";
import { type Settings, type Template, textsIn } from "./template.ts";

export const assignmentsOf = (text: string): Assignment[] =>
  parseUnitFile(text, "unit").entries.filter((entry) => entry.kind === "assignment");

/** Describes the values that appear in the unit without the escaping that they need. */
export function findUnescaped(
  template: Template,
  settings: Settings,
  text: string,
  printed: ReadonlyMap<string, number>,
): string[] {
  const intended = namesUsedAs(template, "safe");
  const assignments = assignmentsOf(text);
  const outputs = [...printed.keys()];
  const found = Object.entries(settings)
    .filter(([name]) => !intended.includes(name))
    .flatMap(([name, input]) =>
      textsIn(input).flatMap((given) =>
        assignments.flatMap((assignment) => {
          const at = `line ${assignment.line} of the unit`;
          if (
            [quote(given), quoteExec(given)].some((one) => /^".*\s/.test(one) && isInQuotes(one, assignment))
          ) {
            return `${at}: the value of ${name} is quoted twice, so systemd would split it; remove the quotes around it`;
          }

          // The template itself may contain the same text, such as %i.
          const isPrinted = outputs.some((output) => output.includes(given));
          const effect = isPrinted ? reinterpretation(given, assignment) : undefined;
          return effect === undefined || isInOtherValue(given, assignment, settings)
            ? []
            : `${at}: systemd would ${effect} in the value of ${name} in ${assignment.key}=; ${remedyFor(given, assignment)}`;
        }),
      ),
    );

  return [...new Set(found)];
}

/** Describes each % or $ in text that a filter has changed, so that no value matches it. `printed` has the template's line for each text. */
export function findUnescapedResults(
  template: Template,
  settings: Settings,
  text: string,
  printed: ReadonlyMap<string, number>,
): string[] {
  const { tokens } = parseSyntax(template.text, template.source);
  const assignments = assignmentsOf(text);
  const literals = tokens.filter(({ type }) => type === "string").map(({ value }) => value);
  const intended = [...literals, ...namesUsedAs(template, "safe").flatMap((name) => textsIn(settings[name]))];

  const unchanged = [
    ...textsIn([settings, template.parameters]),
    ...tokens.filter(({ type }) => type === "data").map(({ value }) => value.trim()),
  ];

  const found = [...printed].flatMap(([output, line]) => {
    const signs = output.replace(/%%|\$\$/g, " ").match(/%[a-zA-Z\d]|\$\{/g);
    if (!signs || tokens.some(({ value, lineno }) => value === "safe" && lineno + 1 === line)) return [];

    const sources = [...intended, ...unchanged.filter((one) => output.includes(one))];
    const unexplained = signs.filter((sign) => !sources.some((one) => one.includes(sign)));
    return assignments.flatMap(({ key, value }) => {
      const sign = unexplained.find((one) => one !== "${" || isCommand(key))?.[0];
      if (!sign || !value.includes(output.trim())) return [];

      const filter = sign === "%" ? "percent" : "quoteExec";
      return `line ${line}: systemd would expand the ${sign} that an expression prints in ${key}=; add the filter ${filter}, or safe if that is intended`;
    });
  });

  return [...new Set(found)];
}

/** Whether the text occurs only as a part of other values, which a filter has escaped. */
const isInOtherValue = (given: string, { value }: Assignment, settings: Settings): boolean =>
  !textsIn(settings)
    .filter((other) => other !== given)
    .flatMap((other) => [quoteExec(other), quote(other)])
    .filter((escaped) => escaped !== given && escaped.includes(given))
    .reduce((rest, escaped) => rest.replaceAll(escaped, "\n"), value)
    .includes(given);

const isCommand = (key: string): boolean => /^Exec(Start|Stop|Reload|Condition)/.test(key);

/** Whether the text stands between double quotes that systemd interprets. */
const isInQuotes = (text: string, { key, value }: Assignment): boolean =>
  (isCommand(key) || key === "Environment") &&
  value.includes(text) &&
  splitWords(`${value.slice(0, value.indexOf(text))}"`, "drop") !== undefined;

function remedyFor(given: string, assignment: Assignment): string {
  const { key, value } = assignment;
  if (isCommand(key) && value === given && /\s/.test(given)) {
    return "use the filter safe if that is intended, or else quoteExec on a list of the words";
  }

  const use = (filter: string): string => `use the filter ${filter}, or safe if that is intended`;
  if (!isInQuotes(given, assignment)) return use(filterFor(key));

  return use(/["'\\$]/.test(given) ? `${filterFor(key)} in place of the quotes around it` : "percent");
}

function filterFor(key: string): string {
  if (isCommand(key)) return "quoteExec";
  return key === "Environment" ? "quote (percent escapes only %)" : "percent";
}

function reinterpretation(given: string, { key, value }: Assignment): string | undefined {
  if (!value.includes(given)) return undefined;

  const isUnescaped = (sign: string): boolean =>
    value.replaceAll(given.split(sign).join(sign + sign), "").includes(given);

  if (/%[a-zA-Z\d%]/.test(given) && isUnescaped("%")) return "expand the %";
  if (isCommand(key) && /\$[{$]|(^|\s)\$\w/.test(given) && isUnescaped("$")) return "expand the $";
  if (!isCommand(key) && key !== "Environment") return undefined;

  const words = splitWords(value, "drop");
  if (words?.some((word) => word.includes(given))) return undefined;

  // A value that stands alone may be meant as several words.
  if (words && /\s/.test(given) && ` ${value} `.includes(` ${given} `)) return undefined;
  if (given.includes("\\")) return "interpret the backslash";
  if (/["']/.test(given)) return "interpret the quotes";

  return /\S\s+\S/.test(given) ? "split at the spaces" : undefined;
}

/** Describes what the shipped instance@.service would pass on literally, although it is meant to be expanded. */
export function findUnexpanded(text: string): string[] {
  const valuesOf = (name: string): string[] =>
    assignmentsOf(text).flatMap(({ key, value }) => (key === name ? value : []));
  const [command = ""] = valuesOf("ExecStart");
  const environment = valuesOf("Environment").flatMap((value) => splitWords(value, "drop") ?? []);
  const variables = /sh -\w*c /.test(command) ? [] : [...command.matchAll(/\$\$\{?(\w+)/g)];

  return [
    variables.some(([, name]) => environment.some((one) => one.startsWith(`${name}=`))) &&
      "variables are not expanded in command; use /bin/sh -c '...'",
    environment.some((one) => /%%i\b/.test(one)) &&
      "%i is not expanded in environment; begin the command with /usr/bin/env NAME=%i",
  ].filter((one) => one !== false);
}
