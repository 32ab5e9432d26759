// Carries the connections of `flotillactl forward` through one SSH session, whose far end is scripts/relay.sh. The
// forwarding of ssh cannot enter a container's network, and sshd may forbid it. A session for each connection would soon
// exceed MaxSessions, and a login for each a firewall's rate limit.
//
// A message has a kind (1 byte), the number of a connection and the length of its data (4 bytes each), and the data:
//
//   ?  asks whether the port listens; the answer is c, with a reason if it does not
//   o  opens the connection
//   d  data
//   a  acknowledges that so many bytes are written
//   e  the sender has no more data
//   c  aborts the connection, perhaps with a reason

import type { Socket } from "node:net";
import { text } from "node:stream/consumers";
import { FlotillaError } from "../../../util/error.ts";
import { RELAY_WINDOW } from "../scripts/command.ts";
import type { Remote } from "./remote.ts";

type Kind = "?" | "o" | "d" | "a" | "e" | "c";
type Receiver = (kind: string, data: Buffer) => void;

const HEADER_BYTES = 9;

export interface Relay {
  /** Rejects if the service does not listen on the port. */
  check(): Promise<void>;
  /** Resolves when the connection has ended. Rejects if the port or the machine cannot be reached. */
  carry(socket: Socket): Promise<void>;
  hasEnded(): boolean;
}

/** `target` names the port in errors. */
export function openRelay({ child, stdout, stderr, status }: Remote, target: string): Relay {
  const open = new Map<number, { readonly receive: Receiver; fail(error: unknown): void }>();
  let lastId = 0;
  let hasEnded = false;

  const failure = (reason: string, code: string = "port-unreachable"): FlotillaError =>
    new FlotillaError(code, `cannot reach ${target}: ${reason.trim()}`);

  const send = (kind: Kind, id: number, data: Buffer = Buffer.alloc(0)): void => {
    child.stdin?.write(Buffer.concat([Buffer.from(kind), uint32(id), uint32(data.length), data]));
  };

  // If ssh has ended, its status says why.
  child.stdin?.on("error", () => {});
  stdout.on(
    "data",
    createReader((id) => open.get(id)?.receive),
  );

  void Promise.all([status, text(stderr)])
    .then(([code, words]) => failure(words || `the SSH session has ended with status ${code}`, "ssh-lost"))
    .catch((error: unknown) => error)
    .then((error) => {
      hasEnded = true;
      for (const { fail } of open.values()) fail(error);
    });

  /** Gives the messages for `id` to `receive`, until either end has finished. */
  const converse = (id: number, receive: Receiver, socket?: Socket): Promise<void> =>
    new Promise<void>((resolve, fail) => {
      const close = (reason: Buffer): void => (reason.length > 0 ? fail(failure(String(reason))) : resolve());
      open.set(id, { fail, receive: (kind, data) => (kind === "c" ? close(data) : receive(kind, data)) });
      socket?.once("close", () => resolve());
    }).finally(() => open.delete(id));

  const carry = (socket: Socket): Promise<void> => {
    const id = ++lastId;
    let ahead = 0;

    send("o", id);
    socket.on("end", () => send("e", id)).on("error", () => send("c", id));
    socket.resume().on("data", (data: Buffer) => {
      send("d", id, data);
      ahead += data.length;
      if (ahead >= RELAY_WINDOW) socket.pause();
    });

    const receive: Receiver = (kind, data) => {
      if (kind === "d") socket.write(data, () => send("a", id, uint32(data.length)));
      else if (kind === "e") socket.end();
      else {
        ahead -= data.readUInt32BE();
        if (ahead < RELAY_WINDOW) socket.resume();
      }
    };

    return converse(id, receive, socket);
  };

  const check = (): Promise<void> => {
    send("?", ++lastId);
    return converse(lastId, () => {});
  };

  return { check, carry, hasEnded: () => hasEnded };
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/** Splits a stream into messages. Those for a connection that has ended are dropped. */
function createReader(receiverOf: (id: number) => Receiver | undefined): (chunk: Buffer) => void {
  let input = Buffer.alloc(0);
  return (chunk) => {
    input = Buffer.concat([input, chunk]);
    while (input.length >= HEADER_BYTES) {
      const end = HEADER_BYTES + input.readUInt32BE(5);
      if (input.length < end) return;

      receiverOf(input.readUInt32BE(1))?.(input.toString("latin1", 0, 1), input.subarray(HEADER_BYTES, end));
      input = input.subarray(end);
    }
  };
}
