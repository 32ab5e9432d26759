import type { Clock } from "../../../src/util/clock.ts";

/** Which ways from one to another are cut. */
export interface Cuts {
  has(from: string, to: string): boolean;
  /** Until the network heals, and for `forMs` at least. */
  cut(from: string, to: string, forMs?: number): void;
  heal(): void;
  /** Heals what was to last longer, too. */
  end(): void;
}

export function createCuts({ now }: Pick<Clock, "now">): Cuts {
  const untilMs = new Map<string, number>();
  return {
    has: (from, to) => untilMs.has(`${from}>${to}`),
    cut: (from, to, forMs = 0) => {
      const way = `${from}>${to}`;
      untilMs.set(way, Math.max(untilMs.get(way) ?? 0, now() + forMs));
    },
    heal: () => {
      for (const [way, until] of untilMs) if (until <= now()) untilMs.delete(way);
    },
    end: () => untilMs.clear(),
  };
}
