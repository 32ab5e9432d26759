import type { UnitRecord } from "../../../core/cluster/state.ts";
import { filesDirectory } from "../../../core/lease/paths.ts";
import type { View } from "../../../core/schedule/view.ts";
import { dropInMode } from "../../../core/unit/attachment.ts";
import { scriptVersion, shellScript } from "../../../util/shell-script.ts";
import { isContainer } from "../options.ts";

const DROP_IN = "zy-flotilla-pruned.conf";
const SCRIPT = "flotilla-pruned.sh";
/** Specifiers and variables would have other values in the container's unit. */
const creation = /^ExecStart=(\S+ (?:network|volume) create --ignore (?:[^%$\n]|%%|\$\$)+)$/m;
/** The value of such a label is a secret of the network's unit. A network without it is better than none. */
const hiddenLabel = / --label[ =](?:"(?:[^"\\\n]|\\.)*|\S*)=\$\{COMPOSE_VALUE_\d+\}"?/g;

const creationIn = (text: string): string | undefined => creation.exec(text.replace(hiddenLabel, ""))?.[1];

/**
 * `podman system prune` deletes the networks and volumes of stopped containers, whose units stay active. This drop-in creates them
 * again before a container starts. It is not stored, so the unit's definition does not change and it does not restart.
 */
export function withPruneRecovery({ state, catalog }: View, record: UnitRecord): UnitRecord {
  if (!isContainer(record.text)) return record;
  const creators = [...catalog.requirements(record.name)]
    .sort()
    .flatMap((name) => state.units.get(name) ?? [])
    .filter(({ text }) => creationIn(text) !== undefined);
  if (creators.length === 0) return record;
  const steps = creators.map(
    ({ text }) => `ExecStartPre=-/bin/sh ${filesDirectory}/%n/${SCRIPT} ${creationIn(text)}\n`,
  );
  const script = shellScript("features/containers/scripts/pruned.sh");
  return {
    ...record,
    files: [
      ...(record.files ?? []),
      { kind: "file", name: SCRIPT, text: script, mode: 0o600, isSecret: false },
      {
        kind: "drop-in",
        name: DROP_IN,
        text: `[Service]\n${steps.join("")}`,
        mode: dropInMode,
        isSecret: false,
      },
    ],
    filesVersion: (record.filesVersion ?? 0) + scriptVersion(script + steps.join("")),
  };
}
