import type { Socket } from "node:net";

/** How many connections may exist whose other side has not identified itself. */
const STRANGERS_MAX = 256;
const STRANGERS_PER_ADDRESS = 16;

/**
 * Keeps room for new connections. Many silent connections must not block a member, which identifies itself within
 * milliseconds. If there are too many, the oldest silent one is closed.
 */
export interface StrangerLimit {
  /** A connection was accepted. */
  add(socket: Socket): void;
  /** The other side has identified itself. */
  markIdentified(socket: Pick<Socket, "remoteAddress" | "remotePort">): void;
}

export function createStrangerLimit(): StrangerLimit {
  // A map keeps the order of insertion, so the first is the oldest.
  const strangers = new Map<string, Socket>();
  const strangersFrom = (address: string) => [...strangers].filter(([key]) => key.startsWith(`${address} `));

  const disconnect = ([key, socket]: readonly [string, Socket]): void => {
    strangers.delete(key);
    socket.destroy();
  };

  return {
    add: (socket) => {
      const key = keyOf(socket);
      strangers.set(key, socket);
      socket.once("close", () => strangers.delete(key));

      const [first, ...others] = strangersFrom(socket.remoteAddress ?? "");
      if (first && others.length >= STRANGERS_PER_ADDRESS) disconnect(first);

      const [oldest] = strangers;
      if (oldest && strangers.size > STRANGERS_MAX) disconnect(oldest);
    },
    markIdentified: (socket) => void strangers.delete(keyOf(socket)),
  };
}

/** TLS wraps the accepted socket in one of its own. */
const keyOf = ({ remoteAddress, remotePort }: Pick<Socket, "remoteAddress" | "remotePort">): string =>
  `${remoteAddress} ${remotePort}`;
