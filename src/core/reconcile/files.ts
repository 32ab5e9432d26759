import type { UnitRecord } from "../cluster/state.ts";
import { dropInPath, type Manifest, pathsIn, whileWriting } from "../lease/drop-in.ts";
import type { MachineFile } from "../lease/machine-files.ts";
import { filesDirectory, unitDirectory, unitFilePath } from "../lease/paths.ts";
import type { MachineLink } from "../machine/link.ts";
import { type Attachment, dropInMode } from "../unit/attachment.ts";

interface Pushed {
  readonly text: string;
  readonly dropIn: string;
  readonly files: readonly MachineFile[];
}

/**
 * Writes a unit's files in an order that may be cut off at any moment. `before` is our drop-in as it is on the machine. The
 * new drop-in comes first: without it an exclusive unit could start outside its lease, and files that it does not name would
 * never be removed. The unit file comes last, when everything that it refers to is there.
 */
export async function pushFiles(
  link: MachineLink,
  unit: string,
  { text, dropIn, files }: Pushed,
  before: string | undefined,
  onNamed: (dropIn: string) => void,
): Promise<void> {
  const path = dropInPath(unit);
  const paths = files.map((file) => file.path);
  const gone = pathsIn(before).filter((old) => !paths.includes(old));
  if (paths.length + gone.length > 0) {
    const naming = whileWriting(dropIn, [...paths, ...gone]);
    await link.writeFiles([{ path, text: naming }]);
    onNamed(naming);
    await link.writeFiles(files);
    await link.removeFiles(gone);
  }
  await link.writeFiles([{ path, text: dropIn }]);
  await link.writeFiles([{ path: unitFilePath(unit), text }]);
}

/** In the opposite order. The drop-in goes last, because it names the other files. */
export async function removeFiles(
  link: MachineLink,
  unit: string,
  before: string | undefined,
): Promise<void> {
  await link.removeFiles([unitFilePath(unit)]);
  const others = pathsIn(before);
  if (others.length > 0) await link.removeFiles(others);
  await link.removeFiles([dropInPath(unit)]);
}

/** The files that came with a unit, with their paths on every machine. */
export function pushedFilesOf({ name, files = [] }: Pick<UnitRecord, "name" | "files">): MachineFile[] {
  return files.map((file) => ({ path: pathOf(name, file), ...contentsOf(file) }));
}

const pathOf = (unit: string, { kind, name }: Attachment): string =>
  kind === "drop-in" ? `${unitDirectory}/${unit}.d/${name}` : `${filesDirectory}/${unit}/${name}`;

const contentsOf = ({ kind, text, mode }: Attachment) => ({
  text,
  mode: kind === "drop-in" ? dropInMode : mode,
});

/** Undefined for a unit without files, which most are. */
export function manifestOf(
  record: Pick<UnitRecord, "name" | "files" | "filesVersion">,
): Manifest | undefined {
  const paths = pushedFilesOf(record).map(({ path }) => path);
  return paths.length === 0 ? undefined : { version: record.filesVersion ?? 0, paths };
}
