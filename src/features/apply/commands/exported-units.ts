import { stringify } from "smol-toml";
import type { UnitView } from "../../../api/contract/unit.ts";
import { type Attachment, placeOfAttachment } from "../../../core/unit/attachment.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { isPart, parseUnit } from "../../../core/unit/unit.ts";
import { type Artifact, artifactOf, checksumFile } from "../../artifacts/options/artifact.ts";
import { settingsName } from "./tree.ts";

export type ExportedFile =
  | { readonly path: string; readonly text: string; readonly isSecret?: boolean }
  | { readonly path: string; readonly artifact: Artifact };

/** The contents of a unit's secret; undefined if they are not to be exported. */
export type SecretOf = (unit: string, file: string) => string | undefined;

/**
 * The files of a directory for which `apply` would change nothing. Each unit gets a directory of its own, because the files of
 * different units may have the same name. An instance that equals its template needs no file.
 */
export function exportUnits(all: readonly UnitView[], secretOf: SecretOf): ExportedFile[] {
  const units = all.filter(({ name, isDestroyed }) => !isDestroyed && !isPart(name));
  const byName = new Map(units.map((unit) => [unit.name, unit]));
  const attachmentsOf = ({ name, files = [] }: UnitView) =>
    files.map((file) => ({ ...file, text: file.isSecret ? secretOf(name, file.name) : file.text }));
  const definitionOf = (unit: UnitView): string => JSON.stringify([unit.text, attachmentsOf(unit)]);
  const files = units.flatMap((unit): ExportedFile[] => {
    const { name, text = "" } = unit;
    const template = byName.get(parseUnitName(name).template ?? "");
    if (template && definitionOf(template) === definitionOf(unit)) return [];
    const directory = name.replace(/\.(\w+)$/, "-$1");
    const attachments = attachmentsOf(unit);
    const complete = attachments.map((file): Attachment => ({ ...file, text: file.text ?? "" }));
    const artifact = artifactOf(parseUnit(name, text, name, complete));
    return [
      { path: `${directory}/${name}`, text },
      ...attachments.flatMap(({ text, isSecret, ...file }) =>
        text === undefined || (artifact && file.name === checksumFile)
          ? []
          : { path: `${directory}/${placeOfAttachment(name, file)}`, text, isSecret },
      ),
      ...(artifact && !artifact.isUrl ? [{ path: `${directory}/${artifact.source}`, artifact }] : []),
    ];
  });
  const namesOf = (desired: string): string[] =>
    units.filter((unit) => unit.desired === desired && !unit.isTemplate).map(({ name }) => name);
  const states = { start: namesOf("launched"), load: namesOf("loaded"), submit: namesOf("inactive") };
  return [...files, { path: settingsName, text: stringify(states) }];
}
