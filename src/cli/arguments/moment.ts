// Reads a point in time as journalctl does (systemd.time(7)), so that operators can type what they know.

import { parseSpanWithUnit, parseSystemdSpan } from "../../core/unit/values.ts";

export const MOMENT_EXAMPLES =
  'yesterday, 14:30, "2026-01-31 12:00", 2026-01-31T12:00Z, 10m or "2 hours ago"';

const DAY_MS = 86_400_000;
const dayOffsets: Readonly<Record<string, number>> = { yesterday: -1, today: 0, tomorrow: 1 };
const weekdays = ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"];

const calendarPattern =
  /^(?:(?<word>[a-z]+)(?: |$))?(?:(?<date>(?:\d\d){1,2}-\d\d?-\d\d?)(?:[ T]|$))?(?<time>\d\d?:\d\d?(?::\d\d?(?:\.\d+)?)?)?$/i;

/** In milliseconds since the epoch; undefined for any other text. A bare span such as `10m` is an age, as in Docker. */
export function parseMoment(given: string, nowMs: number): number | undefined {
  const text = given.trim();
  if (text === "now") return nowMs;

  const [, before, span = "", after] = /^([-+@])?(.*?)(?: (ago|left))?$/.exec(text) ?? [];
  const spanMs = (before ?? after) ? parseSystemdSpan(span) : parseSpanWithUnit(span);
  if (spanMs === undefined || (before && after)) return parseCalendarTime(text, nowMs);

  if (before === "@") return spanMs;
  return before === "+" || after === "left" ? nowMs + spanMs : nowMs - spanMs;
}

/** A missing date is today, a missing time is midnight, and a missing zone is that of this computer. */
function parseCalendarTime(text: string, nowMs: number): number | undefined {
  const [, local = text, zone] =
    /^(.*?:\d\d(?:\.\d+)?) ?(Z|[-+]\d\d(?::?\d\d)?)$/.exec(text) ??
    /^(.+) (UTC|\w+\/[\w/+-]+)$/.exec(text) ??
    [];

  const { word = "", date, time } = calendarPattern.exec(local)?.groups ?? {};
  const days = dayOffsets[word];
  const offsetAt = offsetIn(zone);
  if (!offsetAt || (days === undefined) === ((date ?? time) === undefined)) return undefined;

  const today = new Date(nowMs + offsetAt(nowMs) + (days ?? 0) * DAY_MS).toISOString().slice(0, 10);
  const [year = 0, month = 0, day = 0] = (date ?? today).split("-").map(Number);
  const [hours = 0, minutes = 0, seconds = 0] = time?.split(":").map(Number) ?? [];
  const midnight = new Date(Date.UTC(year < 100 ? year + (year < 69 ? 2000 : 1900) : year, month - 1, day));

  const weekday = weekdays[midnight.getUTCDay()] ?? "";
  const isWeekday = days !== undefined || ["", weekday, weekday.slice(0, 3)].includes(word.toLowerCase());
  if (!isWeekday || midnight.getUTCMonth() !== month - 1 || hours > 23 || minutes > 59 || seconds >= 61) {
    return undefined;
  }

  // The offset may change between the two readings, on the day on which summer time begins or ends.
  const wallMs = midnight.getTime() + ((hours * 60 + minutes) * 60 + seconds) * 1000;
  return wallMs - offsetAt(wallMs - offsetAt(wallMs));
}

/** How far the zone's clocks are ahead of UTC at a moment. Undefined if there is no such zone. */
function offsetIn(zone: string | undefined): ((atMs: number) => number) | undefined {
  if (zone === undefined) return (atMs) => -new Date(atMs).getTimezoneOffset() * 60_000;
  if (/^(Z|UTC|[-+][\d:]+)$/.test(zone)) return () => parseOffset(zone);

  try {
    const format = new Intl.DateTimeFormat("en", { timeZone: zone, timeZoneName: "longOffset" });
    return (atMs) => parseOffset(format.format(atMs));
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

function parseOffset(text: string): number {
  const [, sign, hours = 0, minutes = 0] = /([-+])(\d\d):?(\d\d)?$/.exec(text) ?? [];
  return (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
}
