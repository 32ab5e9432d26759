import type { Machine } from "../rig/rig.ts";
import type { Site } from "./site.ts";

/** What a fault may use: every choice in it comes from the round's seed. */
export interface Blow {
  readonly site: Site;
  readonly victim: Machine;
  /** The machines other than the victim. */
  readonly others: readonly Machine[];
  /** Whether an exclusive unit runs on the victim. */
  readonly isHolder: boolean;
  readonly choice: Choice;
  /** Boots that the fault asked for; those of a guard are counted apart. */
  onBoot(): void;
}

export interface Fault {
  readonly name: string;
  /** Whom it may hit: a machine in that role when the round begins. */
  readonly victims: readonly Role[];
  /** The time without redis says something about Flotilla, not only about how long the fault lasted. */
  readonly isTimed: boolean;
  /** No unit may lose its process by it. */
  readonly isHarmless?: boolean;
  /** Does it and, where it is undone by hand, lasts for a while. Whatever is left is repaired afterwards. */
  strike(blow: Blow): Promise<void>;
}

/**
 * The machine of redis, of the redis on its machine's own disk, of the exclusive disk, the leader's, any, or one without the first
 * and the third of them.
 */
export type Role = "redis" | "local" | "hold" | "leader" | "any" | "free";

export interface Choice {
  /** A number from `low` on and below `high`. */
  between(low: number, high: number): number;
  isTrue(probability: number): boolean;
  among<T>(items: readonly T[]): T;
}

export function createChoice(random: () => number): Choice {
  return {
    between: (low, high) => low + random() * (high - low),
    isTrue: (probability) => random() < probability,
    among: (items) => {
      const item = items[Math.floor(random() * items.length)];
      if (item === undefined) throw new Error("nothing to choose from");
      return item;
    },
  };
}
