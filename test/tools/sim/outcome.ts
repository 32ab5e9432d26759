/** The result of one seed. */
export interface Outcome {
  readonly seed: number;
  readonly violations: readonly string[];
  readonly trace: readonly string[];
  readonly reboots: number;
  readonly virtualMs: number;
  readonly events: number;
}

/** The product catches and logs errors, so a TypeError or ReferenceError often shows only by its message. */
export const programmingError =
  /TypeError|ReferenceError|is not (a function|a constructor|defined|iterable)|Cannot (read|set|destructure) propert|before initialization/;

export const overBudget = "the event budget is exhausted: probably a livelock";
