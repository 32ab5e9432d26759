import type { Duplex } from "node:stream";
import type { Client } from "ssh2";
import { type Clock, every } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { Lifetime } from "./lifetime.ts";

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
