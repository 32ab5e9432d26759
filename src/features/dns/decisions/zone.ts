// Turns the result of a lookup into the records of a DNS answer: A and AAAA for addresses, SRV for ports, and SOA for a
// name or a record that does not exist. ../decisions.ts does the lookup, and wire.ts encodes the answer.

import { isIP } from "node:net";
import type { Answer } from "dns-packet";
import type { NamedPort } from "../../../core/unit/values.ts";
import type { Found, Place } from "../decisions.ts";
import { type Query, type Reply, rcodes, recordTypes } from "./wire.ts";

/** The domain of all names, unless `[dns]` sets another one. */
export const defaultZone = "flotilla";

/** The TTL is short so that clients notice a failover quickly. */
const TTL_S = 1;
const IN = 1;
const ANY_CLASS = 255;

const none = { answers: [], authorities: [], additionals: [] } as const;
const refused: Reply = { rcode: rcodes.refused, isOurs: false, ...none };

export const isInZone = ({ labels }: Query, zone: string): boolean =>
  zone.split(".").every((label, at, above) => labels[labels.length - above.length + at] === label);

/**
 * Answers a query from the cluster's zone, and refuses others. `find` looks up a name below the zone. If the result is unknown,
 * the query is refused too: clients then ask another member, and systemd-resolved does not cache a refusal, as it does SERVFAIL.
 */
export async function answer(
  query: Query,
  zone: string,
  find: (host: string) => Promise<Found>,
): Promise<Reply> {
  const { labels, type } = query;
  const depth = labels.length - zone.split(".").length;
  if (!isInZone(query, zone) || (query.class !== IN && query.class !== ANY_CLASS)) return refused;
  if (depth === 0) {
    return replyWith(zone, type === recordTypes.SOA || type === recordTypes.ANY ? [soa(zone)] : []);
  }

  const asked = readHost(labels.slice(0, depth));
  if (!asked) return noSuchName(zone);

  try {
    const found = await find(asked.host);
    if (found.kind === "unknown") return refused;
    if (found.kind === "none") return noSuchName(zone);

    return asked.service ? serviceReply(zone, query, asked, found) : hostReply(zone, query, found.places);
  } catch {
    return refused;
  }
}

/** A name below the zone: a host, or a service on it: `_redis._tcp.HOST`, or its parent `_tcp.HOST`. */
interface QueriedName {
  readonly host: string;
  readonly service?: { readonly name: string | undefined; readonly protocol: string };
}

/** Returns undefined if no unit or machine can have this name. */
function readHost(labels: readonly string[]): QueriedName | undefined {
  const services = labels.filter((label) => label.startsWith("_")).length;
  const [first = "", second = ""] = labels;
  const host = labels.slice(services);
  if (services > 2 || host.length === 0 || !host.every((label) => /^[a-z0-9-]+$/.test(label))) {
    return undefined;
  }

  if (!labels.slice(0, services).every((label) => label.startsWith("_"))) return undefined;
  if (services === 0) return { host: host.join(".") };

  const [name, protocol] = services === 2 ? [first.slice(1), second] : [undefined, first];
  return { host: host.join("."), service: { name, protocol: protocol.slice(1) } };
}

function hostReply(zone: string, { labels, type }: Query, places: readonly Place[]): Reply {
  const all = addresses(labels.join("."), places);
  return replyWith(
    zone,
    all.filter((record) => type === recordTypes.ANY || recordTypes[record.type as "A" | "AAAA"] === type),
  );
}

type FoundPlaces = Extract<Found, { kind: "found" }>;

function serviceReply(
  zone: string,
  { labels, type }: Query,
  { service }: QueriedName,
  found: FoundPlaces,
): Reply {
  const matches = ({ name, protocol }: NamedPort) =>
    protocol === service?.protocol && (service.name === undefined || service.name === name);

  if (!found.ports.some(matches)) return noSuchName(zone);

  const isAsked = type === recordTypes.SRV || type === recordTypes.ANY;
  if (service?.name === undefined || !isAsked) return replyWith(zone, []);

  const serving = found.places.flatMap((place) =>
    place.ports.filter(matches).map(({ port }) => ({ place, port })),
  );

  const answers = serving.map(({ place, port }): Answer => {
    const data = { priority: 0, weight: 0, port, target: `${place.machine}.${zone}` };
    return { type: "SRV", name: labels.join("."), ttl: TTL_S, data };
  });

  const targets = [...new Map(serving.map(({ place }) => [place.machine, place])).values()];
  const additionals = targets.flatMap((place) => addresses(`${place.machine}.${zone}`, [place]));
  return { ...replyWith(zone, answers), additionals };
}

/** Address records, each address once. */
const addresses = (name: string, places: readonly Place[]) =>
  [...new Set(places.map(({ address }) => address.split("%")[0] ?? ""))].map((data) => ({
    type: isIP(data) === 4 ? ("A" as const) : ("AAAA" as const),
    name,
    ttl: TTL_S,
    data,
  }));

/** A successful reply. Without answers it says that the name exists, but has no such record (NODATA). */
const replyWith = (zone: string, answers: readonly Answer[]): Reply => ({
  rcode: rcodes.ok,
  isOurs: true,
  answers,
  additionals: [],
  authorities: answers.length > 0 ? [] : [soa(zone)],
});

/** NXDOMAIN: nothing has this name or a name below it. */
const noSuchName = (zone: string): Reply => ({
  rcode: rcodes.nothing,
  isOurs: true,
  ...none,
  authorities: [soa(zone)],
});

/** The SOA record sets the TTL of negative answers. */
const soa = (zone: string): Answer => ({
  type: "SOA",
  name: zone,
  ttl: TTL_S,
  data: {
    mname: `machines.${zone}`,
    rname: `hostmaster.${zone}`,
    serial: 1,
    refresh: 3_600,
    retry: 600,
    expire: 86_400,
    minimum: TTL_S,
  },
});
