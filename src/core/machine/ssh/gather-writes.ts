import type { Writable } from "node:stream";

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
