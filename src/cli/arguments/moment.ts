import { parseSpanWithUnit } from "../../core/unit/values.ts";

/** An ISO 8601 time or an age such as `10m`, in milliseconds since the epoch; undefined for any other text. */
export function parseMoment(text: string, nowMs: number): number | undefined {
  const agoMs = parseSpanWithUnit(text);
  if (agoMs !== undefined) return nowMs - agoMs;

  // Date.parse alone would take "1.2.3" for a day of 2003.
  const atMs = /^\d{4}-\d\d-\d\d/.test(text) ? Date.parse(text) : Number.NaN;
  return Number.isNaN(atMs) ? undefined : atMs;
}
