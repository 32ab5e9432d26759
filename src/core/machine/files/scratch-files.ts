import { shellScript } from "../../../util/shell-script.ts";

/** A file by its name, which may have one directory before it. */
export interface ScratchFile {
  readonly name: string;
  readonly text: string;
}

/**
 * Reads files from stdin, as packFiles writes them, into a temporary directory `$d`, which is removed after the command. The
 * first line of the output is that directory. `template` is mktemp's.
 */
export const withFiles = (template: string, command: string): string =>
  shellScript("core/machine/files/scratch-files.sh", { TEMPLATE: template, COMMAND: command }).trimEnd();

/** "NAME BYTES" and that many bytes, for each file. */
export const packFiles = (files: readonly ScratchFile[]): Buffer =>
  Buffer.concat(
    files.flatMap(({ name, text }) => {
      const bytes = Buffer.from(text);
      return [Buffer.from(`${name} ${bytes.length}\n`), bytes];
    }),
  );
