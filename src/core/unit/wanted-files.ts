// File= and Secret= name the files and directories that are submitted with a unit, and may say where its service sees
// them. This file reads both options, and relates them to the attached files.

import { fileMode, isFileName } from "./attachment.ts";
import { invalidOption, type OptionContext, section } from "./option.ts";
import { type Item, listOf, wordsOf } from "./parse-context.ts";
import { isBelow, splitWords } from "./values.ts";

/** A file or directory in File= or Secret=. */
export interface WantedFile {
  readonly name: string;
  readonly mode: number;
  readonly isSecret: boolean;
  /** Where the service sees it. */
  readonly path?: string;
  /** The user to whom it belongs at that path. */
  readonly owner?: string;
  /** Another option names it, and so it may be in use outside the service. */
  readonly isImplied?: true;
}

export type PlacedFile = WantedFile & { readonly path: string };

/** As for the files that a package installs in /etc. Many programs read them after they have dropped their privileges. */
const placedMode = 0o644;

/** The service could not start if these were hidden. */
const systemPath =
  /^(\/(etc|usr|var|run|s?bin|lib(64)?|usr\/(s?bin|lib)|var\/lib))?$|^\/(proc|sys|dev)(\/|$)|^\/run\/flotilla/;

/** Their names are the same for every instance of a template, so they have no specifiers. */
export function readFiles(ctx: OptionContext): WantedFile[] {
  const names = new Map<string, string>();

  return (["File", "Secret"] as const).flatMap((key) =>
    wordsOf(ctx, listOf(ctx, section, key), "keep").map((item) => {
      const file = readFile(ctx, key, item);
      if (file.path === undefined) return file;

      const other = names.get(file.path) ?? file.name;
      if (other !== file.name) {
        const message = `${other} and ${file.name} have the same path ${file.path}`;
        throw invalidOption(ctx, item.line, message, `write the whole path, as in ${file.path}/${file.name}`);
      }

      names.set(file.path, file.name);
      return file;
    }),
  );
}

function readFile(ctx: OptionContext, key: "File" | "Secret", { text, line }: Item): WantedFile {
  const [written = "", ...fields] = text.split(":");
  const name = written.replace(/\/$/, "");
  const isSecret = key === "Secret";

  const refuse = (problem: string, hint: string): never => {
    throw invalidOption(ctx, line, `${key}=${text} ${problem}`, hint);
  };

  // In a template, %i.env must not become .env.
  if (!isFileName(name) || (name.startsWith(".") && !isLiteral(ctx, key, text))) {
    refuse(
      "is not a valid file name",
      "name a file or directory beside the unit file, without a path, using only letters, digits and _ . @ + -",
    );
  }

  const take = (pattern: RegExp): string | undefined =>
    pattern.test(fields[0] ?? "") ? fields.shift() : undefined;
  const path = take(/\//)?.replace(/\/+/g, "/").replace(/\/$/, "");
  const owner = take(/^[a-z_][\w.-]*$/i);
  const mode = fields.length > 0 ? fields.join(":") : undefined;
  const example = `${key}=${name}:/etc/app/${name}`;

  if (path !== undefined && (!/^(\/[\w.@+-]+)*$/.test(path) || /\/\.\.?(\/|$)/.test(path))) {
    refuse("has an invalid path", `use an absolute path of letters, digits and _ . @ + -, as in ${example}`);
  }

  if (path !== undefined && systemPath.test(path) && !ctx.name.isTemplate) {
    refuse("would hide a directory of the system", `write the whole path, as in ${example}`);
  }

  if (owner !== undefined && path === undefined) {
    refuse("has an owner, but no path", `say where the service sees it, as in ${example}:${owner}`);
  }

  if (mode !== undefined && isSecret) {
    refuse(
      `has a mode or a group, but only ${path === undefined ? "root" : "its owner"} may read a secret`,
      `name a path and a user, as in ${example}:app, or pass it to the service with LoadCredential=`,
    );
  }

  if (mode !== undefined && !/^0?[0-7]{3}$/.test(mode)) {
    refuse("has an invalid mode", `use three octal digits, as in File=${name}:644 or ${example}:app:640`);
  }

  const usual = path === undefined || isSecret ? fileMode : placedMode;
  return {
    name,
    mode: mode === undefined ? usual : Number.parseInt(mode, 8),
    isSecret,
    ...(path !== undefined && { path }),
    ...(owner !== undefined && { owner }),
  };
}

const isLiteral = (ctx: OptionContext, key: string, word: string): boolean =>
  listOf(ctx, section, key).some(({ value }) => splitWords(value, "keep")?.includes(word));

/** The files that have a path, each directory before what is placed in it. Of two entries for one name, the last counts. */
export const placedFiles = (files: readonly WantedFile[]): PlacedFile[] =>
  [...new Map(files.map((file) => [file.name, file])).values()]
    .filter((file): file is PlacedFile => file.path !== undefined)
    .sort((a, b) => (a.path < b.path ? -1 : 1));

/** The name among the unit's files of what its service sees at `path`. Undefined if that is the machine's own. */
export function nameAtPath(files: readonly WantedFile[], path: string): string | undefined {
  const file = placedFiles(files).findLast((one) => isBelow(path, one.path));
  return file && file.name + path.slice(file.path.length);
}
