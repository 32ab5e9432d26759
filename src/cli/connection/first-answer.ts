import { setTimeout as pause } from "node:timers/promises";
import { type Client, createClient } from "../../api/client/client.ts";
import type { ClientOptions } from "../../api/client/sender.ts";
import type { Clock } from "../../util/clock.ts";
import { exitCodeOf, exitCodes } from "../exit.ts";

/** How long a member has before the next one is asked too, in milliseconds. */
const HEAD_START_MS = 100;

/**
 * Sends a read to the members in quick succession, and returns the first answer. An ordinary client waits for seconds before it
 * leaves a silent member. The other requests end with the connection's signal.
 */
export async function firstAnswer<T>(
  connection: ClientOptions,
  read: (client: Client) => Promise<T>,
): Promise<T> {
  const { endpoint: first, others = [], signal } = connection;

  // The pause before a retry must not keep the process alive after the answer.
  const clock: Clock = {
    ...connection.clock,
    after: (delayMs, run) => {
      const cancel = connection.clock.after(delayMs, run);
      signal?.addEventListener("abort", () => {
        cancel();
        run();
      });

      return cancel;
    },
  };

  const attempts = [first, ...others].map(async (endpoint, index) => {
    if (index > 0) await pause(index * HEAD_START_MS, undefined, { signal });
    return read(createClient({ ...connection, clock, endpoint, others: [] }));
  });

  return Promise.any(attempts).catch(({ errors }: AggregateError) => {
    throw errors.find((error) => exitCodeOf(error) !== exitCodes.unreachable) ?? errors[0];
  });
}
