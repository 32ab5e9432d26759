// Some services need extra commands around their start, which a later release may change. This file adds them as a
// drop-in when the unit is installed on its machine.

import type { UnitRecord } from "../../../core/cluster/state.ts";
import { filesDirectory } from "../../../core/lease/paths.ts";
import { withSuppliedFiles } from "../../../core/reconcile/supplied-files.ts";
import { type Attachment, dropInMode } from "../../../core/unit/attachment.ts";
import { scriptVersion } from "../../../util/shell-script.ts";

/** Commands that the leader adds to a service. They are not stored, so its definition does not change and it does not restart. */
export interface AddedSteps {
  readonly name: string;
  readonly script: string;
  /** Further files for the script, by their names. */
  readonly inputs?: Readonly<Record<string, string>>;
  /** The lines for [Service], given the path of the script on the machine. */
  lines(path: string): readonly string[];
}

/** It follows the user's drop-ins, which may reset a list. */
export const dropInOf = (name: string): string => `zy-flotilla-${name}.conf`;

export function withAddedSteps(record: UnitRecord, steps: AddedSteps | undefined): UnitRecord {
  if (!steps) return record;

  const { name, script, inputs = {}, lines } = steps;
  const file = `flotilla-${name}.sh`;
  const dropIn = `[Service]\n${lines(`${filesDirectory}/%n/${file}`).join("\n")}\n`;

  const files: Attachment[] = [
    ...Object.entries({ [file]: script, ...inputs }).map(
      ([name, text]): Attachment => ({ kind: "file", name, text, mode: 0o600, isSecret: false }),
    ),
    { kind: "drop-in", name: dropInOf(name), text: dropIn, mode: dropInMode, isSecret: false },
  ];

  return withSuppliedFiles(record, files, scriptVersion(files.map(({ text }) => text).join("")));
}
