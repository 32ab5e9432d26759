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
 * "tcp" shows that the container is a server, because its start fails unless it listens. A job with only UDP ports can complete,
 * so "udp" is merely a reason to watch it.
 */
export function publishedProtocol({ flotilla, text }: Unit): "tcp" | "udp" | undefined {
  const published = text.match(/^PublishPort=.*/gm) ?? [];
  const protocols = [
    ...flotilla.ports.map(({ protocol }) => protocol),
    ...published.map((line) => (line.endsWith("/udp") ? "udp" : "tcp")),
  ];

  return protocols.includes("tcp") ? "tcp" : protocols[0];
}

/**
 * Makes the unit fail if its container has exited and was a server. A container that still runs is noted as a server if it listens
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
    args: ["examine", unit.name, container ?? "", publishedProtocol(unit) ?? ""],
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
