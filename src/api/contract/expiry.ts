import { type Problem, problem } from "./problem.ts";
import type { WatchedMember } from "./watch.ts";

const dayMs = 86_400_000;

/**
 * How long before its expiry a certificate causes a warning. Bootstrap renews certificates years earlier, so the warning
 * means that it has not been run for a long time.
 */
const warningMs = 30 * dayMs;

/** Returns the warning for a certificate that expires soon or has expired. */
export function expiryWarning(whose: string, endsMs: number | null, nowMs: number): string | undefined {
  if (endsMs === null || endsMs - nowMs > warningMs) return undefined;

  const date = new Date(endsMs).toISOString().slice(0, 10);
  const what = endsMs > nowMs ? `expires in ${Math.floor((endsMs - nowMs) / dayMs)} days, on` : "expired on";
  return `${whose} ${what} ${date}; run flotillactl bootstrap cluster.toml to renew it`;
}

export function certificateProblem(
  { id: member, certificateEnds }: WatchedMember,
  nowMs: number,
): Problem | undefined {
  if (!certificateEnds) return undefined;

  const endsMs = Date.parse(certificateEnds);
  const warning = expiryWarning(`the certificate of member ${member}`, endsMs, nowMs);
  if (warning === undefined) return undefined;

  return problem(endsMs > nowMs ? "certificate-expiring" : "certificate-expired", warning, { member });
}
