import { InvalidArgumentError } from "commander";

/** Reads a time as PostgreSQL or ISO 8601 writes it, into ISO 8601. The zone is required: client and server may differ in theirs. */
export function parseRestoreTime(text: string): string {
  const [, day, minute, second = ":00", hours = "+00", minutes = "00"] =
    /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(?:\.\d{1,9})?)? ?(?:Z|UTC|([+-]\d\d)(?::?(\d\d))?)$/.exec(
      text,
    ) ?? [];
  const time = `${day}T${minute}${second}${hours}:${minutes}`;
  // Date takes February 30 for a day in March.
  if (day && !Number.isNaN(Date.parse(time)) && new Date(day).toISOString().startsWith(day)) return time;
  throw new InvalidArgumentError(
    "Expected a date and time with a time zone, such as '2026-01-31 12:00:00+00'.",
  );
}
