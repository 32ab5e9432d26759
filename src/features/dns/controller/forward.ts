// Podman and Docker give a container the servers that systemd-resolved lists, and the C library asks only the first three, which
// are members. So members pass the other queries of containers on to the servers that come after them.

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { BlockList, connect, isIP, isIPv6 } from "node:net";
import { networkInterfaces } from "node:os";
import { cutFrames } from "../../../util/cut-frames.ts";
import { familyOf } from "../../../util/networks.ts";
import { readSettings } from "../../../util/text-file.ts";
import { containerBridge } from "../../containers/scripts/bridges.ts";
import { rcodes } from "../decisions/wire.ts";

export type Transport = "udp" | "tcp";

export interface Upstream {
  readonly host: string;
  readonly port: number;
}

/** The servers to which this client's queries for outside names go. Without any, they are refused. */
export type FindUpstreams = (client: string) => readonly Upstream[];

/** The addresses of the cluster, and the resolver and interfaces of this host. */
export interface Surroundings {
  readonly machines: readonly string[];
  readonly members: readonly string[];
  readonly resolvConf: string;
  readonly interfaces: ReturnType<typeof networkInterfaces>;
}

function listOf(addresses: readonly string[]): BlockList {
  const list = new BlockList();
  for (const address of addresses) if (isIP(address)) list.addAddress(address, familyOf(address));
  return list;
}

/** As in the C library. */
const UPSTREAMS_MAX = 3;

/** A container on another machine has that machine's address. One on this machine has an address of its bridge. */
export function upstreamsIn({ machines, members, resolvConf, interfaces }: Surroundings): FindUpstreams {
  const [clients, own] = [listOf(machines), listOf(members)];
  for (const [name, addresses = []] of Object.entries(interfaces)) {
    for (const { address, cidr } of containerBridge.test(name) ? addresses : []) {
      if (cidr && !address.startsWith("fe80:")) {
        clients.addSubnet(address, Number(cidr.split("/")[1]), familyOf(address));
      }
    }
  }

  const upstreams = [...resolvConf.matchAll(/^nameserver (\S+)/gm)]
    .map(([, host = ""]) => ({ host, port: 53 }))
    .filter(({ host }) => isIP(host) && !own.check(host, familyOf(host)))
    .slice(0, UPSTREAMS_MAX);
  return (client) => (clients.check(client, familyOf(client)) ? upstreams : []);
}

const RESOLVED_SERVERS = "/run/systemd/resolve/resolv.conf";
const REFRESH_MS = 1_000;

/** Follows the changes of the cluster, of systemd-resolved and of this host's bridges. */
export function followUpstreams(cluster: () => Pick<Surroundings, "machines" | "members">): FindUpstreams {
  let known: { readonly atMs: number; readonly find: FindUpstreams } | undefined;
  return (client) => {
    if (!known || performance.now() - known.atMs > REFRESH_MS) {
      const resolvConf = existsSync(RESOLVED_SERVERS) ? readSettings(RESOLVED_SERVERS) : "";
      const find = upstreamsIn({ ...cluster(), resolvConf, interfaces: networkInterfaces() });
      known = { atMs: performance.now(), find };
    }

    return known.find(client);
  };
}

/** Three servers fit into the 5 s after which resolvers time out. */
const UPSTREAM_MS_MAX = 1_500;
const HEADER_BYTES = 12;

/** The unchanged reply of the first server that neither fails nor refuses; undefined if there is none. */
export async function forward(
  query: Buffer,
  upstreams: readonly Upstream[],
  over: Transport,
): Promise<Buffer | undefined> {
  for (const upstream of upstreams) {
    const ask = over === "udp" ? askOverUdp : askOverTcp;
    const reply = await ask(query, upstream, AbortSignal.timeout(UPSTREAM_MS_MAX)).catch(() => undefined);
    if (!reply || reply.length < HEADER_BYTES || reply.readUInt16BE(0) !== query.readUInt16BE(0)) continue;

    const rcode = reply.readUInt8(3) & 0xf;
    if (rcode !== rcodes.failed && rcode !== rcodes.refused) return reply;
  }

  return undefined;
}

/** Each query has a random port of its own, and only that server can answer. */
async function askOverUdp(query: Buffer, { host, port }: Upstream, signal: AbortSignal): Promise<Buffer> {
  const socket = createSocket(isIPv6(host) ? "udp6" : "udp4");
  try {
    socket.once("connect", () => socket.send(query)).connect(port, host);
    const [reply] = await once(socket, "message", { signal });
    return reply;
  } finally {
    socket.close();
  }
}

async function askOverTcp(
  query: Buffer,
  upstream: Upstream,
  signal: AbortSignal,
): Promise<Buffer | undefined> {
  const socket = connect({ ...upstream, signal });
  socket.write(withLength(query));

  const replies: Buffer[] = [];
  const receive = cutMessages((reply) => replies.push(reply));

  // Leaving the loop closes the socket.
  for await (const chunk of socket) {
    receive(chunk);
    if (replies.length > 0) break;
  }

  return replies[0];
}

/** Over TCP the length precedes each message (RFC 1035, 4.2.2). */
export function withLength(message: Buffer): Buffer {
  const length = Buffer.alloc(2);
  length.writeUInt16BE(message.length);
  return Buffer.concat([length, message]);
}

/** The reverse of `withLength`, for a stream that arrives in chunks. */
export const cutMessages = (onMessage: (message: Buffer) => void): ((chunk: Buffer) => void) =>
  cutFrames(
    (bytes) => (bytes.length < 2 ? undefined : 2 + bytes.readUInt16BE(0)),
    (frame) => onMessage(frame.subarray(2)),
  );
