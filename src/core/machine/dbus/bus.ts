// A D-Bus connection to systemd over a stream of bytes. This file authenticates, cuts the stream into messages, matches
// each reply with its call, and passes signals on. message.ts encodes and decodes the messages.

import type { Duplex } from "node:stream";
import type { Clock } from "../../../util/clock.ts";
import { cutFrames } from "../../../util/cut-frames.ts";
import { FlotillaError } from "../../../util/error.ts";
import { countOperation } from "../../../util/heap.ts";
import { type Lifetime, type Patience, scaleTimeout, withDeadline } from "../ssh/lifetime.ts";
import { decodeMessage, encodeCall, type Message, type MethodCall, messageLength } from "./message.ts";
import { malformed, type Value } from "./value.ts";

export type Signal = Extract<Message, { kind: "signal" }>;

/** A D-Bus peer, such as systemd's private socket. There is no daemon in between, so no Hello and no match rules. */
export interface Bus {
  /**
   * One round trip. Rejects with "dbus-...", "systemd-..." (the peer's error), "timeout", or why the connection ended. `limits`
   * has to allow an answer that is longer than that of one unit or job.
   */
  call(call: MethodCall, limits?: CallLimits): Promise<readonly Value[]>;
  /** Every signal, in the order of arrival; replies that came before it have settled their promises. */
  onSignal(listener: (signal: Signal) => void): void;
}

interface BusOptions extends Patience {
  readonly at: string;
  readonly clock: Clock;
  readonly life: Lifetime;
}

interface CallLimits {
  readonly ms?: number;
  readonly bytes?: number;
}

interface Waiting {
  readonly bytesMax: number;
  resolve(body: readonly Value[]): void;
  reject(error: FlotillaError): void;
}

/** D-Bus's own default. */
const callLimitMs = 25_000;

/** All properties of a unit take some 20 KiB, of a target with thousands of others some hundred. */
const answerBytesMax = 2 ** 20;
const callsMax = 10_000;

/** Speaks D-Bus on `stream` once it is authenticated. A malformed message ends the whole connection. */
export async function openBus(stream: Duplex, options: BusOptions): Promise<Bus> {
  const { at, clock, life } = options;
  const waiting = new Map<number, Waiting>();
  const listeners: ((signal: Signal) => void)[] = [];
  let serial = 0;
  let calls: Buffer[] = [];

  /** Hundreds of units may be asked for in one turn of the event loop. Their calls leave in one SSH packet. */
  const send = (call: Buffer) => {
    countOperation();
    if (calls.push(call) > 1) return;

    process.nextTick(() => {
      stream.write(Buffer.concat(calls));
      calls = [];
    });
  };

  const receive = (message: Message, length: number) => {
    if (message.kind === "signal") for (const listener of listeners) listener(message);
    if (message.kind !== "return" && message.kind !== "error") return;

    // An answer that nobody waits for is not even parsed.
    const call = waiting.get(message.replySerial);
    if (!call) return;
    if (length > call.bytesMax) throw malformed(`reply is too long (${length} bytes)`);

    if (message.kind === "return") call.resolve(message.body());
    else call.reject(busError(message.name, message.body(), at));
  };

  const authenticated = new Promise<void>((resolve) => {
    const frames = createFramer(resolve, (bytes) => receive(decodeMessage(bytes), bytes.length));
    stream.on("data", (chunk: Buffer) => {
      if (life.reason) return;

      // systemd reports hundreds of units at once. In between, a lease or an election gets its turn.
      stream.pause();
      setImmediate(() => stream.resume());

      try {
        frames(chunk);
      } catch (cause) {
        life.end(
          new FlotillaError("dbus-malformed", "received an invalid D-Bus message from systemd", {
            at,
            cause,
          }),
        );
      }
    });
  });

  const lost = () =>
    life.end(new FlotillaError("dbus-closed", "the D-Bus connection to systemd was closed", { at }));

  stream.on("error", lost).on("end", lost).on("close", lost);
  stream.write(authRequest);

  const limitMs = scaleTimeout(callLimitMs, options);
  await withDeadline(life.during(authenticated), { clock, limitMs, what: "authenticating", at });

  return {
    call: (call, { ms = callLimitMs, bytes: bytesMax = answerBytesMax } = {}) => {
      const id = ++serial;
      let cancel = () => {};
      const answer = new Promise<readonly Value[]>((resolve, reject) => {
        if (life.reason) throw life.reason;
        if (waiting.size >= callsMax) {
          throw new FlotillaError("dbus-busy", `too many pending D-Bus calls (limit ${callsMax})`, { at });
        }

        const late = () =>
          reject(new FlotillaError("timeout", `D-Bus call ${call.member} timed out`, { at }));

        cancel = clock.after(scaleTimeout(ms, options), late);
        waiting.set(id, { bytesMax, resolve, reject });
        send(encodeCall(id, call));
      });

      return life.during(answer).finally(() => {
        cancel();
        waiting.delete(id);
      });
    },
    onSignal: (listener) => void listeners.push(listener),
  };
}

/** "org.freedesktop.systemd1.NoSuchUnit" is "systemd-no-such-unit", "org.freedesktop.DBus.Error.Failed" is "dbus-failed". */
function busError(name: string, body: readonly Value[], at: string): FlotillaError {
  const last = name.slice(name.lastIndexOf(".") + 1);
  const code = last.replace(/(?<=[a-z0-9])(?=[A-Z])/g, "-").toLowerCase();
  const origin = name.startsWith("org.freedesktop.systemd1.") ? "systemd" : "dbus";
  const [message] = body;

  return new FlotillaError(`${origin}-${code}`, typeof message === "string" ? message : name, { at });
}

const authReplyBytesMax = 512;

/**
 * The first message: that we are root, as the machine sees us at its end of the stream, and that messages follow. They must
 * wait for the answer: systemd 252 leaves what it reads together with BEGIN until more arrives.
 */
const authRequest = "\0AUTH EXTERNAL 30\r\nBEGIN\r\n"; // "0" in hexadecimal

/** Cuts a stream of bytes into the line that answers AUTH and the messages after it. Throws "dbus-malformed". */
export function createFramer(
  onAuthenticated: () => void,
  onMessage: (bytes: Buffer) => void,
): (chunk: Buffer) => void {
  let isAuthenticated = false;
  return cutFrames(
    (bytes) => (isAuthenticated ? messageLength(bytes) : authReply(bytes)),
    (frame) => {
      if (isAuthenticated) return onMessage(frame);
      isAuthenticated = true;
      onAuthenticated();
    },
  );
}

/** The length of the line that answers AUTH; undefined while it is incomplete. */
function authReply(bytes: Buffer): number | undefined {
  const end = bytes.indexOf("\r\n");
  if (end < 0 && bytes.length <= authReplyBytesMax) return undefined;

  const line = bytes.toString("latin1", 0, Math.max(0, end));
  if (!line.startsWith("OK ")) throw malformed(`authentication failed: "${line.slice(0, 80)}"`);
  return end + 2;
}
