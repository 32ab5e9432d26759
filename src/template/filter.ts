// A value that a template inserts into a unit file may contain characters that systemd interprets, such as `%`, `$` and
// quotes. This file has the filters with which templates escape and check such values.

import { dirname } from "node:path/posix";
import { isFileName } from "../core/unit/attachment.ts";
import { escapeName, escapePath, mountUnitName } from "../core/unit/name.ts";
import { programLines } from "../features/datasets/scripts/program.ts";
import { resticFunction } from "../features/datasets/scripts/transport.ts";
import { FlotillaError } from "../util/error.ts";

/** Filters for templates, beside those of nunjucks. */
export const filters: Readonly<Record<string, (input: unknown, option?: unknown) => string>> = {
  systemdEscape: (input) => escapeName(textOf(input)),
  systemdEscapePath: (input) => escapePath(textOf(input)),
  mountUnit: (input) => mountUnitName(textOf(input)),
  percent: (input) => escapeSpecifiers(textOf(input)),
  quote: (input) => listOf(input).map(quote).join(" "),
  quoteExec: (input) => listOf(input).map(quoteExec).join(" "),
  directory: (input) => dirname(textOf(input)),
  fileName: (input) => fileName(textOf(input)),
  resticFunction: (input, key = "") => resticFunction(listOf(input), textOf(key)),
  dataProgram: (input, kind = "files") => programLines(textOf(input), textOf(kind)),
  environment: (input) => listOf(input).map(assignment).join(" "),
  fail: (message) => {
    throw new FlotillaError("template-filter", textOf(message));
  },
};

/** Keeps systemd from taking `%` for a specifier. */
function escapeSpecifiers(text: string): string {
  return text.replaceAll("%", "%%");
}

/** One word of a quoted list, whatever it contains (systemd.syntax(7), Quoting). */
export function quote(text: string): string {
  const escaped = escapeSpecifiers(text)
    .replace(/[\\"]/g, "\\$&")
    .replaceAll("\t", "\\t")
    .replaceAll("\n", "\\n");
  return /^[a-zA-Z0-9_@%+=:,./-]+$/.test(escaped) ? escaped : `"${escaped}"`;
}

/** One argument of Exec...=, where systemd would expand `$`. */
export function quoteExec(text: string): string {
  return quote(text).replaceAll("$", "$$$$");
}

/** For a parameter that names an attached file only with some settings, so that its type cannot be `file`. */
function fileName(text: string): string {
  if (text === "" || isFileName(text)) return text;

  throw new FlotillaError(
    "template-filter",
    `${JSON.stringify(text)} is not the name of a file in the unit file's directory: use only letters, digits and _ . @ + -`,
  );
}

function assignment(text: string): string {
  if (/^[a-zA-Z_][a-zA-Z0-9_]*=/.test(text)) return quote(text);

  throw new FlotillaError(
    "template-environment",
    `invalid environment assignment ${JSON.stringify(text)}: expected NAME=value`,
  );
}

function listOf(input: unknown): string[] {
  return Array.isArray(input) ? input.map(textOf) : [textOf(input)];
}

function textOf(input: unknown): string {
  if (typeof input === "string" || typeof input === "number" || typeof input === "boolean") {
    return String(input);
  }

  throw new FlotillaError(
    "template-filter",
    "systemd filters accept only a string, a number or a list of these",
  );
}
