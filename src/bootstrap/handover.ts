import type { Client } from "../api/client/client.ts";
import type { MachineView } from "../api/contract/machine.ts";
import type { MemberView } from "../api/contract/member.ts";
import { FlotillaError } from "../util/error.ts";
import { type Run, waitFor } from "./run.ts";

/** A cluster whose members are being restarted. */
export interface RunningCluster {
  readonly client: Client;
  /** Machines that were ready before the first restart. They must be ready again after each one. */
  readonly ready: ReadonlySet<string>;
}

const READY_LIMIT_MS = 30_000;
/** Leaders of earlier releases take part in an upgrade, and they give their reasons only as text. */
const SLOWNESS = /timed out|respon[sd]|ready|expired|hangs|was closed/;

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
    hint: "run flotillactl list-machines to see the reason; if they are slow, raise lease.ttl_ms in cluster.toml or --ssh-timeout, and run bootstrap again",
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
 * that are merely slow would have to repeat their setup, and could lose their leases.
 */
export async function handOver(
  run: Run,
  cluster: RunningCluster,
  own: string,
  others: readonly MemberView[],
): Promise<void> {
  const { client } = cluster;
  const successor = await transfer(client, own, others);
  if (successor === undefined) return;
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
      if (!(error instanceof FlotillaError && error.code === "transfer-failed")) throw error;
      // The election may have ended after the request gave up.
      const leader = await findLeader();
      if (leader !== own) return leader ?? id;
      if (id === candidates.at(-1)?.id) throw error;
    }
  }
  return undefined;
}
