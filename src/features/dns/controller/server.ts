// A DNS server on UDP and TCP that knows nothing about the cluster: its caller supplies the answers. It limits the
// queries, connections and bytes that may wait, so that no client can exhaust a member. ../controller.ts starts it.

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, isIPv6, type Socket } from "node:net";
import { type Query, type Reply, rcodes, readQuery, writeError, writeReply } from "../decisions/wire.ts";
import { cutMessages, forward, type Upstream, withLength } from "./forward.ts";

/** How many queries may wait for an answer. Others are dropped. */
const QUERIES_MAX = 4_096;

/** How many of them may wait for another server, each with a socket. */
const FORWARDED_MAX = 512;
const CONNECTIONS_MAX = 64;

/** The idle timeout of a TCP connection. */
const IDLE_MS_MAX = 5_000;

/** For one connection: the bytes that wait to be processed or sent, and the queries without an answer. */
const BACKLOG_BYTES_MAX = 64 * 1024;
const PIPELINED_MAX = 64;

interface DnsOptions {
  readonly host: string;
  readonly port: number;
  readonly answer: (query: Query) => Promise<Reply>;
  /** The servers that get a query in our place, if any. */
  readonly upstreams?: (query: Query, client: string) => readonly Upstream[];
  /** Whether a client may send one more query now. */
  readonly admit: (client: string) => boolean;
  /** Counts the answers. */
  readonly answered?: (rcode: number) => void;
}

interface DnsServer {
  readonly port: number;
  close(): Promise<void>;
}

/** Serves DNS over UDP and TCP on one address. Rejects if the address is taken. */
export async function serveDns(options: DnsOptions): Promise<DnsServer> {
  const respond = createResponder(options);
  const { host, port } = options;
  const open = new Set<Socket>();

  const tcp = createServer((socket) => {
    open.add(socket);
    socket.once("close", () => open.delete(socket));
    serveStream(socket, respond);
  });

  tcp.maxConnections = CONNECTIONS_MAX;
  await once(tcp.listen(port, host), "listening");

  const bound = (tcp.address() as { readonly port: number }).port;
  const udp = createSocket({ type: isIPv6(host) ? "udp6" : "udp4" });
  udp.on("message", async (bytes, { address, port: from }) => {
    const reply = await respond(bytes, address, "udp");

    // A lost answer needs no handling: the client asks again.
    if (reply) udp.send(reply, from, address, () => {});
  });

  udp.bind(bound, host);
  try {
    await once(udp, "listening");
  } catch (error) {
    tcp.close();
    throw error;
  }

  // A datagram that cannot be sent must not end the process.
  udp.on("error", () => {});
  return {
    port: bound,
    close: async () => {
      const closed = [once(tcp.close(), "close"), once(udp.close(), "close")];
      for (const socket of open) socket.destroy();
      await Promise.all(closed);
    },
  };
}

type Respond = (bytes: Buffer, client: string, over: "udp" | "tcp") => Promise<Buffer | undefined>;

/** The responder never rejects. It returns undefined for a packet that gets no response. */
export function createResponder({ answer, upstreams, admit, answered }: DnsOptions): Respond {
  let [waiting, forwarded] = [0, 0];

  const replyTo = async (query: Query, bytes: Buffer, client: string, over: "udp" | "tcp") => {
    const servers = upstreams?.(query, client) ?? [];
    if (servers.length === 0) return answer(query);
    if (forwarded >= FORWARDED_MAX) return failed;

    forwarded++;
    return (await forward(bytes, servers, over).finally(() => forwarded--)) ?? failed;
  };

  return async (bytes, client, over) => {
    const incoming = readQuery(bytes);
    if (incoming.kind === "drop" || waiting >= QUERIES_MAX || !admit(client)) return undefined;

    if (incoming.kind === "faulty") {
      answered?.(incoming.rcode);
      return writeError(incoming.id, incoming.rcode);
    }

    waiting++;
    try {
      const reply = await replyTo(incoming.query, bytes, client, over).catch(() => failed);
      if (Buffer.isBuffer(reply)) return reply;

      answered?.(reply.rcode);
      return writeReply(incoming.query, reply, over);
    } finally {
      waiting--;
    }
  };
}

const failed: Reply = { rcode: rcodes.failed, isOurs: false, answers: [], authorities: [], additionals: [] };

/** Queries over TCP are answered in order. */
function serveStream(socket: Socket, respond: Respond): void {
  const client = socket.remoteAddress ?? "";
  let unreadBytes = 0;
  let work = Promise.resolve();
  let waiting = 0;

  socket.setTimeout(IDLE_MS_MAX, () => socket.destroy());
  socket.on("error", () => socket.destroy());

  const reply = async (message: Buffer): Promise<void> => {
    const bytes = await respond(message, client, "tcp");
    waiting--;
    if (!bytes || socket.destroyed) return void socket.destroy();

    socket.write(withLength(bytes));
  };

  const receive = cutMessages((message) => {
    unreadBytes -= 2 + message.length;
    if (++waiting > PIPELINED_MAX) socket.destroy();
    else work = work.then(() => reply(message));
  });

  socket.on("data", (chunk: Buffer) => {
    unreadBytes += chunk.length;
    if (unreadBytes + socket.writableLength > BACKLOG_BYTES_MAX) socket.destroy();
    else receive(chunk);
  });
}
