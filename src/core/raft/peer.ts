import type { PeerCertificate } from "node:tls";
import { connect, type TLSSocket } from "node:tls";
import { z } from "zod";
import type { Clock } from "../../util/clock.ts";
import type { Log } from "../../util/log.ts";
import type { Address } from "./address.ts";
import { announcementSchema } from "./announcement.ts";
import { type Message, MessageType } from "./engine.ts";
import { encodeFrame } from "./frame.ts";
import { nameOf } from "./identity.ts";
import { encodeMessage } from "./message.ts";

/** What identifies this member, as PEM. */
export interface Credentials {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** The first frame of a connection: the sender, the receiver, and the sender's own address. */
export const helloSchema = z.object({
  cluster: z.string(),
  from: z.string(),
  to: z.string(),
  address: z.string(),
  announced: announcementSchema,
});
export type Hello = z.infer<typeof helloSchema>;

/** The receiver answers with one byte for all messages within `answerMs`. */
export const answers = { alive: 0, removed: 1 } as const;
/** Far below `silenceMs`. An answer to each message would cost as much as the messages themselves. */
export const answerMs = 100;

/** The connection to another member, in one direction. That member has its own connection back. */
export interface Peer {
  readonly address: string;
  /** False when the message was dropped. */
  send(message: Message): boolean;
  close(): void;
}

export interface PeerOptions {
  readonly hello: Hello;
  /** The peer's `host:port`, and the same as its parts. */
  readonly address: string;
  readonly place: Address;
  readonly credentials: Credentials;
  readonly clock: Clock;
  readonly random: () => number;
  readonly log: Log;
  readonly onSnapshotSent: (id: string, isSent: boolean) => void;
  /** Multiplies the timeouts, like that of elections. */
  readonly slowdown?: () => number;
  readonly onRemoved: () => void;
}

const maxQueuedBytes = 16 << 20;
// A peer without power sends nothing, and TCP alone would wait for minutes.
const silenceMs = 2000;
const firstDelayMs = 50;
const maxDelayMs = 1000;

/** Keeps a connection to a peer. Messages are dropped while there is none. */
export function createPeer(options: PeerOptions): Peer {
  const { hello, address, clock, random, log, onSnapshotSent, slowdown = () => 1 } = options;
  let socket: TLSSocket | undefined;
  let isOpen = false;
  let isClosed = false;
  let delayMs = firstDelayMs;
  let unansweredSince: number | undefined;
  let cancel = () => {};

  const dial = () => {
    isOpen = false;
    unansweredSince = undefined;
    const current = dialPeer(options);
    socket = current;
    cancel = clock.after(silenceMs * slowdown(), () => current.destroy(new Error("connection timed out")));
    current.on("secureConnect", () => {
      cancel();
      isOpen = true;
      current.write(encodeFrame(JSON.stringify(hello)));
    });
    current.on("data", (bytes) => {
      delayMs = firstDelayMs;
      unansweredSince = undefined;
      if (bytes.includes(answers.removed)) options.onRemoved();
    });
    current.on("error", (error) =>
      log("debug", `could not connect to a peer: ${error.message}`, { peer: hello.to, address }),
    );
    current.on("close", () => {
      cancel();
      isOpen = false;
      if (isClosed) return;
      // Half of the delay is random, so that members do not reconnect in step.
      cancel = clock.after(delayMs * (0.5 + random() / 2), dial);
      delayMs = Math.min(2 * delayMs, maxDelayMs);
    });
  };
  dial();

  return {
    address,
    send: (message) => {
      if (!socket || !isOpen || socket.writableLength > maxQueuedBytes) return false;
      const now = clock.now();
      if (unansweredSince !== undefined && now - unansweredSince > silenceMs * slowdown()) {
        isOpen = false;
        socket.destroy(new Error("the peer is not responding"));
        return false;
      }
      unansweredSince ??= now;
      const isSnapshot = message.type === MessageType.MsgSnap;
      const done = isSnapshot ? (error?: Error | null) => onSnapshotSent(hello.to, !error) : undefined;
      socket.write(encodeFrame(encodeMessage(message)), done);
      return true;
    },
    close: () => {
      isClosed = true;
      cancel();
      socket?.destroy();
    },
  };
}

function dialPeer({ place, hello, credentials }: PeerOptions): TLSSocket {
  const socket = connect({
    ...place,
    ...credentials,
    minVersion: "TLSv1.3",
    checkServerIdentity: (_, certificate) =>
      speaksFor(certificate, hello.to)
        ? undefined
        : new Error(`the certificate does not belong to ${hello.to}`),
  });
  socket.setNoDelay(true);
  return socket;
}

/** Whether a certificate of our CA belongs to member `id`: its common name is the member's name or id. */
export function speaksFor(certificate: PeerCertificate, id: string): boolean {
  const name = certificate.subject?.CN;
  return name !== undefined && (name === id || name === nameOf(id));
}
