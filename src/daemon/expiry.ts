import { expiryWarning } from "../api/client/expiry.ts";
import type { Clock } from "../util/clock.ts";
import type { Log } from "../util/log.ts";

const DAY_MS = 86_400_000;

/** Warns once a day when this member's certificate is about to end. */
export function watchCertificate(endsMs: number | null, clock: Clock, log: Log): void {
  const warning = expiryWarning("this member's certificate", endsMs, clock.wall());
  if (warning !== undefined) log("warning", warning);
  clock.after(DAY_MS, () => watchCertificate(endsMs, clock, log));
}
