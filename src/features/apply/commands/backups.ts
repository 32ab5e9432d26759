import type { UnitView } from "../../../api/contract/unit.ts";
import type { Attachment } from "../../../core/unit/attachment.ts";
import { parseWithDropIns } from "../../../core/unit/file.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { projectOf } from "../../containers/options/compose.ts";
import type { Change } from "./plan.ts";

function lacksBackup(text: string, files: UnitView["files"] | readonly Attachment[] = []): boolean {
  const attachments = files.map((file) => ({ ...file, text: file.text ?? "" }));
  const options = parseWithDropIns("unit", text, "unit file", attachments).sections.get("X-Flotilla") ?? [];
  const isSet = (name: string): boolean => Boolean(options.findLast(({ key }) => key === name)?.value);
  return isSet("Data") && !isSet("DataBackup");
}

/** One note for each service whose data have no backup from this change on. Later releases do not repeat it. */
export function describeMissingBackups(changes: readonly Pick<Change, "local" | "known">[]): string[] {
  const notes = changes.flatMap(({ local: { unit }, known }) => {
    if (!lacksBackup(unit.text, unit.attachments) || (known && lacksBackup(known.text, known.files))) {
      return [];
    }

    const project = projectOf(unit);
    const name = project ?? parseUnitName(unit.name).template ?? unit.name;
    return `Note: ${name} has no backup: its data have little or no history and are lost with the machines that hold them; set ${project ? "x-flotilla.backup" : "DataBackup="}`;
  });

  return [...new Set(notes)];
}
