import type { LeaseParameters } from "../../../../src/core/lease/bound.ts";
import type { Weighed } from "./chance.ts";
import type { Stage } from "./stage.ts";
import type { Twin } from "./twin.ts";
import type { UnitText } from "./units.ts";

/** What a run is about. In a narrower world what rarely comes together in the whole one does so often, and soon. */
export interface Theme {
  readonly faultsMs: number;
  /** One of these is drawn, and so below. */
  readonly members: readonly number[];
  readonly machines: readonly number[];
  /** A snapshot is restored into a new cluster, which sooner or later takes every machine of the living one. */
  readonly isRestoring: (seed: number) => boolean;
  /** Every clock, guard and reboot is at its bound. */
  readonly isAtBounds: (seed: number) => boolean;
  /** The machines can be switched off by a device. */
  readonly hasDevices: (seed: number) => boolean;
  /** The chance that a leader falls asleep when it has just asked or proposed something. */
  readonly sleepiness: readonly number[];
  readonly lease: (random: () => number) => LeaseParameters;
  readonly units: (machines: number) => readonly UnitText[];
  readonly faults: (stage: Stage, twin: Twin, untilMs: number) => readonly Weighed[];
  /** What people do. */
  readonly deeds: (stage: Stage, untilMs: number) => readonly Weighed[];
  /** Replaces the random faults and deeds by a sequence of steps. */
  readonly script?: (stage: Stage, seed: number) => Promise<void>;
}
