const [SECOND, DAY] = [1_000, 86_400_000];

const unitMs: ReadonlyMap<string, number> = new Map(
  Object.entries({
    "us usec \u00b5s \u03bcs": 0.001,
    "ms msec": 1,
    "s sec second seconds": SECOND,
    "m min minute minutes": 60 * SECOND,
    "h hr hour hours": 3_600 * SECOND,
    "d day days": DAY,
    "w week weeks": 7 * DAY,
    "M month months": (365.25 * DAY) / 12,
    "y year years": 365.25 * DAY,
  }).flatMap(([names, ms]) => names.split(" ").map((name) => [name, ms] as const)),
);

/** A number with a unit, or without one if a space or the end follows. */
const systemdPart =
  /[ \t\r\n]*(\+?\d+(?:\.\d+)?|\.\d+)(?:[ \t\r\n]*([a-zM\u00b5\u03bc]+)|(?=[ \t\r\n]|$))[ \t\r\n]*/gy;
/** The syntax up to release 0.5.0. It ends a number after nine digits or three decimals, and takes the rest for another one. */
const earlierPart = /(\d{1,9}(?:\.\d{1,3})?)\s*(ms|msec|s|sec|m|min|h|hr|d|day|)(?![a-z])\s*/gy;

function sumOf(part: RegExp, text: string): number | undefined {
  const parts = [...text.matchAll(part)];
  const length = parts.reduce((sum, [whole]) => sum + whole.length, 0);
  if (parts.length === 0 || length !== text.length) return undefined;
  const spans = parts.map(([, number, unit]) => Number(number) * (unitMs.get(unit || "s") ?? Number.NaN));
  const ms = Math.round(spans.reduce((sum, span) => sum + span, 0));
  return Number.isSafeInteger(ms) ? ms : undefined;
}

/** A finite time span as systemd reads it (systemd.time(7)). In milliseconds; undefined if invalid. */
export const parseSystemdSpan = (text: string): number | undefined => sumOf(systemdPart, text);

/** A time span as release 0.5.0 read it; undefined if it refused the text. */
export const parseEarlierSpan = (text: string): number | undefined => sumOf(earlierPart, text);

/**
 * A time span such as `5`, `500ms` or `1 minute 30s`. In milliseconds; undefined if invalid. Where the two syntaxes disagree, the
 * earlier one wins, because stored units must keep their meaning.
 */
export const parseTimeSpan = (text: string): number | undefined =>
  parseEarlierSpan(text) ?? parseSystemdSpan(text);

/** For arguments in which a bare number could mean something else than seconds. */
export const parseSpanWithUnit = (text: string): number | undefined =>
  /\d\s*$/.test(text) ? undefined : parseSystemdSpan(text);

/** `7200000` -> `2 h`: whole units, the largest with at least two. */
export function formatTimeSpan(ms: number): string {
  const unit = ["d", "h", "min"].find((one) => ms >= 2 * (unitMs.get(one) ?? 0)) ?? "s";
  return `${Math.floor(ms / (unitMs.get(unit) ?? 1))} ${unit}`;
}

/** A failover delay in seconds, rounded up; undefined if it is invalid or longer than an hour. */
export function parseFailoverDelay(text: string): number | undefined {
  const seconds = Math.ceil((parseTimeSpan(text) ?? Number.NaN) / 1000);
  return seconds <= 3600 ? seconds : undefined;
}
