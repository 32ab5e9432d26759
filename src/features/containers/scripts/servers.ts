// A Compose file does not say whether a service is a job or a server, and both may exit with status 0. The unit then remains
// active, which is right only for a job. These scripts tell the two apart, and make the unit of a server fail.

import type { UnitRecord } from "../../../core/cluster/state.ts";
import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import type { View } from "../../../core/schedule/view.ts";
import { expandSpecifiers } from "../../../core/unit/name.ts";
import { contextOf, listOf } from "../../../core/unit/parse-context.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { AddedSteps } from "./added-steps.ts";

const script = (): string => shellScript("features/containers/scripts/servers.sh");

/**
 * What the ports say about a container. The start of a "server" fails unless it listens. Other ports, such as those for UDP or on
 * loopback, are not checked, so a job can have them too.
 */
export function kindByPorts({ flotilla, text }: Unit): "server" | "udp" | "tcp" | undefined {
  if (flotilla.ports.some(({ protocol }) => protocol === "tcp")) return "server";
  if (flotilla.ports.length > 0 || /^PublishPort=.*\/udp$/m.test(text)) return "udp";
  return /^PublishPort=/m.test(text) ? "tcp" : undefined;
}

/**
 * Makes the unit fail if its container has exited and was a server, and has job.sh record the end of a job. A container that still runs is noted as a server if it listens
 * on a port, and the result tells whether it does.
 */
export async function examineContainer(connection: Connection, unit: Unit): Promise<boolean> {
  const ctx = contextOf(unit);
  const container = expandSpecifiers(
    listOf(ctx, "X-Container", "ContainerName").at(-1)?.value ?? "",
    ctx.name,
  );

  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: script(),
    args: ["examine", unit.name, container ?? "", unit.isOneshot ? "job" : (kindByPorts(unit) ?? "")],
    limitMs: 15_000,
    failure: { code: "container-unexamined" },
  });
  return stdout.trim() === "server";
}

/** The step is the last of ExecStop=, because its failure would skip those that follow. */
export function endReport({ catalog }: View, { name }: UnitRecord): AddedSteps | undefined {
  if (!catalog.get(name)?.mayComplete) return undefined;
  return { name: "servers", script: script(), lines: (path) => [`ExecStop=/bin/bash ${path} report %n`] };
}
