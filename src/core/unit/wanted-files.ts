import { fileMode, isFileName } from "./attachment.ts";
import { invalidOption } from "./option.ts";
import { listOf, type ParseContext, wordsOf } from "./parse-context.ts";
import { splitWords } from "./words.ts";

/** A file in File= or Secret=. */
export interface WantedFile {
  readonly name: string;
  readonly mode: number;
  readonly isSecret: boolean;
}

/** The files in File= and Secret=, and those that other options imply. @throws FlotillaError `flotilla-option-invalid` */
export function readWantedFiles(
  ctx: ParseContext,
  implied: readonly (readonly [name: string | undefined, kind: "file" | "secret"])[],
): WantedFile[] {
  const more = implied.flatMap(([name, kind]) =>
    name === undefined ? [] : { name, mode: fileMode, isSecret: kind === "secret" },
  );
  return [...readFiles(ctx).filter((file) => !more.some(({ name }) => name === file.name)), ...more];
}

/** File names are the same for every instance of a template, so they have no specifiers. */
function readFiles(ctx: ParseContext): WantedFile[] {
  return (["File", "Secret"] as const).flatMap((key) =>
    wordsOf(ctx, listOf(ctx, "X-Flotilla", key), "keep").map(({ text, line }) => {
      const [, name = "", mode] = /^([^:]*)(?::(.*))?$/s.exec(text) ?? [];
      const isSecret = key === "Secret";
      const refuse = (problem: string, hint: string): never => {
        throw invalidOption(ctx, line, `${key}=${text} ${problem}`, hint);
      };
      // In a template, %i.env must not become .env.
      if (!isFileName(name) || (name.startsWith(".") && !isLiteral(ctx, key, text)))
        refuse(
          "is not a valid file name",
          "name a file in the unit file's directory, without a path, using only letters, digits and _ . @ + -",
        );
      if (mode !== undefined && isSecret)
        refuse("has a mode, but only root may read a secret", "pass it to the service with LoadCredential=");
      if (mode !== undefined && !/^0?[0-7]{3}$/.test(mode))
        refuse("has an invalid mode", `use three octal digits, as in File=${name}:644`);
      return { name, mode: mode === undefined ? fileMode : Number.parseInt(mode, 8), isSecret };
    }),
  );
}

const isLiteral = (ctx: ParseContext, key: string, word: string): boolean =>
  listOf(ctx, "X-Flotilla", key).some(({ value }) => splitWords(value, "keep")?.includes(word));
