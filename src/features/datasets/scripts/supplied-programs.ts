// Backup and restore units run shell programs, which program.ts assembles.
//
// The leader installs the programs of backup and restore units beside their other files. They are not stored, so an upgrade
// replaces them without a new definition, which would restart the service. A run that is under way may execute its remaining steps
// with the new program, so the functions that units call must keep their names and arguments.

import type { ClusterState, UnitRecord } from "../../../core/cluster/state.ts";
import { withSuppliedFiles } from "../../../core/reconcile/supplied-files.ts";
import { type Attachment, wholeText } from "../../../core/unit/attachment.ts";
import { parseUnitWith, type Unit } from "../../../core/unit/unit.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { isDerived } from "../options/data.ts";
import { dataKinds } from "../options/kinds.ts";
import { btrfsScript, programLines, programText } from "./program.ts";
import { replacementOf } from "./released-programs.ts";

export const BTRFS_SCRIPT = "btrfs-copy.sh";

const inputFrom = (file: string): string => `StandardInput=file:%t/flotilla-files/%n/${file}`;
const INPUT = /^StandardInput=file:%t\/flotilla-files\/%n\/(([\w-]+)\.([\w-]+)\.sh)$/m;

/** The line for [Service] that feeds a supplied program to each `/bin/sh -es FUNCTION` of a derived unit. */
export const programInput = (program: string, kind: string): string => inputFrom(`${program}.${kind}.sh`);

const requestedProgram = (name: string, text: string): string | undefined =>
  isDerived(name) ? INPUT.exec(text)?.[1] : undefined;

const callsBtrfsScript = (text: string): boolean => text.includes(`%n/${BTRFS_SCRIPT}`);

/**
 * A derived unit that contains its programs, and so needs none supplied. Do not parse the short text first: it would displace the
 * long one from the parser's cache, and the check of a replica set's three instances could then exceed its time limit.
 */
export function withEmbeddedPrograms({
  name,
  text,
  attachments,
}: Pick<Unit, "name" | "text" | "attachments">): Unit {
  const embedded = text.replace(INPUT, (_line, _file, program, kind) => programLines(program, kind));
  if (!callsBtrfsScript(text)) return parseUnitWith(name, embedded, attachments);

  return parseUnitWith(name, embedded.replace("[X-Flotilla]\n", `$&File=${BTRFS_SCRIPT}\n`), [
    ...attachments,
    programFile(BTRFS_SCRIPT),
  ]);
}

const programFiles = new Map<string, Attachment>();

function programFile(name: string): Attachment {
  const known = programFiles.get(name);
  if (known) return known;

  const [program = "", kind = ""] = name.split(".");
  const { suppliedScript } = dataKinds.get(kind) ?? {};
  const more = suppliedScript ? shellScript(`features/datasets/scripts/${suppliedScript}.sh`) : "";
  const text = name === BTRFS_SCRIPT ? btrfsScript() : `${more}${programText(program, kind)}\n`;
  const file: Attachment = { kind: "file", name, text, mode: 0o644, isSecret: false };
  programFiles.set(name, file);

  return file;
}

/** The lines of a unit that hold its embedded program. */
export const embeddedProgram = (text: string): string => text.match(/^StandardInput.*/gm)?.join("\n") ?? "";

interface SuppliedUnit {
  readonly record: UnitRecord;
  /** Lines for its drop-in. */
  readonly steps: readonly string[];
}

const supplied = new WeakMap<UnitRecord, SuppliedUnit>();

/** Adds the present programs to a backup or restore unit that asks for them, or that has those of an earlier release. */
export function withSuppliedPrograms(record: UnitRecord): SuppliedUnit {
  const result = supplied.get(record) ?? supply(record);
  supplied.set(record, result);
  return result;
}

function supply(record: UnitRecord): SuppliedUnit {
  const { name, text, files = [] } = record;
  const replacement = replacementOf(embeddedProgram(wholeText(text, files)));
  const input = replacement ?? requestedProgram(name, text);
  const stored = files.find((file) => file.name === BTRFS_SCRIPT);

  const needsScript = stored
    ? replacementOf(stored.text) !== undefined
    : isDerived(name) && callsBtrfsScript(text);

  const names = [...(input ? [input] : []), ...(needsScript ? [BTRFS_SCRIPT] : [])];
  if (names.length === 0) return { record, steps: [] };

  return {
    record: withSuppliedFiles(record, names.map(programFile)),
    steps: replacement ? [inputFrom(replacement)] : [],
  };
}

const COMMITTING_PROGRAMS = ["save", "archive"];
let committingTexts: ReadonlySet<string> | undefined;

/**
 * Whether the program of a backup unit is known to flush its snapshots to the disk of a restic standby. For any other program,
 * such as an old or an edited one, the leader flushes them.
 */
export function commitsSnapshots({ name, text, files = [] }: UnitRecord): boolean {
  const embedded = embeddedProgram(wholeText(text, files));
  const file = replacementOf(embedded) ?? requestedProgram(name, text);
  if (file) return COMMITTING_PROGRAMS.some((program) => file.startsWith(`${program}.`));

  // What this release embeds has no file name, and its hash is not recorded yet.
  committingTexts ??= new Set(
    COMMITTING_PROGRAMS.flatMap((program) =>
      [...dataKinds.keys()].map((kind) => embeddedProgram(programLines(program, kind))),
    ),
  );

  return committingTexts.has(embedded);
}

/** Whether every backup of the service raises its stamp (stamp.sh). A unit that the user has written does not. */
export function raisesStamp({ units, backups }: ClusterState, service: string): boolean {
  const record = units.get(backups.get(service)?.by ?? "");
  return record !== undefined && (callsBtrfsScript(record.text) || commitsSnapshots(record));
}
