import type { Duplex, Writable } from "node:stream";
import type { Client } from "ssh2";
import { type Clock, every } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { Lifetime } from "./lifetime.ts";

/**
 * Joins all writes of one turn of the event loop into one system call. ssh2 writes each packet by itself; with hundreds of
 * units that start at once, these calls took more of a leader's time than anything else (measured). No write is delayed
 * beyond its turn.
 */
export function gatherWrites<T extends Writable>(stream: T): T {
  const write = stream.write.bind(stream) as (...args: readonly unknown[]) => boolean;
  let isHeld = false;
  stream.write = ((...args: readonly unknown[]) => {
    if (!isHeld) {
      isHeld = true;
      stream.cork();
      // After the promises that are already settled, because their continuations write too.
      process.nextTick(() => {
        isHeld = false;
        stream.uncork();
      });
    }
    return write(...args);
  }) as T["write"];
  return stream;
}

/** How often a connection is checked within the time limit. After all checks but one without a sign of life it ends. */
const LOOKS_PER_LIMIT = 5;

/**
 * Ends a connection that was silent for `limitMs`. The returned function changes the limit. ssh2's own keepalive also asks
 * when there is traffic, which was a third of an idle leader's messages (measured).
 */
export function endOnSilence(
  client: Pick<Client, "unforwardIn">,
  socket: Pick<Duplex, "on">,
  { life, clock, at }: { readonly life: Lifetime; readonly clock: Clock; readonly at: string },
  limitMs: number,
): (limitMs: number) => void {
  let isHeard = false;
  let looks = 0;
  let cancel = () => {};
  socket.on("data", () => {
    isHeard = true;
  });
  const look = (): void => {
    looks = isHeard ? 0 : looks + 1;
    isHeard = false;
    if (looks >= LOOKS_PER_LIMIT - 1)
      life.end(new FlotillaError("machine-silent", "the machine stopped responding", { at }));
    else if (looks > 0) ask(client, life, at);
  };
  const setLimit = (ms: number): void => {
    cancel();
    if (!life.reason) cancel = every(clock, ms / LOOKS_PER_LIMIT, look);
  };
  life.onEnd(() => cancel());
  setLimit(limitMs);
  return setLimit;
}

/** Cancels a forwarding that does not exist: every sshd refuses that and does nothing else. */
function ask(client: Pick<Client, "unforwardIn">, life: Lifetime, at: string): void {
  try {
    client.unforwardIn("", 0, () => {});
  } catch (cause) {
    life.end(new FlotillaError("machine-disconnected", "the SSH connection was closed", { at, cause }));
  }
}
