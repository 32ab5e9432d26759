import { scriptVersion } from "../../util/shell-script.ts";
import type { UnitRecord } from "../cluster/state.ts";
import type { Attachment } from "../unit/attachment.ts";

/**
 * Adds files to a unit for its installation, in place of stored files of the same names. The result is not stored, so an
 * upgrade can replace the files without a restart. `version` must change with their texts, or machines keep the ones they have.
 */
export function withSuppliedFiles(
  record: UnitRecord,
  supplied: readonly Attachment[],
  version: number = scriptVersion(supplied.map(({ text }) => text).join()),
): UnitRecord {
  const { files = [], filesVersion = 0 } = record;
  const kept = files.filter(
    (file) => !supplied.some(({ kind, name }) => kind === file.kind && name === file.name),
  );
  return { ...record, files: [...kept, ...supplied], filesVersion: filesVersion + version };
}
