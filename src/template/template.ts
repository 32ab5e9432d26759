// A template may begin with front matter that declares its parameters and their types. This file reads that declaration
// (`parseTemplate`), and checks the user's values against it (`resolveParameters`). Values end up in a unit file, so
// one with a line break is refused: it would start another option. render.ts produces the unit.

import { isIP } from "node:net";
import { basename } from "node:path";
import { TomlError } from "smol-toml";
import { z } from "zod";
import { isFileName } from "../core/unit/attachment.ts";
import { isUnitName } from "../core/unit/name.ts";
import { normalizePath, parseBoolean, splitWords } from "../core/unit/values.ts";
import { FlotillaError } from "../util/error.ts";
import { parseToml } from "../util/toml.ts";
import { withoutTemplateSuffix } from "./file-name.ts";

type Scalar = string | number | boolean;

/** Given settings: text from a command line, or any value of a values file. */
export type Settings = Readonly<Record<string, unknown>>;

/** A name that File= and Secret= accept. Empty means no file. */
const readFileName = (input: unknown): string | undefined =>
  isLine(input) && (input === "" || isFileName(input)) ? input : undefined;

/** The name of both a database and a role in PostgreSQL, unless PostgreSQL or the cluster reserves it. */
const DATABASE_NAME = /^(?!(postgres|template[01]|public|none)$|pg_|flotilla_)[a-z][a-z0-9_-]{0,62}$/;

export const isDecimal = (text: string): boolean => /^-?\d+(\.\d+)?$/.test(text);

