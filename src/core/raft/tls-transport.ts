// Carries Raft's messages between the members over TLS. This file keeps one outgoing peer for each member (peer.ts),
// and accepts their incoming connections. A connection begins with a greeting, which must match the sender's
// certificate and cluster before any message is read.

import { once } from "node:events";
import type { Socket } from "node:net";
import { createServer, type Server, type TLSSocket } from "node:tls";
import type { Clock } from "../../util/clock.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import { floorFormat } from "../format.ts";
import { readAddress } from "./address.ts";
import { type Announcement, haveCommonFormat } from "./announcement.ts";
import { answerMs, answers, type Credentials, type Hello, helloSchema, speaksFor } from "./connection.ts";
import { type Message, MessageType } from "./engine.ts";
import { createFrameReader, maxFrameBytes } from "./frame.ts";
import { decodeMessage } from "./message.ts";
import { createPeer, type Peer } from "./peer.ts";
import { createStrangerLimit, type StrangerLimit } from "./stranger-limit.ts";
import type { Transport, TransportHandler } from "./transport.ts";

export interface TlsTransportOptions {
  readonly cluster: string;
  /** This member's Raft id. */
  readonly id: string;
  readonly listen: { readonly host: string; readonly port: number };
  /** `host:port` at which the other members reach this member. */
  readonly address: string;
  readonly credentials: Credentials;
  /** What this member says of itself. */
  readonly announced: Announcement;
  /** Whether the certificate with this fingerprint is revoked. */
  readonly isRevoked?: (certificate: string) => boolean;
  /** Whether a rescue has removed this member of another cluster (raft.md, rule 12). */
  readonly isSuperseded?: (member: string, certificate: string) => boolean;
  /** A rescue has removed this member. It is called once, and the transport then sends only greetings. */
  readonly onSuperseded?: () => void;
  readonly slowdown?: () => number;
  readonly clock: Clock;
  readonly random: () => number;
  readonly log: Log;
}

const maxStrangers = 16;
const maxHelloBytes = 1024;
const helloMs = 3000;

/** Members over TCP with mutual TLS 1.3. Each one dials the others, and sends only on the connections that it dialled. */
export function createTlsTransport(options: TlsTransportOptions): Transport {
  const { cluster, id, address, announced } = options;
  const peers = new Map<string, Peer>();

  // Senders that we do not know as members. A joining member must answer its leader before it knows the members.
  const strangers = new Map<string, Peer>();
  let handler: TransportHandler | undefined;
  let server: Server | undefined;
  let isRetiring = false;

  /** All accepted connections, also those whose sender is not known yet. */
  const accepted = new Set<Socket>();

  /** The greeting of each sender's newest connection for heartbeats. The end of a replaced one may arrive much later. */
  const newest = new Map<string, Hello>();

  /** Undefined for an invalid address: an older version may have written one into the log, or a stranger may send one. */
  const dial = (to: string, at: string): Peer | undefined => {
    const place = readAddress(at);
    return (
      place &&
      createPeer({
        ...options,
        address: at,
        place,
        hello: { cluster, from: id, to, address, announced },
        onSnapshotSent: (peer, isSent) => handler?.snapshotSent(peer, isSent),
        onConnected: () => handler?.connected(),
        onRemoved: () => handler?.removed(),
        onSuperseded: (certificate) => {
          if (isRetiring || options.isRevoked?.(certificate)) return;
          isRetiring = true;
          options.onSuperseded?.();
        },
      })
    );
  };

  const setAddress = (table: Map<string, Peer>, to: string, at: string | undefined) => {
    const former = table.get(to);
    if (former?.address === at) return;

    former?.close();
    table.delete(to);

    const peer = at === undefined ? undefined : dial(to, at);
    if (peer) table.set(to, peer);
  };

  const onMessageAccepted = ({ from, address: at }: Hello) => {
    if (!peers.has(from) && (strangers.has(from) || strangers.size < maxStrangers)) {
      setAddress(strangers, from, at);
    }
  };

  const onGreeted = (hello: Hello) => {
    if (!hello.isForLog) newest.set(hello.from, hello);
    handler?.greeted(hello.from, hello.announced);
  };

  const onClosed = (hello: Hello) => {
    const { from } = hello;
    if (newest.has(from) && newest.get(from) !== hello) return;

    newest.delete(from);
    setAddress(strangers, from, undefined);
    handler?.gone(from);
  };

  return {
    open: async (listener) => {
      handler = listener;
      const strangerLimit = createStrangerLimit();
      server = listenTls(options, (socket) =>
        readMessages(socket, options, { strangerLimit, onGreeted, onMessageAccepted, onClosed }, listener),
      );

      server.on("connection", (socket) => {
        strangerLimit.add(socket);
        accepted.add(socket);
        socket.on("close", () => accepted.delete(socket));
      });

      const { host, port } = options.listen;
      await once(server.listen(port, host), "listening");
    },
    setPeers: (addresses) => {
      for (const to of [...peers.keys()]) if (!addresses.has(to)) setAddress(peers, to, undefined);
      for (const [to, at] of addresses) {
        if (to === id) continue;
        setAddress(peers, to, at);
        setAddress(strangers, to, undefined);
      }
    },
    send: (message: Message) => {
      const peer = peers.get(message.to) ?? strangers.get(message.to);
      if (!isRetiring && peer?.send(message)) return;

      handler?.unreachable(message.to);
      if (message.type === MessageType.MsgSnap) handler?.snapshotSent(message.to, false);
    },
    close: async () => {
      for (const peer of [...peers.values(), ...strangers.values()]) peer.close();
      for (const socket of accepted) socket.destroy();
      if (!server?.listening) return;

      await new Promise((resolve) => server?.close(resolve));
    },
  };
}

