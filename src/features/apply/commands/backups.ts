import { parseUnitFile } from "../../../core/unit/file.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { projectOf } from "../../containers/options/compose.ts";
import type { Change } from "./plan.ts";

function lacksBackup(
  text: string,
  files: readonly { kind: string; text?: string | undefined }[] = [],
): boolean {
  const dropIns = files.flatMap((file) => (file.kind === "drop-in" ? (file.text ?? []) : []));
  const options = [text, ...dropIns]
    .flatMap((one) => parseUnitFile(one, "unit file").entries)
    .flatMap((entry) => (entry.kind === "assignment" && entry.section === "X-Flotilla" ? entry : []));
  const isSet = (name: string): boolean => Boolean(options.findLast(({ key }) => key === name)?.value);
  return isSet("Data") && !isSet("DataBackup");
}

/** One note for each service whose data have no backup from this change on. Later releases do not repeat it. */
export function describeMissingBackups(changes: readonly Pick<Change, "local" | "known">[]): string[] {
  const notes = changes.flatMap(({ local: { unit }, known }) => {
    if (!lacksBackup(unit.text, unit.attachments) || (known && lacksBackup(known.text, known.files)))
      return [];
    const project = projectOf(unit);
    const name = project ?? parseUnitName(unit.name).template ?? unit.name;
    return `Note: ${name} has no backup: the copy on its standby has little or no history and is lost with the cluster; set ${project ? "x-flotilla.backup" : "DataBackup="}`;
  });
  return [...new Set(notes)];
}
