const WARNING_MS = 30 * 86_400_000;

/** Short-lived certificates are usually renewed when a third of their lifetime is left. */
const WARNING_FRACTION = 1 / 4;

export const isExpiring = (validFromMs: number, validToMs: number, nowMs: number): boolean =>
  validToMs - nowMs < Math.min(WARNING_MS, (validToMs - validFromMs) * WARNING_FRACTION);
