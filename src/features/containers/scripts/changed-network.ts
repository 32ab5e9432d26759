import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { View } from "../../../core/schedule/view.ts";
import { scriptVersion, shellScript } from "../../../util/shell-script.ts";
import { isRedefined, objectOf } from "../options/objects.ts";
import type { AddedSteps } from "./added-steps.ts";

/**
 * These steps remove a network that was created with other settings, before its unit creates it. Only the machine knows
 * those, because a network outlives its unit. If an earlier release created it, the unit's revisions decide.
 */
export function changedNetworkRemoval({ state }: View, { name, text }: UnitRecord): AddedSteps | undefined {
  const network = objectOf("Network", text);
  if (!network || text.includes("\nX-ComposeExternal=")) return undefined;

  const wasChanged = state.formerRevisions
    .get(name)
    ?.some(({ contents }) =>
      isRedefined(objectOf("Network", state.formerContents.get(contents)?.text), network),
    );

  const version = scriptVersion(network.settings.join("\n"));
  const args = `/var/lib/flotilla-networks/%N/${network.name} ${version}${wasChanged ? " changed" : ""}`;

  return {
    name: "changed-network",
    script: shellScript("features/containers/scripts/changed-network.sh"),
    lines: (path) => [
      `ExecStartPre=/bin/sh ${path} start ${args}`,
      `ExecStopPost=-/bin/sh ${path} stop ${args}`,
    ],
  };
}
