// Quadlet deletes any container that has the name of its own. With `container_name: postgres`, that may be the owner's, with
// files that exist nowhere else, so it is set aside. A refusal to start would not protect it, because recent versions of Podman
// also remove it by name after a failed start.

import type { UnitRecord } from "../../../core/cluster/state.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { AddedSteps } from "./added-steps.ts";

/** The `container_name` of a Compose service. */
export function ownContainerNameOf({ name, text, compose }: Unit): string | undefined {
  const container = compose?.service && /^ContainerName=(\w[\w.-]*)$/m.exec(text)?.[1];
  return container && name !== `${container}.service` ? container : undefined;
}

export function namesakeRescue({ catalog }: View, { name }: UnitRecord): AddedSteps | undefined {
  const unit = catalog.get(name);
  const container = unit && ownContainerNameOf(unit);
  if (!container) return undefined;

  return {
    name: "namesake",
    script: shellScript("features/containers/scripts/namesake.sh"),
    lines: (path) => [`ExecStartPre=/bin/sh ${path} ${container}`],
  };
}

/** Those of these names that the owner's containers have, each with the name that its container would get. */
export async function findNamesakes(
  connection: Connection,
  names: readonly string[],
): Promise<Map<string, string>> {
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: shellScript("features/containers/scripts/find-namesakes.sh"),
    args: names,
    limitMs: 15_000,
    failure: { code: "container-unexamined" },
  });

  const found = [...stdout.matchAll(/^(\S+) (\w{12})/gm)];
  return new Map(found.map(([, name = "", id]) => [name, `${name}-replaced-${id}`]));
}
