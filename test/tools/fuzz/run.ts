import { cpuMs } from "../../cpu-time.ts";
import { createRandom } from "../sim/clock.ts";
import { mutate } from "./mutate.ts";
import { isAnswered, type Parser } from "./parsers.ts";

/** What so many inputs have shown of one parser. */
export interface Findings {
  /** Inputs that were taken; the others were refused in words. */
  readonly taken: number;
  readonly slowestMs: number;
}

/** Nothing that somebody sends may keep a member busy for longer, in milliseconds of CPU time. */
const LIMIT_MS = 100;

/** An input counts as slow when it was slow each time: compilation and garbage collection use CPU time, too. */
const ATTEMPTS = 5;

/** Gives a parser inputs that are nearly right. Throws for one that it neither takes nor refuses in words, and for one that takes long. */
export function fuzz(
  { name, samples, read, limitMs = LIMIT_MS }: Parser,
  seed: number,
  inputs: number,
): Findings {
  const random = createRandom(seed);
  let taken = 0;
  let slowestMs = 0;

  const attempt = (input: Buffer): number => {
    const beganMs = cpuMs();
    try {
      read(input);
      taken++;
    } catch (error) {
      if (!isAnswered(error)) {
        throw new Error(`${name}, seed ${seed}: ${JSON.stringify(input.toString("latin1"))}`, {
          cause: error,
        });
      }
    }

    return cpuMs() - beganMs;
  };

  for (let n = 0; n < inputs; n++) {
    const input = mutate(samples, random);
    let ms = attempt(input);
    for (let again = 1; ms > limitMs && again < ATTEMPTS; again++) ms = Math.min(ms, attempt(input));

    if (ms > limitMs) {
      throw new Error(
        `${name}, seed ${seed}: ${ms.toFixed()} ms for ${JSON.stringify(input.toString("latin1"))}`,
      );
    }

    slowestMs = Math.max(slowestMs, ms);
  }

  return { taken, slowestMs };
}
