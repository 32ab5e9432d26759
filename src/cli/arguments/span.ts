// Options that take a length of time accept systemd's spans, such as 9s or 5m. A bare number is in the option's own unit.

import { InvalidArgumentError } from "commander";
import { parseSpanWithUnit } from "../../core/unit/values.ts";

const unitMs = { seconds: 1_000, milliseconds: 1 } as const;

/** Node fires a timer of 25 days or more at once. Scripts write such times to wait forever, so they are shortened. */
const LONGEST_MS = 24 * 86_400_000;

/** Reads a time from `least` to `most` into a number of `unit`. */
export function spanIn(unit: keyof typeof unitMs, least: number, most = Infinity): (text: string) => number {
  return (text) => {
    const spanMs = parseSpanWithUnit(text);
    const value = spanMs === undefined ? Number(text.trim() || Number.NaN) : spanMs / unitMs[unit];
    const isExact = unit === "seconds" ? Number.isFinite(value) : Number.isSafeInteger(value);
    if (isExact && value >= least && value <= most) return Math.min(value, LONGEST_MS / unitMs[unit]);

    const limit = value > most ? `, of at most ${most}` : least > 0 ? `, of at least ${least}` : "";
    throw new InvalidArgumentError(`Expected a time such as 9s or 5m, or a number of ${unit}${limit}.`);
  };
}
