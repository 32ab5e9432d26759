import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, isIP, isIPv6, type Socket } from "node:net";
import { type Query, type Reply, rcodes, readQuery, writeFault, writeReply } from "../decisions/message.ts";

/** How many queries may wait for an answer. Others are dropped. */
const QUERIES_MAX = 4_096;
const CONNECTIONS_MAX = 64;
/** How long a connection may be silent, in milliseconds. */
const SILENCE_MS_MAX = 5_000;
/** For one connection: the bytes that wait to be processed or sent, and the queries without an answer. */
const BACKLOG_BYTES_MAX = 64 * 1024;
const PIPELINED_MAX = 64;

export interface DnsOptions {
  readonly host: string;
  readonly port: number;
  readonly answer: (query: Query) => Promise<Reply>;
  /** Whether a client may send one more query now. */
  readonly admit: (client: string) => boolean;
  /** Counts the answers. */
  readonly answered?: (rcode: number) => void;
}

export interface DnsServer {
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

/** Never rejects. Undefined: no answer is sent. */
export function createResponder({ answer, admit, answered }: DnsOptions): Respond {
  let waiting = 0;
  return async (bytes, client, over) => {
    const incoming = readQuery(bytes);
    if (incoming.kind === "drop" || waiting >= QUERIES_MAX || !admit(client)) return undefined;
    if (incoming.kind === "faulty") {
      answered?.(incoming.rcode);
      return writeFault(incoming.id, incoming.rcode);
    }
    waiting++;
    try {
      const reply = await answer(incoming.query).catch(() => failed);
      answered?.(reply.rcode);
      return writeReply(incoming.query, reply, over);
    } finally {
      waiting--;
    }
  };
}

const failed: Reply = { rcode: rcodes.failed, isOurs: false, answers: [], authorities: [], additionals: [] };

/** Over TCP the length precedes each message (RFC 1035, 4.2.2). Queries are answered in order. */
function serveStream(socket: Socket, respond: Respond): void {
  const client = socket.remoteAddress ?? "";
  let rest = Buffer.alloc(0);
  let work = Promise.resolve();
  let waiting = 0;
  socket.setTimeout(SILENCE_MS_MAX, () => socket.destroy());
  socket.on("error", () => socket.destroy());
  const reply = async (message: Buffer): Promise<void> => {
    const bytes = await respond(message, client, "tcp");
    waiting--;
    if (!bytes || socket.destroyed) return void socket.destroy();
    const length = Buffer.alloc(2);
    length.writeUInt16BE(bytes.length);
    socket.write(Buffer.concat([length, bytes]));
  };
  socket.on("data", (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk]);
    if (rest.length + socket.writableLength > BACKLOG_BYTES_MAX) return void socket.destroy();
    for (;;) {
      const length = rest.length < 2 ? Number.POSITIVE_INFINITY : rest.readUInt16BE(0);
      if (rest.length < 2 + length) return;
      const message = rest.subarray(2, 2 + length);
      rest = rest.subarray(2 + length);
      if (++waiting > PIPELINED_MAX) return void socket.destroy();
      work = work.then(() => reply(message));
    }
  });
}

/** Reads `192.0.2.1:53` or `[2001:db8::1]:53`; undefined: the text is not an address with a port. */
export function parseListen(text: string): { readonly host: string; readonly port: number } | undefined {
  const [, bracketed, plain, digits] = /^(?:\[([^\]]+)\]|([^:]+)):(\d{1,5})$/.exec(text) ?? [];
  const host = bracketed ?? plain ?? "";
  const port = Number(digits);
  return isIP(host) !== 0 && port >= 1 && port <= 65_535 ? { host, port } : undefined;
}
