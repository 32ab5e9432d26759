import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { View } from "../../../core/schedule/view.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { isContainer } from "../options.ts";
import type { AddedSteps } from "./added-steps.ts";

/** Specifiers and variables would have other values in the container's unit. */
const creation = /^ExecStart=(\S+ (?:network|volume) create --ignore (?:[^%$\n]|%%|\$\$)+)$/m;

/** The value of such a label is a secret of the network's unit. A network without it is better than none. */
const hiddenLabel = / --label[ =](?:"(?:[^"\\\n]|\\.)*|\S*)=\$\{COMPOSE_VALUE_\d+\}"?/g;

const creationIn = (text: string): string | undefined => creation.exec(text.replace(hiddenLabel, ""))?.[1];

/**
 * `podman system prune` deletes the networks and volumes of stopped containers, whose units stay active. These steps create them
 * again before a container starts.
 */
export function pruneRecovery({ state, catalog }: View, { name, text }: UnitRecord): AddedSteps | undefined {
  if (!isContainer(text)) return undefined;

  const commands = [...catalog.requirements(name)]
    .sort()
    .flatMap((required) => creationIn(state.units.get(required)?.text ?? "") ?? []);
  if (commands.length === 0) return undefined;

  return {
    name: "pruned",
    script: shellScript("features/containers/scripts/pruned.sh"),
    lines: (path) => commands.map((command) => `ExecStartPre=-/bin/sh ${path} ${command}`),
  };
}
