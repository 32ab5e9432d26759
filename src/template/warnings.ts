// systemd interprets `%`, `$` and quotes in a unit file, so a value that a template inserts may not reach the program
// as it was given. This file finds such values in the rendered text, and names the filter that would protect them. The
// warnings never quote a value, which may be a password.

import { type Assignment, parseUnitFile } from "../core/unit/file.ts";
import { splitWords } from "../core/unit/values.ts";
import { isJinjaFile } from "./file-name.ts";
import { quote, quoteExec } from "./filter.ts";
import { quoteForShell } from "./language/ansible.ts";
import { parseSyntax } from "./language/parser.ts";
import { namesUsedAs } from "./plain.ts";
import { type Settings, type Template, textsIn } from "./template.ts";

export const assignmentsOf = (text: string): Assignment[] =>
  parseUnitFile(text, "unit").entries.filter((entry) => entry.kind === "assignment");

/** Warns of values that appear in the unit without the escaping that they need. */
export function escapingWarnings(template: Template, settings: Settings, text: string): string[] {
  const intended = namesUsedAs(template, "safe");
  const assignments = assignmentsOf(text);
  const warnings = Object.entries(settings)
    .filter(([name]) => !intended.includes(name))
    .flatMap(([name, input]) =>
      textsIn(input).flatMap((given) =>
        assignments.flatMap((assignment) => {
          const at = `line ${assignment.line} of the unit`;
          if (
            [quote(given), quoteExec(given)].some((one) => /^".*\s/.test(one) && isInQuotes(one, assignment))
          ) {
            return `${at}: the value of ${name} is quoted twice, so systemd will split it; remove the quotes around it`;
          }

          // Ansible's quote changes only the apostrophes.
          const parts = assignment.value.includes(quoteForShell(given)) ? given.split("'") : [given];
          const [effect] = parts.flatMap((part) => reinterpretation(part, assignment) ?? []);
          return effect === undefined || (parts.length === 1 && isInOtherValue(given, assignment, settings))
            ? []
            : `${at}: systemd will ${effect} in the value of ${name} in ${assignment.key}=; ${remedyFor(given, assignment, template)}`;
        }),
      ),
    );

  return [...new Set(warnings)];
}

/** Warns of a % or $ in text that a filter has changed, so that no value matches it. `printed` has the template's line for each text. */
export function computedTextWarnings(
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
    ...textsIn([settings, template.parameters]).flatMap((given) => [given, quoteForShell(given)]),
    ...tokens.filter(({ type }) => type === "data").map(({ value }) => value.trim()),
  ];

  const warnings = [...printed].flatMap(([output, line]) => {
    const signs = output.replace(/%%|\$\$/g, " ").match(/%[a-zA-Z\d]|\$\{/g);
    if (!signs || tokens.some(({ value, lineno }) => value === "safe" && lineno + 1 === line)) return [];

    const sources = [...intended, ...unchanged.filter((one) => output.includes(one))];
    const unexplained = signs.filter((sign) => !sources.some((one) => one.includes(sign)));
    return assignments.flatMap(({ key, value }) => {
      const sign = unexplained.find((one) => one !== "${" || isCommand(key))?.[0];
      if (!sign || !value.includes(output.trim())) return [];

      const filter = sign === "%" ? "percent" : "quoteExec";
      return `line ${line}: systemd will expand the ${sign} that an expression prints in ${key}=; add the filter ${filter}, or safe if that is intended`;
    });
  });

  return [...new Set(warnings)];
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

function remedyFor(given: string, assignment: Assignment, template: Template): string {
  const { key, value } = assignment;
  if (isCommand(key) && value === given && /\s/.test(given)) {
    return "use the filter safe if that is intended, or else quoteExec on a list of the words";
  }

  const use = (filter: string): string => `use the filter ${filter}, or safe if that is intended`;
  if (!isInQuotes(given, assignment)) return use(filterFor(key, template));

  return use(
    /["'\\$]/.test(given) ? `${filterFor(key, template)} in place of the quotes around it` : "percent",
  );
}

function filterFor(key: string, { source }: Template): string {
  if (isCommand(key)) return "quoteExec";
  if (key === "Environment" && isJinjaFile(source)) return "environment on the whole NAME=value";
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

/** Warns of variables and specifiers that the shipped instance@.service passes on literally, unlike a unit file. */
export const literalWarnings = (text: string): string[] =>
  assignmentsOf(text).flatMap(({ key, value }) => {
    const hasShell = /sh -\w*c /.test(value);
    const hasVariable = key === "ExecStart" && !hasShell && /\$\$[{a-zA-Z_]/.test(value);
    if (!hasVariable && !/%%[a-zA-Z]/.test(value)) return [];

    return key === "Environment"
      ? "specifiers such as %i are not expanded in environment; to use the instance name, begin the command with /usr/bin/env NAME=%i"
      : "variables, and specifiers other than %i, are not expanded in command; to expand variables, use /bin/sh -c '...'";
  });
