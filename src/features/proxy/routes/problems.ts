import { callMachine, type Problem, problem } from "../../../api/contract/problem.ts";
import type { UnitView } from "../../../api/contract/unit.ts";

const WARNING_MS = 30 * 86_400_000;
/** Short-lived certificates are usually renewed when a third of their lifetime is left. */
const WARNING_FRACTION = 1 / 4;

export function* proxyProblems({ name: unit, proxy }: UnitView, nowMs: number): Generator<Problem> {
  if (!proxy) return;
  if (proxy.outdatedOn.length > 0)
    yield problem(
      "proxy-outdated",
      `cannot load its current routes on ${proxy.outdatedOn.map(callMachine).join(", ")}`,
      {
        unit,
        detail: `see flotillactl journal ${unit}`,
      },
    );
  if (!proxy.certificate) return;
  const { file, validFrom, validTo } = proxy.certificate;
  const leftMs = Date.parse(validTo) - nowMs;
  const lifetimeMs = Date.parse(validTo) - Date.parse(validFrom);
  const [date, more] = [validTo.slice(0, 10), { unit, detail: `replace ${file} and apply the unit again` }];
  if (leftMs <= 0) yield problem("certificate-expired", `has a certificate that expired on ${date}`, more);
  else if (leftMs < Math.min(WARNING_MS, lifetimeMs * WARNING_FRACTION))
    yield problem("certificate-expiring", `has a certificate that expires on ${date}`, more);
}