function listenTls({ credentials, log }: TlsTransportOptions, onSocket: (socket: TLSSocket) => void): Server {
  const limits = { handshakeTimeout: helloMs, minVersion: "TLSv1.3" } as const;
  const server = createServer({ ...credentials, ...limits, requestCert: true }, onSocket);
  server.on("tlsClientError", (error: NodeJS.ErrnoException, socket) => {
    // A connection test, such as bootstrap's, disconnects before the handshake. Node reports a refused certificate with the same code.
    const refusal = socket.authorizationError;
    if (refusal || error.code !== "ECONNRESET") {
      log("info", `rejected a peer connection: ${refusal ?? error.message}`);
    }
  });

  return server;
}

/** The first format whose members understand the answer `superseded`. */
const FORMAT_WITH_RETIREMENT = 15;

/**
 * The answer to a member that a rescue has removed. A rescue opens any data directory, so that member may be below the floor,
 * and must not go on running exclusive units. If it understands only `removed`, it exits, and its leases expire.
 */
const retirementAnswer = ({ formats }: Announcement): number =>
  formats.max >= FORMAT_WITH_RETIREMENT ? answers.superseded : answers.removed;

/** Reads the hello and then messages. A sender that breaks the protocol is disconnected. */
function readMessages(
  socket: TLSSocket,
  { cluster, id, clock, log, announced, isRevoked = () => false, isSuperseded }: TlsTransportOptions,
  incoming: {
    readonly strangerLimit: StrangerLimit;
    onGreeted(hello: Hello): void;
    onMessageAccepted(hello: Hello): void;
    onClosed(hello: Hello): void;
  },
  handler: TransportHandler,
): void {
  let hello: Hello | undefined;
  const cancel = clock.after(helloMs, () =>
    socket.destroy(new Error("timed out waiting for the peer's greeting")),
  );

  const greet = (text: string) => {
    const greeting = helloSchema.parse(JSON.parse(text));
    const certificate = socket.getPeerCertificate();
    if (greeting.cluster !== cluster && isSuperseded?.(greeting.from, certificate.fingerprint256)) {
      return void socket.end(Buffer.of(retirementAnswer(greeting.announced)));
    }

    if (isRevoked(certificate.fingerprint256)) {
      // The revocation precedes the removal, which may still fail, so it is no reason for the sender to stop.
      if (greeting.cluster === cluster && handler.isRemoved(greeting.from)) {
        return void socket.end(Buffer.of(answers.removed));
      }

      throw new FlotillaError("peer-refused", `the certificate of ${greeting.from} was revoked`);
    }

    if (greeting.cluster !== cluster || greeting.to !== id || !speaksFor(certificate, greeting.from)) {
      throw new FlotillaError(
        "peer-refused",
        `${greeting.from} of cluster ${greeting.cluster} tried to connect to ${greeting.to}, but its cluster, target or certificate does not match`,
      );
    }

    if (!haveCommonFormat(greeting.announced.formats, announced.formats)) {
      throw new FlotillaError(
        "peer-refused",
        `${greeting.from} runs incompatible version ${greeting.announced.version}`,
        {
          hint: `members must have a storage format in common, ${floorFormat} or later`,
        },
      );
    }

    cancel();
    incoming.strangerLimit.markIdentified(socket);
    hello = greeting;
    incoming.onGreeted(greeting);
  };

  const read = createFrameReader(
    (text) => {
      if (socket.writableEnded) return;
      if (!hello) return greet(text);

      const message = decodeMessage(text);
      if (message.from !== hello.from || message.to !== id) {
        throw new FlotillaError("peer-refused", `${hello.from} sent a message as ${message.from}`);
      }

      if (handler.receive(message)) incoming.onMessageAccepted(hello);
      else socket.end(Buffer.of(answers.removed));
    },
    () => (hello ? maxFrameBytes : maxHelloBytes),
  );

  let cancelAnswer: (() => void) | undefined;
  let answeredAtMs = Number.NEGATIVE_INFINITY;

  const answer = (): void => {
    cancelAnswer = undefined;
    answeredAtMs = clock.now();

    if (socket.writable) {
      socket.write(Buffer.of(answers.alive));
    }
  };

  socket.setNoDelay(true);
  socket.on("close", () => {
    cancel();
    cancelAnswer?.();
    if (hello) incoming.onClosed(hello);
  });

  socket.on("error", (error) => log("debug", `lost the connection to a peer: ${error.message}`));
  socket.on("data", (bytes: Buffer) => {
    try {
      read(bytes);

      // On a quiet connection, a timer would wake both members once more for each message.
      if (!cancelAnswer && clock.now() - answeredAtMs >= answerMs) {
        answer();
      } else {
        cancelAnswer ??= clock.after(answerMs, answer);
      }
    } catch (error) {
      log("warning", `closed the connection to a peer: ${describeError(error)}`);
      socket.destroy();
    }
  });
}
