// One outgoing TLS connection to another member. A peer that loses power closes nothing, and TCP alone would wait for
// minutes. The receiver therefore acknowledges messages with single bytes, and the connection is replaced when those
// stop. tls-transport.ts is the receiving side.

import type { Socket } from "node:net";
import { connect, type PeerCertificate, type TLSSocket } from "node:tls";
import { z } from "zod";
import type { Clock } from "../../util/clock.ts";
import type { Log } from "../../util/log.ts";
import type { Address } from "./address.ts";
import { announcementSchema } from "./announcement.ts";
import { dial } from "./dial.ts";
import { encodeFrame } from "./frame.ts";
import { nameOf } from "./identity.ts";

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
  /** The connection carries entries and snapshots, and no heartbeats. */
  isForLog: z.boolean().optional(),
});

export type Hello = z.infer<typeof helloSchema>;

/** The receiver answers with one byte for all messages within `answerMs`. */
export const answers = { alive: 0, removed: 1, superseded: 2 } as const;

/** Far below `silenceMs`. An answer to each message would cost as much as the messages themselves. */
export const answerMs = 100;

export interface ConnectionOptions {
  readonly hello: Hello;
  /** The peer's `host:port`, and the same as its parts. */
  readonly address: string;
  readonly place: Address;
  readonly credentials: Credentials;
  readonly clock: Clock;
  readonly random: () => number;
  readonly log: Log;
  /** Multiplies the timeouts, like that of elections. */
  readonly slowdown?: () => number;
  readonly onConnected: () => void;
  readonly onRemoved: () => void;
  /** The peer, which has this certificate, says that a rescue has replaced this member's cluster. */
  readonly onSuperseded: (certificate: string) => void;
}

/** A connection to another member, which is replaced when it ends or falls silent. */
export interface PeerConnection {
  canSend(): boolean;
  send(text: string, onWritten?: (error?: Error | null) => void): void;
  /** Whether bytes seem to be under way: the peer answers for as long as they arrive. */
  isBusy(): boolean;
  close(): void;
}

const maxQueuedBytes = 16 << 20;

// A peer without power sends nothing, and TCP alone would wait for minutes.
const silenceMs = 2000;

/** Silence is counted in steps, so that a pause of this process does not count as the peer's. */
const silenceStepMs = 250;
const busyMs = 5 * answerMs;

/** An idle connection must stay known to firewalls, and end if the peer has rebooted. */
const keepAliveMs = 10_000;
const firstDelayMs = 50;
const maxDelayMs = 1000;

export function keepConnection(options: ConnectionOptions): PeerConnection {
  const { hello, address, place, clock, random, log, slowdown = () => 1 } = options;
  let socket: TLSSocket | undefined;
  let isOpen = false;
  let isClosed = false;
  let isUnanswered = false;
  let answeredAtMs = Number.NEGATIVE_INFINITY;
  let delayMs = firstDelayMs;
  let cancel = () => {};

  // Heartbeats are cheap to lose, and urgent after a blackout. A handshake or a transfer would have to begin again.
  const limitMs = (): number =>
    silenceMs * (isOpen && !hello.isForLog ? Math.max(1, slowdown() / 2) : slowdown());

  const countSilence = (silentMs: number): void => {
    if (silentMs >= limitMs()) socket?.destroy(new Error("the peer is not responding"));
    else cancel = clock.after(silenceStepMs, () => countSilence(silentMs + silenceStepMs));
  };

  const expectAnswer = (): void => {
    if (!isUnanswered) countSilence(0);
    isUnanswered = true;
  };

  const stopWaiting = (): void => {
    cancel();
    isUnanswered = false;
  };

  const send: PeerConnection["send"] = (text, onWritten) => {
    expectAnswer();
    socket?.write(encodeFrame(text), onWritten);
  };

  const failed = (error: Error): void =>
    log("debug", `could not connect to a peer: ${error.message}`, { peer: hello.to, address });

  const connected = (plain: Socket): void => {
    const secure = startTls(plain, options);
    socket = secure;
    expectAnswer();

    socket.on("secureConnect", () => {
      stopWaiting();
      isOpen = true;
      send(JSON.stringify(hello));
      options.onConnected();
    });

    socket.on("data", (bytes: Buffer) => {
      if (bytes.includes(answers.superseded)) {
        return options.onSuperseded(secure.getPeerCertificate().fingerprint256);
      }

      stopWaiting();
      delayMs = firstDelayMs;
      answeredAtMs = clock.now();
      if (bytes.includes(answers.removed)) options.onRemoved();
    });

    socket.on("error", failed);
    socket.on("close", () => {
      stopWaiting();
      isOpen = false;
      if (isClosed) return;

      // Half of the delay is random, so that members do not reconnect in step.
      cancel = clock.after(delayMs * (0.5 + random() / 2), open);
      delayMs = Math.min(2 * delayMs, maxDelayMs);
    });
  };

  const open = (): void => {
    cancel = dial(place, clock, { connected, failed });
  };

  open();

  return {
    canSend: () => isOpen && socket?.writable === true && socket.writableLength <= maxQueuedBytes,
    send,
    isBusy: () => isUnanswered || clock.now() - answeredAtMs < busyMs,
    close: () => {
      isClosed = true;
      cancel();
      socket?.destroy();
    },
  };
}

function startTls(socket: Socket, { hello, credentials }: ConnectionOptions): TLSSocket {
  socket.setNoDelay(true);
  socket.setKeepAlive(true, keepAliveMs);

  return connect({
    socket,
    ...credentials,
    minVersion: "TLSv1.3",
    checkServerIdentity: (_, certificate) =>
      speaksFor(certificate, hello.to)
        ? undefined
        : new Error(`the certificate does not belong to ${hello.to}`),
  });
}

/** Whether a certificate of our CA belongs to member `id`: its common name is the member's name or id. */
export function speaksFor(certificate: PeerCertificate, id: string): boolean {
  const name = certificate.subject?.CN;
  return name !== undefined && (name === id || name === nameOf(id));
}
