// Every member answers DNS queries, but only the leader sees where units run. This file connects a member's DNS server
// (controller/server.ts) to the leader's lookups (decisions.ts). During an election it repeats a lookup for a few
// seconds, so that the client gets an answer instead of an error.

import { isIP } from "node:net";
import { z } from "zod";
import type { Leading } from "../../api/routes/leading.ts";
import { createRate } from "../../api/server/caller.ts";
import { apiOf, askMember, type FindMember } from "../../api/server/members.ts";
import { type Route, route } from "../../api/server/route.ts";
import type { Replica } from "../../core/cluster/apply.ts";
import { formatAddress } from "../../core/raft/address.ts";
import type { Consensus } from "../../core/raft/consensus.ts";
import { sleep, systemClock } from "../../util/clock.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import { type FindUpstreams, followUpstreams, type Upstream } from "./controller/forward.ts";
import { serveDns } from "./controller/server.ts";
import type { Query } from "./decisions/wire.ts";
import { answer, isInZone } from "./decisions/zone.ts";
import { createDirectory, type Found, lookUp, lookUpAlone } from "./decisions.ts";
import type { NameService } from "./scripts.ts";

/** How long to wait for one leader's answer, in milliseconds. */
const ANSWER_MS_MAX = 1_000;

/** How long a lookup is retried while its result is unknown. Resolvers time out after 5 s. */
const LOOKUP_MS_MAX = 3_500;
const LOOKUP_RETRY_MS = 100;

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

interface Names {
  /** Looks up a lower-case name relative to the zone, and retries while the result is unknown. Never rejects. */
  find(host: string): Promise<Found>;
  readonly upstreams: FindUpstreams;
  /** The endpoint through which the other members query the leader. */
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
 * answers only for the units that keep serving without one.
 */
export function createNames({ consensus, replica, leading, findMember }: NamesOptions): Names {
  const directory = createDirectory(replica);
  const pending = new Map<string, Promise<Found>>();

  /** Set while no leader answers. */
  let silence: { readonly sinceMs: number; readonly lastMs: number } | undefined;
  let ledAtMs = Number.NEGATIVE_INFINITY;
  setInterval(() => {
    if (consensus.status().leader !== undefined) ledAtMs = performance.now();
  }, ANSWER_MS_MAX).unref();

  const lookUpAsLeader = async ({ leader }: Leading, host: string): Promise<Found> => {
    await consensus.confirmLeadership();
    const members = consensus.members().map(({ id, address }) => [apiOf(address).host, id] as const);
    return lookUp(leader, directory, new Map(members), host);
  };

  const ask = async (host: string): Promise<Found> => {
    const mine = leading();
    if (mine) return lookUpAsLeader(mine, host);

    const call = findMember(consensus.status().leader);
    if (!call) throw new FlotillaError("no-leader", "the cluster has no leader");

    const path = `/v1/names/${encodeURIComponent(host)}`;
    return (await askMember({ ...call, path }, ANSWER_MS_MAX)) as Found;
  };

  /** If this member is cut off for longer than an election, clients should ask another member at once. */
  const askUntilKnown = async (host: string): Promise<Found> => {
    const beganMs = performance.now();
    for (;;) {
      const late = sleep(systemClock, ANSWER_MS_MAX).then(() => undefined);
      const found = await Promise.race([ask(host).catch(() => undefined), late]);
      const nowMs = performance.now();
      const isNew = silence === undefined || nowMs - silence.lastMs > LOOKUP_MS_MAX;

      silence = found ? undefined : { sinceMs: isNew ? nowMs : (silence?.sinceMs ?? nowMs), lastMs: nowMs };
      if (found && found.kind !== "unknown") return found;

      const alone = found ?? lookUpAlone(replica.state, directory, host, nowMs - ledAtMs);
      if (alone.kind !== "unknown") return alone;
      if (nowMs - Math.min(beganMs, silence?.sinceMs ?? beganMs) >= LOOKUP_MS_MAX) return { kind: "unknown" };

      await sleep(systemClock, LOOKUP_RETRY_MS);
    }
  };

  return {
    find: (host) => {
      const found = pending.get(host) ?? askUntilKnown(host).finally(() => pending.delete(host));
      pending.set(host, found);
      return found;
    },
    upstreams: followUpstreams(() => ({
      machines: [...replica.state.machines.values()].map(({ address }) => address),
      members: consensus.members().map(({ address }) => apiOf(address).host),
    })),
    route: route("GET /v1/names/:host", "read", {
      summary: "Resolve a name in the cluster's DNS zone, such as app-redis, 1.redis or ID.machines",
      isUnconfirmed: true, // `lookUpAsLeader` asks for the confirmation.
      answer: nameAnswer,
      handle: ({ leading, path }) => lookUpAsLeader(leading, path.host.toLowerCase()),
    }),
  };
}

/** Reads `192.0.2.1:53` or `[2001:db8::1]:53`; undefined: the text is not an address with a port. */
export function parseListen(text: string): { readonly host: string; readonly port: number } | undefined {
  const [, bracketed, plain, digits] = /^(?:\[([^\]]+)\]|([^:]+)):(\d{1,5})$/.exec(text) ?? [];
  const host = bracketed ?? plain ?? "";
  const port = Number(digits);
  return isIP(host) !== 0 && port >= 1 && port <= 65_535 ? { host, port } : undefined;
}

/** The delay before another attempt to bind an address that is in use. */
const BIND_RETRY_MS = 10_000;

/** The section `[dns]` of flotillad.toml. */
interface DnsSettings {
  readonly listen: string;
  readonly zone: string;
  readonly rate: number;
  readonly resolved: boolean;
}

/** Starts the DNS server, and retries until its address is free. The member works without it in the meantime. */
export function keepDns(
  { listen, zone, rate, resolved }: DnsSettings,
  names: Pick<Names, "find" | "upstreams">,
  { log, answered }: { readonly log: Log; readonly answered: (rcode: number) => void },
): void {
  const at = parseListen(listen);
  if (!at) throw new FlotillaError("config-invalid", `invalid address ${listen}: expected IP:PORT`);

  const count = createRate(systemClock, rate);

  const admit = (client: string): boolean => {
    try {
      count(client);
      return true;
    } catch {
      return false;
    }
  };

  const upstreams = (query: Query, client: string): readonly Upstream[] =>
    resolved && query.wantsRecursion && !isInZone(query, zone) ? names.upstreams(client) : [];

  let problem = "";

  const start = (): void => {
    serveDns({ ...at, admit, answered, upstreams, answer: (query) => answer(query, zone, names.find) }).then(
      () => log("notice", `serving DNS for zone ${zone} on ${listen}`),
      (error) => {
        if (describeError(error) !== problem) {
          log("error", `could not serve DNS on ${listen}: ${describeError(error)}`);
        }

        problem = describeError(error);
        systemClock.after(BIND_RETRY_MS, start);
      },
    );
  };

  start();
}

/** All members are assumed to serve DNS on the same port. Returns undefined if the machines' resolvers are not to be changed. */
export function nameServiceOf(
  dns: DnsSettings | undefined,
  consensus: Pick<Consensus, "members">,
): NameService | undefined {
  if (!dns?.resolved) return undefined;

  const { port = 53 } = parseListen(dns.listen) ?? {};
  const hosts = () => consensus.members().map(({ address }) => apiOf(address).host);
  return {
    zone: dns.zone,
    servers: (near) =>
      hosts()
        .sort()
        .sort((a, b) => Number(b === near) - Number(a === near))
        .map((host) => formatAddress({ host, port })),
  };
}
