// Bootstrap restarts the members one at a time, and no lease may expire meanwhile. This file has the precautions around
// each restart: it waits until the other members are a quorum, moves the leadership away, and waits until the machines
// are ready again.

import type { Client } from "../api/client/client.ts";
import type { MachineView } from "../api/contract/machine.ts";
import type { MemberView } from "../api/contract/member.ts";
import { nameOf } from "../core/raft/identity.ts";
import { FlotillaError, hasCode } from "../util/error.ts";
import { type Run, waitFor } from "./run.ts";

/** A cluster whose members are being restarted. */
export interface RunningCluster {
  readonly client: Client;
  /** Machines that were ready before the first restart. They must be ready again after each one. */
  readonly ready: ReadonlySet<string>;
}

const QUORUM_LIMIT_MS = 15_000;
const READY_LIMIT_MS = 30_000;

/** A leader gives the reason for a machine's status only as text. */
const SLOWNESS = /timed out|respon[sd]|ready|expired|hangs|was closed/;

const SLOW_HINT =
  "run flotillactl list-machines to see the reason; if they are slow, raise lease.ttl_ms in cluster.toml or --ssh-timeout, and run bootstrap again";

/**
 * Waits until the other voters are a quorum by themselves, or are all up, and returns them. Of two members, one alone is no quorum.
 * Rejects if that depends on members that have failed in this run, because they may be overloaded.
 */
export async function untilQuorum(
  run: Run,
  { client }: RunningCluster,
  own: string | undefined,
): Promise<readonly MemberView[]> {
  const limit = {
    ms: QUORUM_LIMIT_MS,
    message: "cannot restart the member: too few other members are up, so the cluster would lose quorum",
    hint: "check `flotillactl member list`, start or remove the members that are down, then run bootstrap again",
  };

  const others = await waitFor(run, limit, async () => {
    const { members } = await client.call("GET /v1/members");
    const voters = members.filter(({ id, isVoter }) => isVoter && id !== own);
    return areEnough(voters, []) ? voters : undefined;
  });

  const failed = others.map(({ id }) => nameOf(id)).filter(run.report.hasFailed);
  if (areEnough(others, failed)) return others;

  throw new FlotillaError(
    "restart-failed",
    `flotillad was not restarted, because the quorum would depend on ${failed.join(", ")}, where bootstrap has failed`,
    { hint: "correct the errors above, then run bootstrap again" },
  );
}

function areEnough(others: readonly MemberView[], failed: readonly string[]): boolean {
  const up = others.filter(({ id, status }) => status === "up" && !failed.includes(nameOf(id))).length;
  return up === others.length || up > (others.length + 1) / 2;
}

/** Waits until the machines are ready again. `onMissing` gets the others after each poll. */
export async function untilReady(
  run: Run,
  { client, ready }: RunningCluster,
  when: string,
  onMissing?: (machines: readonly MachineView[]) => void,
): Promise<void> {
  const limit = {
    ms: READY_LIMIT_MS,
    message: `some machines did not become ready again ${when}`,
    hint: SLOW_HINT,
  };

  await waitFor(run, limit, async () => {
    const { machines } = await client.machines();
    const missing = machines.filter(({ id, status }) => ready.has(id) && status !== "ready");
    onMissing?.(missing);
    return missing.length === 0 || undefined;
  });
}

/**
 * If `own` leads, makes one of the others the leader. `own` leads again only if a machine keeps refusing its successor. Machines
 * that are merely slow would have to repeat their setup, and could lose their leases. Returns whether the leader has changed.
 */
export async function handOver(
  run: Run,
  cluster: RunningCluster,
  own: string,
  others: readonly MemberView[],
): Promise<boolean> {
  const { client } = cluster;
  const successor = await transfer(client, own, others);
  if (successor === undefined) return false;

  let refusedSinceMs = new Map<string, number>();
  let isRefused = false;
  try {
    await untilReady(run, cluster, `after leadership was transferred to ${successor}`, (missing) => {
      const nowMs = run.clock.now();
      const refusing = missing.filter(({ statusReason }) => statusReason && !SLOWNESS.test(statusReason));
      refusedSinceMs = new Map(refusing.map(({ id }) => [id, refusedSinceMs.get(id) ?? nowMs]));
      isRefused = [...refusedSinceMs.values()].some((sinceMs) => nowMs - sinceMs >= READY_LIMIT_MS / 2);
    });
  } catch (error) {
    if (isRefused) await client.call("POST /v1/members/:id/lead", { path: { id: own } });
    throw error;
  }

  return true;
}

/** Tries the others in turn, beginning with those that can log in everywhere. Returns the new leader, if one was needed. */
async function transfer(
  client: Client,
  own: string,
  others: readonly MemberView[],
): Promise<string | undefined> {
  const findLeader = async (): Promise<string | undefined> =>
    (await client.call("GET /v1/members")).members.find(({ role }) => role === "leader")?.id;

  if ((await findLeader()) !== own) return undefined;

  const failures = ({ loginFailures = {} }: MemberView): number => Object.keys(loginFailures).length;
  const candidates = others.filter(({ status }) => status === "up").sort((a, b) => failures(a) - failures(b));
  for (const { id } of candidates) {
    try {
      await client.call("POST /v1/members/:id/lead", { path: { id } });
      return id;
    } catch (error) {
      if (!hasCode(error, "transfer-failed")) throw error;

      // The election may have ended after the request gave up.
      const leader = await findLeader();
      if (leader !== own) return leader ?? id;
      if (id === candidates.at(-1)?.id) throw error;
    }
  }

  return undefined;
}
