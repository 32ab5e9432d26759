import { fileMode } from "./attachment.ts";
import { invalidOption } from "./option.ts";
import { listOf, type ParseContext, wordsOf } from "./parse-context.ts";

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
      const [, name, mode] = /^([A-Za-z0-9_@+-][A-Za-z0-9_.@+-]*)(?::(0[0-7]{3}))?$/.exec(text) ?? [];
      const isSecret = key === "Secret";
      if (name === undefined || (isSecret && mode !== undefined))
        throw invalidOption(
          ctx,
          line,
          `${key}=${text} is not a valid file name`,
          `use ${key}=NAME for a file in the unit file's directory${isSecret ? "" : ", or File=NAME:0644 to let other users read it"}`,
        );
      return { name, mode: mode === undefined ? fileMode : Number.parseInt(mode, 8), isSecret };
    }),
  );
}