/** How to read each type; undefined: the input is of another type. `[]` after a type makes a list. */
const readers: Readonly<Record<string, (input: unknown) => Scalar | undefined>> = {
  string: (input) => (isLine(input) ? input : undefined),
  integer: (input) => {
    const number = isLine(input) && /^-?\d+$/.test(input) ? Number(input) : input;
    return typeof number === "number" && Number.isSafeInteger(number) ? number : undefined;
  },
  number: (input) => (isDecimal(String(input)) && !Array.isArray(input) ? Number(input) : undefined),
  boolean: (input) => (typeof input === "string" ? parseBoolean(input) : onlyBoolean(input)),
  path: (input) => (isLine(input) ? normalizePath(input) : undefined),
  word: (input) => matching(input, /^[\w@+=:,./-]*$/),
  file: readFileName,
  "file-or-path": (input) => readFileName(input) ?? matching(input, /^\//),
  unit: (input) => (isLine(input) && isUnitName(input) ? input : undefined),
  database: (input) => matching(input, DATABASE_NAME),
  network: (input) => (isLine(input) && isNetwork(input) ? input : undefined),
};

/** The words of a command line: a list, or one text that is split as in systemd and shells. */
const COMMAND = "command";
const TABLE = "table";

/** One parameter in a template's front matter. */
const parameterSchema = z.strictObject({
  type: z
    .string()
    .refine(
      (type) => type === COMMAND || type === TABLE || Object.hasOwn(readers, type.replace(/\[\]$/, "")),
      `must be one of ${Object.keys(readers).join(", ")} (append [] for a list), ${TABLE} or ${COMMAND}`,
    ),
  /** Absent: the parameter must be given. */
  default: z
    .union([
      z.string(),
      z.number(),
      z.boolean(),
      z.array(z.union([z.string(), z.number()])),
      z.record(z.string(), z.unknown()),
    ])
    .optional(),
  /** Its value in the template's documented example; absent: the default. */
  example: z.union([z.string(), z.array(z.string())]).optional(),
  meaning: z.string(),
});

type Parameter = z.infer<typeof parameterSchema>;
export type Parameters = Readonly<Record<string, Parameter>>;

/**
 * A checked value of the right type for every parameter. `at` is the template, for messages.
 * @throws FlotillaError `template-parameter-unknown`, `template-parameter-missing`, `template-parameter-invalid`
 */
export function resolveParameters(parameters: Parameters, given: Settings, at: string): Settings {
  const names = Object.keys(parameters);
  const unknown = Object.keys(given).filter((name) => !names.includes(name));
  if (unknown.length > 0) {
    throw new FlotillaError("template-parameter-unknown", `unknown parameter: ${unknown.join(", ")}`, {
      at,
      hint: names.length === 0 ? "the template has no parameters" : `valid parameters: ${names.join(", ")}`,
    });
  }

  const inputs = names.map(
    (name) => [name, (Object.hasOwn(given, name) ? given[name] : null) ?? parameters[name]?.default] as const,
  );

  const missing = inputs.filter(([, input]) => input === undefined).map(([name]) => name);
  if (missing.length > 0) {
    throw new FlotillaError(
      "template-parameter-missing",
      `missing required parameter: ${missing.join(", ")}`,
      {
        at,
        hint: missing.map((name) => `--set ${name}=... (${parameters[name]?.meaning})`).join(", "),
      },
    );
  }

  return Object.fromEntries(
    inputs.map(([name, input]) => {
      const { type = "", default: usual } = parameters[name] ?? {};
      const isOmittedPath = type === "path" && usual === "" && input === "";
      return [name, isOmittedPath ? "" : readValue(name, type, input, at)];
    }),
  );
}

/** Whether a command line could also be a single path with a space, such as `/opt/my app/run`. */
export const mayBeOnePath = (line: string): boolean =>
  /^\/[^\s"'\\]+ +[^\s"'/%$-]/.test(line) && !/^\S*\/(s?bin|libexec)\/[^\s/]+ /.test(line);

/** A backslash escapes a quote, a space, a backslash or a lone semicolon. Any other is kept, as in `example\.com`. */
const splitCommand = (line: string): string[] | undefined =>
  splitWords(
    line.replace(/(\\[\\"' ]|(?<!\S)\\;(?!\S))|\\/g, (_, escaped?: string) => escaped ?? "\\\\"),
    "drop",
  );

export const isTable = (input: unknown): input is Settings =>
  typeof input === "object" &&
  input !== null &&
  [Object, undefined].includes(Object.getPrototypeOf(input)?.constructor);

const nullKeys = new WeakMap<object, readonly string[]>();

/** A deep copy without the keys whose value is null. */
export function withoutNulls(table: Settings): Settings {
  const entries = Object.entries(table).filter(([, value]) => value !== null);
  const copy = Object.fromEntries(
    entries.map(([key, value]) => [key, isTable(value) ? withoutNulls(value) : structuredClone(value)]),
  );

  nullKeys.set(
    copy,
    Object.keys(table).filter((key) => table[key] === null),
  );
  return copy;
}

/** Whether `withoutNulls` has left the key out of this table. */
export const wasNull = (table: unknown, key: string): boolean =>
  nullKeys.get(table as object)?.includes(key) ?? false;

/** All strings in a value, including the keys of tables. */
export function textsIn(input: unknown): string[] {
  if (typeof input === "string") return [input];
  if (isTable(input)) return textsIn(Object.entries(input));
  return Array.isArray(input) ? input.flatMap(textsIn) : [];
}

/** Accepts any value whose strings are single lines, unless `isMultiline`. @throws FlotillaError `template-parameter-invalid` */
export function readUntyped(name: string, input: unknown, at: string, isMultiline = false): unknown {
  if (isMultiline && typeof input === "string" && input.split("\n").every(isLine)) return input;
  if (typeof input === "string") return readValue(name, "string", input, at);
  if (input instanceof Date) return input.toISOString();
  if (Array.isArray(input)) return input.map((item) => readUntyped(name, item, at, isMultiline));
  if (!isTable(input)) return input;

  return Object.fromEntries(
    Object.entries(input).map(([key, item]) => [
      readUntyped(name, key, at),
      readUntyped(`${name}.${key}`, item, at, isMultiline),
    ]),
  );
}

function readValue(name: string, type: string, input: unknown, at: string): unknown {
  if (type === TABLE && isTable(input)) return readUntyped(name, input, at);
  if (!textsIn(input).every(isLine)) {
    throw new FlotillaError(
      "template-parameter-invalid",
      `${name} contains a line break or another control character`,
      {
        at,
        hint: "specify a single line; for several lines, use a list and a loop; in YAML, >- joins lines",
      },
    );
  }

  if (type === COMMAND) {
    const words = isLine(input) ? splitCommand(input) : input;
    return readValue(name, "string[]", words ?? null, at);
  }

  const isList = type.endsWith("[]");
  const read = readers[isList ? type.slice(0, -2) : type];
  const inputs: unknown[] = isList && Array.isArray(input) ? input : [input];
  const values = inputs.flatMap((one) => read?.(one) ?? []);
  const [first] = values;

  if (values.length === inputs.length) {
    if (isList) return values;
    if (first !== undefined) return first;
  }

  throw new FlotillaError(
    "template-parameter-invalid",
    `${name}=${JSON.stringify(input)} is not of type ${type}`,
    {
      at,
      hint: hints[type.replace("[]", "")] ?? "to specify a list, repeat --set",
    },
  );
}

const hints: Readonly<Record<string, string>> = {
  string: "specify a single line, and set the parameter only once",
  integer: "specify an integer",
  number: "specify a number, such as 2 or 0.5",
  table: "define the table in a file for --values",
  boolean: "specify yes or no",
  path: "specify an absolute path without .. components",
  word: "use only letters, digits and _ @ + = : , . / -",
  file: "specify the name of a file in the unit file's directory, using only letters, digits and _ . @ + -",
  "file-or-path": "specify an absolute path, or a file name using only letters, digits and _ . @ + -",
  unit: "specify a unit name with its type suffix, such as app.service",
  network: "specify an IP address, or a network such as 192.0.2.0/24",
  database:
    "use up to 63 lowercase letters, digits, _ and -, beginning with a letter; postgres, template0, template1, public, none, pg_* and flotilla_* are reserved",
};

/** A line break in a value would start another option in the unit file. */
function isLine(input: unknown): input is string {
  return typeof input === "string" && !/[\0-\x08\x0a-\x1f\x7f]/.test(input);
}

const matching = (input: unknown, pattern: RegExp): string | undefined =>
  isLine(input) && pattern.test(input) ? input : undefined;

function isNetwork(text: string): boolean {
  const [, address = "", bits = "0"] = /^([\da-f.:]+)(?:\/(0|[1-9]\d*))?$/i.exec(text) ?? [];
  return isIP(address) !== 0 && Number(bits) <= (isIP(address) === 4 ? 32 : 128);
}

function onlyBoolean(input: unknown): boolean | undefined {
  return typeof input === "boolean" ? input : undefined;
}

/** A nunjucks file that renders one unit. */
export interface Template {
  /** The file's name without `.njk`: `redis.service`. */
  readonly name: string;
  readonly source: string;
  readonly text: string;
  readonly summary: string;
  /** The name of the unit, which may depend on the parameters. Also in nunjucks. */
  readonly unit: string;
  /** What it needs on the machine. */
  readonly needs: string | undefined;
  /** Files beside the template that its unit names in File=. Only a cluster brings them to a machine. */
  readonly files: readonly string[];
  readonly parameters: Parameters;
  /** It has no front matter, so it accepts a value for any variable that it uses. */
  readonly isPlain?: true;
}

/** TOML inside a nunjucks comment, so that the file stays a plain template. */
const frontMatter = /^\{#---[ \t]*\r?\n([\s\S]*?)---#\}/;

const schema = z.strictObject({
  summary: z.string(),
  unit: z.string().optional(),
  needs: z.string().optional(),
  files: z
    .array(z.string().regex(/^\w[\w.-]*$/, "must be the name of a file in the template's directory"))
    .default([]),
  parameters: z
    .record(z.string().regex(/^[a-z][a-z0-9_]*$/, "a parameter name must be in snake_case"), parameterSchema)
    .default({}),
});

/** Reads a template's front matter. @throws FlotillaError `template-front-matter`, with file and line where known */
export function parseTemplate(source: string, text: string): Template {
  const found = frontMatter.exec(text);
  const name = withoutTemplateSuffix(basename(source));

  // Misplaced front matter would otherwise be skipped as a comment.
  if (found === null && !/^[ \t]*\{#---[ \t]*\r?$/m.test(text)) {
    return {
      name,
      source,
      text,
      summary: "",
      unit: name,
      needs: undefined,
      files: [],
      parameters: {},
      isPlain: true,
    };
  }

  if (found === null) {
    throw new FlotillaError("template-front-matter", "the front matter is misplaced or incomplete", {
      at: `${source}:1`,
      hint: 'begin the file with a line {#---, then summary = "..." and [parameters.NAME] tables in TOML, then a line ---#}',
    });
  }

  const { summary, unit = name, needs, files, parameters } = parseFrontMatter(source, found[1] ?? "");
  return { name, source, text, summary, unit, needs, files, parameters };
}

function parseFrontMatter(source: string, toml: string): z.infer<typeof schema> {
  let content: unknown;
  try {
    content = parseToml(toml);
  } catch (cause) {
    const line = cause instanceof TomlError ? `:${cause.line + 1}` : "";
    throw new FlotillaError("template-front-matter", "the front matter is not valid TOML", {
      at: `${source}${line}`,
      cause: new Error(String(cause).split("\n")[0]),
    });
  }

  const result = schema.safeParse(content);
  if (result.success) return result.data;

  const [issue] = result.error.issues;
  throw new FlotillaError(
    "template-front-matter",
    `${issue?.path.join(".") || "front matter"}: ${issue?.message}`,
    {
      at: source,
      hint: "valid keys are summary (required), unit, needs, files and [parameters.NAME]; a parameter has type and meaning (required), default and example",
    },
  );
}
