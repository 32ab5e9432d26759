const unitMs: ReadonlyMap<string, number> = new Map([
  ...["ms", "msec"].map((unit) => [unit, 1] as const),
  ...["", "s", "sec"].map((unit) => [unit, 1_000] as const),
  ...["m", "min"].map((unit) => [unit, 60_000] as const),
  ...["h", "hr"].map((unit) => [unit, 3_600_000] as const),
  ...["d", "day"].map((unit) => [unit, 86_400_000] as const),
]);

/** A time span as in systemd.time(7): `5`, `500ms`, `1min 30s`. In milliseconds; undefined if invalid. */
export function parseTimeSpan(text: string): number | undefined {
  const parts = [...text.matchAll(/(\d{1,9}(?:\.\d{1,3})?)\s*([a-z]*)\s*/gy)];
  const length = parts.reduce((sum, [whole]) => sum + whole.length, 0);
  if (parts.length === 0 || length !== text.length) return undefined;
  const spans = parts.map(([, number, unit = ""]) => Number(number) * (unitMs.get(unit) ?? Number.NaN));
  const ms = Math.round(spans.reduce((sum, span) => sum + span, 0));
  return Number.isSafeInteger(ms) ? ms : undefined;
}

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
