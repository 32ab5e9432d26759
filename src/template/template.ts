import { basename } from "node:path";
import { TomlError } from "smol-toml";
import { z } from "zod";
import { FlotillaError } from "../util/error.ts";
import { parseToml } from "../util/toml.ts";
import { type Parameters, parameterSchema } from "./parameter.ts";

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
  if (found === null)
    throw new FlotillaError("template-front-matter", "the template does not begin with front matter", {
      at: `${source}:1`,
      hint: 'begin the file with a line {#---, then summary = "..." and [parameters.NAME] tables in TOML, then a line ---#}',
    });
  const name = basename(source).replace(/\.njk$/, "");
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
