import { FlotillaError } from "../../util/error.ts";
import type { Attachment } from "./attachment.ts";
import { parseEnvironmentFile } from "./environment-file.ts";
import { parseUnitName } from "./name.ts";
import { listOf, type ParseContext, type Warning } from "./parse-context.ts";
import { expandSpecifiers } from "./specifier.ts";
import type { Unit } from "./unit.ts";
import { parseWithDropIns } from "./with-drop-ins.ts";

/** More would hide the other output if the file is in another format altogether. */
const WARNINGS_MAX = 10;

export const contextOf = ({ name, text, attachments }: Unit): ParseContext => ({
  file: parseWithDropIns(name, text, name, attachments),
  name: parseUnitName(name),
  warnings: [],
});

const attached = ({ attachments }: Unit, name: string | undefined): Attachment | undefined =>
  attachments.find((file) => file.kind === "file" && file.name === name);

/** The files in EnvironmentFile=. Undefined stands for one that is not attached to the unit. */
export function environmentFilesOf(unit: Unit, ctx = contextOf(unit)): (Attachment | undefined)[] {
  return listOf(ctx, "Service", "EnvironmentFile").map(({ value }) => {
    const path = expandSpecifiers(value, ctx.name) ?? "";
    const [, owner, name] = /^-?\/run\/flotilla-files\/([^/]+)\/(.+)$/.exec(path) ?? [];
    return owner === unit.name ? attached(unit, name) : undefined;
  });
}

const dataSecretOf = (unit: Unit): Attachment | undefined =>
  attached(unit, (unit.flotilla.primary?.data ?? unit.flotilla.data)?.secret);

/** Warns of lines in the unit's environment files that systemd ignores or changes. `at` begins with the name of the file. */
export function warningsOfEnvironment(unit: Unit): Warning[] {
  const files = new Set([...environmentFilesOf(unit), dataSecretOf(unit)].flatMap((file) => file ?? []));
  return [...files].flatMap(({ name, text }) =>
    parseEnvironmentFile(text)
      .faults.slice(0, WARNINGS_MAX)
      .map(({ line, message }) => ({ at: `${name}:${line}`, message })),
  );
}

/** @throws FlotillaError `backup-password` if the unit's backups cannot get a password for restic */
export function refuseMissingPassword(unit: Unit): void {
  const files = resticFilesOf(unit).map(({ name, text }) => ({ name, ...parseEnvironmentFile(text) }));
  const names = ["RESTIC_PASSWORD", "RESTIC_PASSWORD_FILE", "RESTIC_PASSWORD_COMMAND"];
  const [first] = files;
  if (!first || files.some(({ variables }) => names.some((name) => variables.get(name)))) return;
  const [fault] = first.faults;
  throw new FlotillaError("backup-password", `${first.name} sets no password for the backups`, {
    at: unit.name,
    hint: fault
      ? `line ${fault.line}: ${fault.message}`
      : "add the line RESTIC_PASSWORD='PASSWORD' to that file",
  });
}

/** The files that must provide the password; none if it may come from elsewhere. */
function resticFilesOf(unit: Unit): Attachment[] {
  const secret = dataSecretOf(unit);
  if (secret) return [secret];
  if (unit.flotilla.backup === undefined && unit.flotilla.restores === undefined) return [];
  const ctx = contextOf(unit);
  const environment = listOf(ctx, "Service", "Environment").map(({ value }) => value);
  // Only the shipped templates define BACKUP_RESTIC.
  if (!environment.some((value) => value.includes("BACKUP_RESTIC="))) return [];
  if (environment.some((value) => value.includes("RESTIC_PASSWORD"))) return [];
  const files = environmentFilesOf(unit, ctx);
  return files.every((file) => file !== undefined) ? files : [];
}
