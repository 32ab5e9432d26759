import { InvalidArgumentError } from "commander";
import { parseSpanWithUnit } from "../../core/unit/time-span.ts";

/** Where the list of events begins: after a time, in milliseconds since the epoch, or after an event. */
export type Since =
  | { readonly kind: "moment"; readonly atMs: number }
  | { readonly kind: "event"; readonly index: number; readonly place: number };

/** Date.parse alone would take "1.2.3" for a day of 2003. */
const momentIn = (text: string) => (/^\d{4}-\d\d-\d\d/.test(text) ? Date.parse(text) : Number.NaN);

/** @throws InvalidArgumentError */
export function parseSince(text: string, nowMs: number): Since {
  const [, index, place] = /^([0-9]{1,15})\.([0-9]{1,6})$/.exec(text) ?? [];
  if (index !== undefined) return { kind: "event", index: Number(index), place: Number(place) };
  const agoMs = parseSpanWithUnit(text);
  const atMs = agoMs === undefined ? momentIn(text) : nowMs - agoMs;
  if (!Number.isNaN(atMs)) return { kind: "moment", atMs };
  throw new InvalidArgumentError(
    "Expected an ISO 8601 time, a duration (90s, 10m, 2h, 1d), or an event ID (1234.0).",
  );
}

/** Events without an id are from before a restore, so they are older than all others. */
export function isSince(
  { id, at }: { readonly id?: string | undefined; readonly at: number },
  since: Since,
): boolean {
  if (since.kind === "moment") return at >= since.atMs;
  const [index = -1, place = -1] = (id ?? "").split(".").map(Number);
  return id !== undefined && (index > since.index || (index === since.index && place > since.place));
}
