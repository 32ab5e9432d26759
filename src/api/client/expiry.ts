const dayMs = 86_400_000;
/**
 * How long before its end a certificate causes a warning. Each bootstrap renews certificates years before their end, so the
 * warning means that none was run for long.
 */
const warningMs = 30 * dayMs;

/** The warning for a certificate that ends soon, or has ended; undefined: none is needed. */
export function expiryWarning(whose: string, endsMs: number | null, nowMs: number): string | undefined {
  if (endsMs === null || endsMs - nowMs > warningMs) return undefined;
  const date = new Date(endsMs).toISOString().slice(0, 10);
  const what = endsMs > nowMs ? `expires in ${Math.floor((endsMs - nowMs) / dayMs)} days, on` : "expired on";
  return `${whose} ${what} ${date}; run flotillactl bootstrap cluster.toml to renew it`;
}
