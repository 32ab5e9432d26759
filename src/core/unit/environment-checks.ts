import { hooksOf } from "../feature.ts";
import type { Attachment } from "./attachment.ts";
import { parseEnvironmentFile } from "./environment-file.ts";
import { contextOf, listOf, type Warning } from "./parse-context.ts";
import { expandSpecifiers } from "./specifier.ts";
import type { Unit } from "./unit.ts";

/** More would hide the other output if the file is in another format altogether. */
const WARNINGS_MAX = 10;

export const attachedFile = ({ attachments }: Unit, name: string | undefined): Attachment | undefined =>
  attachments.find((file) => file.kind === "file" && file.name === name);

/** The files in EnvironmentFile=. Undefined stands for one that is not attached to the unit. */
export function environmentFilesOf(unit: Unit, ctx = contextOf(unit)): (Attachment | undefined)[] {
  return listOf(ctx, "Service", "EnvironmentFile").map(({ value }) => {
    const path = expandSpecifiers(value, ctx.name) ?? "";
    const [, owner, name] = /^-?\/run\/flotilla-files\/([^/]+)\/(.+)$/.exec(path) ?? [];
    return owner === unit.name ? attachedFile(unit, name) : undefined;
  });
}

/** Warns of lines in the unit's environment files that systemd ignores or changes. `at` begins with the name of the file. */
export function warningsOfEnvironment(unit: Unit): Warning[] {
  const implied = hooksOf("options").map((hooks) => hooks.environmentFileOf?.(unit));
  const files = new Set([...environmentFilesOf(unit), ...implied].flatMap((file) => file ?? []));
  return [...files].flatMap(({ name, text }) =>
    parseEnvironmentFile(text)
      .faults.slice(0, WARNINGS_MAX)
      .map(({ line, message }) => ({ at: `${name}:${line}`, message })),
  );
}
