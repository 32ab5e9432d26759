// Runs replica-check.sh on a standby, to find out whether its replica of a service could be restored. It can also flush
// a replica to the disk.

import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { ReplicaLocation } from "../decisions/replica-checks.ts";
import { programWithInput } from "./program.ts";

/** `empty`: there is no snapshot, and nothing prevents one. */
export type ReplicaCondition = "intact" | "empty" | { readonly damage: string };

const CHECK_MS_MAX = 86_400_000;
const FLUSH_MS_MAX = 600_000;
const LIST_MS_MAX = 30_000;
const FAILURE = "data-command-failed";

async function run(
  connection: Connection,
  args: readonly string[],
  limitMs: number,
  stdin = "",
): Promise<string> {
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: programWithInput("replica-check"),
    isStrict: true,
    args,
    stdin,
    limitMs,
    failure: { code: FAILURE },
  });

  return stdout.trim();
}

/** Reads a replica on its standby. Rejects if that proves nothing. */
export async function checkReplica(
  connection: Connection,
  { method, path, password }: ReplicaLocation,
  assignment: number,
): Promise<ReplicaCondition> {
  const output = await run(connection, ["examine", method, path, String(assignment)], CHECK_MS_MAX, password);
  if (output === "intact" || output === "empty") return output;

  const damage = /^damaged: (.+)$/.exec(output)?.[1];
  if (damage !== undefined) return { damage };
  throw new FlotillaError(FAILURE, `unexpected output: ${output.slice(0, 200)}`, { at: connection.at });
}

/**
 * The time after which a replica has received nothing; undefined if no snapshot tells. The sender's clock was `senderLagMs` behind
 * the leader's at its last run. A date after `latestAt` is from a wrong clock, and must not hide a restored disk.
 */
export async function findReplicaEnd(
  connection: Connection,
  { method, path, password }: ReplicaLocation,
  { senderLagMs = 0, latestAt = Infinity }: { senderLagMs?: number; latestAt?: number } = {},
): Promise<number | undefined> {
  const output = await run(connection, ["replica_end", method, path], LIST_MS_MAX, password);
  const dates = [...output.matchAll(/^(sender|standby) (\S+)$/gm)]
    .map(([, clock, seconds]) => Math.round(1000 * Number(seconds)) + (clock === "sender" ? senderLagMs : 0))
    .filter((at) => at <= latestAt);

  return dates.length > 0 ? dates.reduce((a, b) => Math.max(a, b)) : undefined;
}

export async function flushReplica(connection: Connection, path: string): Promise<void> {
  await run(connection, ["flush_replica", path], FLUSH_MS_MAX);
}
