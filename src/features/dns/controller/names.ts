import { z } from "zod";
import type { Leading } from "../../../api/routes/leading.ts";
import { type Route, route } from "../../../api/server/route.ts";
import type { Replica } from "../../../core/cluster/apply.ts";
import type { Consensus } from "../../../core/raft/consensus.ts";
import { apiOf, askMember, type FindMember } from "../../../daemon/serve.ts";
import { sleep, systemClock } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";
import { createDirectory } from "../decisions/directory.ts";
import { type Found, lookUp, lookUpAlone } from "../decisions/lookup.ts";

/** How long to wait for one leader's answer, in milliseconds. */
const ANSWER_MS_MAX = 1_000;
/** How long to ask again while nobody knows, in milliseconds. Resolvers wait for 5 s. */
const PATIENCE_MS = 3_500;
const AGAIN_MS = 100;

const port = z.strictObject({ name: z.string(), protocol: z.enum(["tcp", "udp"]), port: z.int() });

const nameAnswer = z
  .discriminatedUnion("kind", [
    z.strictObject({ kind: z.literal("none") }),
    z.strictObject({ kind: z.literal("unknown") }),
    z.strictObject({
      kind: z.literal("found"),
      places: z
        .array(
          z.strictObject({
            address: z.string(),
            machine: z.string().describe("the machine's DNS name, relative to the zone"),
            ports: z.array(port),
          }),
        )
        .describe("the addresses at which the unit is running and healthy"),
      ports: z.array(port).describe("the unit's ports, whether or not it is running"),
    }),
  ])
  .describe(
    "`none`: the name does not exist; `unknown`: a machine that may run the unit has not been reached yet; `found`: the name exists, with its addresses if there are any",
  );

export interface Names {
  /** Where a name below the zone is, in lower case. A late answer is better than none. Never rejects. */
  find(host: string): Promise<Found>;
  /** The leader's answer to the other members. */
  readonly route: Route;
}

interface NamesOptions {
  readonly consensus: Consensus;
  readonly replica: Replica;
  readonly leading: () => Leading | undefined;
  readonly findMember: FindMember;
}

/**
 * Only the leader looks names up, because it alone sees what runs, and only while a quorum confirms it. A member without a leader
 * gives no answer rather than an old one. The exception are units with a FailoverDelay=, which keep serving without a leader.
 */
export function createNames({ consensus, replica, leading, findMember }: NamesOptions): Names {
  const directory = createDirectory(replica);
  const underWay = new Map<string, Promise<Found>>();
  /** Set while no leader answers. */
  let silence: { readonly sinceMs: number; readonly lastMs: number } | undefined;
  let ledAtMs = Number.NEGATIVE_INFINITY;
  setInterval(() => {
    if (consensus.status().leader !== undefined) ledAtMs = performance.now();
  }, ANSWER_MS_MAX).unref();

  const look = async ({ leader }: Leading, host: string): Promise<Found> => {
    await consensus.confirmLeadership();
    const members = consensus.members().map(({ id, address }) => [apiOf(address).host, id] as const);
    return lookUp(leader, directory, new Map(members), host);
  };
  const ask = async (host: string): Promise<Found> => {
    const mine = leading();
    if (mine) return look(mine, host);
    const call = findMember(consensus.status().leader);
    if (!call) throw new FlotillaError("no-leader", "the cluster has no leader");
    const path = `/v1/names/${encodeURIComponent(host)}`;
    return (await askMember({ ...call, path }, ANSWER_MS_MAX)) as Found;
  };
  /** If this member is cut off for longer than an election, clients should ask another member at once. */
  const askInPatience = async (host: string): Promise<Found> => {
    const beganMs = performance.now();
    for (;;) {
      const late = sleep(systemClock, ANSWER_MS_MAX).then(() => undefined);
      const found = await Promise.race([ask(host).catch(() => undefined), late]);
      const nowMs = performance.now();
      const isNew = silence === undefined || nowMs - silence.lastMs > PATIENCE_MS;
      silence = found ? undefined : { sinceMs: isNew ? nowMs : (silence?.sinceMs ?? nowMs), lastMs: nowMs };
      if (found && found.kind !== "unknown") return found;
      const alone = found ?? lookUpAlone(replica.state, directory, host, nowMs - ledAtMs);
      if (alone.kind !== "unknown") return alone;
      if (nowMs - Math.min(beganMs, silence?.sinceMs ?? beganMs) >= PATIENCE_MS) return { kind: "unknown" };
      await sleep(systemClock, AGAIN_MS);
    }
  };
  return {
    find: (host) => {
      const found = underWay.get(host) ?? askInPatience(host).finally(() => underWay.delete(host));
      underWay.set(host, found);
      return found;
    },
    route: route("GET /v1/names/:host", "read", {
      summary: "Resolve a name in the cluster's DNS zone, such as app-redis, 1.redis or ID.machines",
      isUnconfirmed: true, // `look` asks for the confirmation.
      answer: nameAnswer,
      handle: ({ leading, path }) => look(leading, path.host.toLowerCase()),
    }),
  };
}
