import type { Client } from "../api/client/client.ts";
import type { MemberView } from "../api/contract/member.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { type Changeover, changeBack, changeOver, settleChangeover } from "./changeover.ts";
import { type ClusterCredentials, clientOf } from "./credentials.ts";
import { type Run, waitFor } from "./run.ts";
import { controlService } from "./run-steps.ts";
import type { Site } from "./site.ts";

const backLimitMs = 15_000;
const caughtUpLimitMs = 60_000;
const machinesLimitMs = 30_000;

/** What the restarts of all members share. A member is restarted only when the one before is back and all machines are ready. */
export interface MemberRestarts {
  readonly client: Client;
  readonly credentials: ClusterCredentials;
  /** Machines that were ready before the first restart. They must be ready again after each one. */
  readonly ready: ReadonlySet<string>;
}

/** Ids of the machines that the leader reaches. */
export async function readyMachines(client: Client): Promise<ReadonlySet<string>> {
  const { machines } = await client.machines();
  return new Set(machines.filter(({ status }) => status === "ready").map(({ id }) => id));
}

/**
 * Restarts a member with its changes. It first hands over leadership, so that no machine waits for an election. Rejects if the restart
 * would lose the quorum, or if the member does not come back. In that case the member gets its former files again.
 */
export async function restartMember(
  run: Run,
  site: Site,
  change: Changeover,
  restarts: MemberRestarts,
): Promise<void> {
  const { connection } = site;
  const others = await untilQuorum(run, site, restarts);
  await handOver(run, site, others, restarts);
  await changeOver(connection, change);
  try {
    await controlService(connection, "restart");
    await untilBack(run, site, restarts);
  } catch (cause) {
    run.signal.throwIfAborted();
    throw await putBack(run, site, restarts, cause);
  }
  await settleChangeover(connection);
  await untilReady(run, restarts, `after the restart of ${site.machine.name}`);
}

/**
 * Waits until the other voters are a quorum by themselves, or are all up, and returns them. Of two members, one alone is no quorum.
 */
async function untilQuorum(
  run: Run,
  { survey }: Site,
  { client }: MemberRestarts,
): Promise<readonly MemberView[]> {
  const limit = {
    ms: backLimitMs,
    message: "cannot restart the member: too few other members are up, so the cluster would lose quorum",
    hint: "check `flotillactl member list`, start or remove the members that are down, then run bootstrap again",
  };
  return waitFor(run, limit, async () => {
    const { members } = await client.call("GET /v1/members");
    const others = members.filter(({ id, isVoter }) => isVoter && id !== survey.identity?.id);
    const up = others.filter(({ status }) => status === "up").length;
    return up === others.length || up > (others.length + 1) / 2 ? others : undefined;
  });
}

/** Makes another member the leader. If that one does not reach the machines, the former leader leads again. */
async function handOver(
  run: Run,
  { survey }: Site,
  others: readonly MemberView[],
  restarts: MemberRestarts,
): Promise<void> {
  const { client } = restarts;
  const own = survey.identity?.id;
  const heir = others.find(({ status }) => status === "up");
  const leads = async () =>
    (await client.call("GET /v1/members")).members.some(({ id, role }) => id === own && role === "leader");
  if (own === undefined || !heir || !(await leads())) return;
  await client.call("POST /v1/members/:id/lead", { path: { id: heir.id } });
  try {
    await untilReady(run, restarts, `after leadership was transferred to ${heir.id}`);
  } catch (error) {
    await client.call("POST /v1/members/:id/lead", { path: { id: own } });
    throw error;
  }
}

/** Waits until the member serves its API, knows a leader and has the leader's log. */
async function untilBack(
  run: Run,
  { machine, survey }: Site,
  { client, credentials }: MemberRestarts,
): Promise<void> {
  const hint = `check \`journalctl -u flotillad\` on ${machine.name}`;
  const own = clientOf(run, credentials, machine);
  const leaderless = { ms: backLimitMs, message: "flotillad restarted but cannot find a leader", hint };
  await waitFor(run, leaderless, async () => (await own.call("GET /v1/version")).leader);
  const behind = {
    ms: caughtUpLimitMs,
    message: "flotillad restarted but did not catch up with the leader",
    hint,
  };
  await waitFor(run, behind, async () => {
    const { members } = await client.call("GET /v1/members");
    return members.find(
      ({ id, isVoter, status }) => id === survey.identity?.id && isVoter && status === "up",
    );
  });
}

async function untilReady(run: Run, { client, ready }: MemberRestarts, when: string): Promise<void> {
  const limit = {
    ms: machinesLimitMs,
    message: `some machines did not become ready again ${when}`,
    hint: "run flotillactl list-machines to see the reason",
  };
  await waitFor(run, limit, async () => {
    const now = await readyMachines(client);
    return [...ready].every((id) => now.has(id)) || undefined;
  });
}

async function putBack(
  run: Run,
  site: Site,
  restarts: MemberRestarts,
  cause: unknown,
): Promise<FlotillaError> {
  const { name } = site.machine;
  const why = describeError(cause).trim().replace(/\.$/, "");
  const hint = `check \`journalctl -u flotillad\` on ${name}, fix the cause, then run bootstrap again`;
  try {
    const before = await changeBack(site.connection);
    if (before === undefined) return new FlotillaError("restart-failed", why, { hint });
    await controlService(site.connection, "restart");
    await untilBack(run, site, restarts);
    return new FlotillaError("restart-failed", `${why}. Rolled back to ${before}`, { hint });
  } catch (error) {
    const message = `${why}. The rollback to the previous release also failed: ${describeError(error)}`;
    return new FlotillaError("restart-failed", message, { hint });
  }
}
