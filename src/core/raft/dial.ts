import { connect, isIP, type Socket } from "node:net";
import type { Clock } from "../../util/clock.ts";
import type { Address } from "./address.ts";

const ATTEMPT_INTERVAL_MS = 250;

/** An attempt ends when so many later ones have begun. */
const ATTEMPTS_MAX = 16;

interface DialListener {
  connected(socket: Socket): void;
  failed(error: Error): void;
}

/**
 * Begins attempts until one connects. They overlap, because TCP repeats a lost packet only after a second or more, which would add to
 * every blackout. Returns a function that ends the attempts.
 */
export function dial(place: Address, clock: Clock, listener: DialListener): () => void {
  let attempts: Socket[] = [];
  let isResolving = false;
  let cancelNext = () => {};

  const stop = (): void => {
    cancelNext();
    for (const socket of attempts) socket.destroy();
  };

  const attempt = (): void => {
    cancelNext = clock.after(ATTEMPT_INTERVAL_MS, attempt);

    // A lookup cannot be cancelled, so without a name server they would pile up in the thread pool.
    if (isResolving) return;

    isResolving = isIP(place.host) === 0;

    const socket = connect(place, () => {
      attempts = attempts.filter((other) => other !== socket);
      stop();
      listener.connected(socket);
    });

    socket.once("lookup", () => {
      isResolving = false;
    });

    socket.on("error", listener.failed);
    attempts.push(socket);
    if (attempts.length > ATTEMPTS_MAX) attempts.shift()?.destroy();
  };

  attempt();
  return stop;
}
