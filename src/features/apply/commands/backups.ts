import { parseUnitName } from "../../../core/unit/name.ts";
import { projectOf } from "../../containers/options/compose.ts";
import type { Change } from "./plan.ts";

function lacksBackup(
  text: string,
  files: readonly { kind: string; text?: string | undefined }[] = [],
): boolean {
  const whole = [text, ...files.map((file) => (file.kind === "drop-in" ? file.text : ""))].join("\n");
  return /^\s*Data *= *\S/m.test(whole) && !/^\s*DataBackup *= *\S/m.test(whole);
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
