import { unknownClockPpm } from "../../../src/core/lease/clock-error.ts";
import { type Course, createRandom } from "./clock.ts";

/** Who corrects a clock, and what is noted of the clock for that. */
export interface TimeDaemon {
  readonly notedPpm: number;
  /** A sample may find the clock off by so much, in milliseconds; what is more is a step, which no rate tells of. */
  readonly offsetMsMax: number;
  /** How much of an offset it corrects in the next second. */
  readonly correct: (offsetMs: number) => number;
}

const driftMs = 1;

const atMost = (mostMs: number) => (offsetMs: number) =>
  Math.sign(offsetMs) * Math.min(Math.abs(offsetMs), mostMs);

const timesyncd: TimeDaemon = { notedPpm: 51_000, offsetMsMax: 400, correct: (offsetMs) => offsetMs / 8 };

export const timeDaemons: readonly TimeDaemon[] = [
  timesyncd,
  // The same on a machine that version 0.1.0 enrolled.
  { ...timesyncd, notedPpm: 1_000 },
  // ntpd, chrony, and one that nobody knows.
  { notedPpm: 1_500, offsetMsMax: 128, correct: (offsetMs) => offsetMs / 256 },
  { notedPpm: 84_333, offsetMsMax: 1_000, correct: atMost(83.333) },
  { notedPpm: unknownClockPpm, offsetMsMax: 5_000, correct: atMost(99) },
];

/** How a clock goes under that daemon: new samples come at any moment. `worst`: -1 where slow clocks do harm, 1 where fast ones do. */
export function drawCourse(
  { offsetMsMax, correct }: TimeDaemon,
  worst: -1 | 1,
  {
    random,
    isAtBounds,
    isScripted,
  }: { readonly isScripted?: boolean; readonly random: () => number; readonly isAtBounds: boolean },
): Course {
  const [mood, nature] = [random(), random()];
  const lean = isAtBounds ? worst : [worst, worst, -worst, 2 * mood - 1][Math.floor(nature * 4)]!;
  const own = createRandom(mood * 2 ** 32);
  let offsetMs = 0;

  // The daemon, or a person, sets the wall clock once: by up to an hour.
  const [stepAtMs, stepMs] = [own() * 120_000, (2 * own() - 1) * 3.6e6];
  const steppedMs = (worldMs: number) => (isScripted || worldMs < stepAtMs ? 0 : stepMs);

  const course = createCourse(() => {
    if (isAtBounds) offsetMs = lean * offsetMsMax;
    else if (own() < 0.1) offsetMs = lean * offsetMsMax * own();

    const correctedMs = correct(offsetMs);
    offsetMs -= correctedMs;
    return correctedMs + lean * driftMs;
  });

  return { ...course, steppedMs, errorMs: 0 };
}

/** `errorMs` says by how much the clock will be too fast in the next second. */
function createCourse(errorMs: () => number): Pick<Course, "shows" | "whenShows"> {
  const shown = [0];
  const goOn = () => shown.push(shown.at(-1)! + 1_000 + errorMs());
  return {
    shows: (worldMs) => {
      const second = Math.floor(worldMs / 1_000);
      while (shown.length < second + 2) goOn();

      const [from, to] = [shown[second]!, shown[second + 1]!];
      return from + (worldMs / 1_000 - second) * (to - from);
    },
    whenShows: (shownMs) => {
      while (shown.at(-1)! <= shownMs) goOn();
      let [second, after] = [0, shown.length - 1];
      while (after - second > 1) {
        const middle = (second + after) >> 1;
        if (shown[middle]! <= shownMs) second = middle;
        else after = middle;
      }

      const [from, to] = [shown[second]!, shown[after]!];
      return (second + (shownMs - from) / (to - from)) * 1_000;
    },
  };
}
