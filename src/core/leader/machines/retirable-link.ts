import type { FlotillaError } from "../../../util/error.ts";
import type { MachineLink } from "../../machine/link.ts";
import { createLifetime } from "../../machine/ssh/lifetime.ts";

/** A connection that can be taken out of use while its registration keeps renewing the lease (lease.md, rule 24). */
export interface RetirableLink extends MachineLink {
  /** From now on everything but `registration` behaves as if the connection had ended. Resolves when it does end. */
  retire(reason: FlotillaError): Promise<FlotillaError>;
}

export function retirable(link: MachineLink): RetirableLink {
  const use = createLifetime();
  const untilRetired =
    <Args extends unknown[]>(run: (...args: Args) => void) =>
    (...args: Args): void => {
      if (!use.reason) run(...args);
    };
  const own: Partial<RetirableLink> = {
    retire: (reason) => {
      use.end(reason);
      return link.closed;
    },
    closed: Promise.race([link.closed, use.ended]),
    close: untilRetired((reason) => link.close(reason)),
    allowShutdown: untilRetired(() => link.allowShutdown()),
    watch: (isWatched, onState) => link.watch(isWatched, untilRetired(onState)),
    onShutdown: (listener) => link.onShutdown(untilRetired(listener)),
  };
  // All other methods, including those of features, are requests. A failover must not wait for one that a dead machine owes.
  return new Proxy(link as RetirableLink, {
    get: (target, key: keyof RetirableLink) => {
      const value: unknown = own[key] ?? target[key];
      if (key in own || typeof value !== "function") return value;
      return (...args: unknown[]) =>
        use.reason ? Promise.reject(use.reason) : use.during(Promise.resolve(value(...args)));
    },
  });
}
