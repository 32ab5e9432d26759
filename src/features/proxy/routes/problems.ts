// Derives the problems of sites and proxies for the cluster's health, from the API's view of the units.

import { callMachine, type Problem, problem } from "../../../api/contract/problem.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { isExpiring } from "../decisions/expiry.ts";

/** One for each name, even if several units share it. */
export function siteProblems(units: readonly UnitView[]): Problem[] {
  const found = new Map<string, Problem>();
  for (const { siteFaults = [] } of units) {
    for (const { origin: site, state, reason: detail } of siteFaults) {
      const summary = `${site} ${state === "failing" ? "fails" : "will soon fail"} for visitors`;
      if (state !== "pending") found.set(site, problem("site-failing", summary, { site, detail }));
    }
  }

  return [...found.values()];
}

export function* proxyProblems({ name: unit, proxy }: UnitView, nowMs: number): Generator<Problem> {
  if (!proxy) return;

  if (proxy.outdatedOn.length > 0) {
    yield problem(
      "proxy-outdated",
      `cannot load its current routes on ${proxy.outdatedOn.map(callMachine).join(", ")}`,
      {
        unit,
        detail: `see flotillactl journal ${unit}; after an upgrade of its package, run flotillactl restart ${unit}`,
      },
    );
  }

  if (!proxy.certificate) return;

  const { file, validFrom, validTo } = proxy.certificate;
  const leftMs = Date.parse(validTo) - nowMs;
  const [date, more] = [validTo.slice(0, 10), { unit, detail: `replace ${file} and apply the unit again` }];

  if (leftMs <= 0) {
    yield problem("certificate-expired", `has a certificate that expired on ${date}`, more);
  } else if (isExpiring(Date.parse(validFrom), Date.parse(validTo), nowMs)) {
    yield problem("certificate-expiring", `has a certificate that expires on ${date}`, more);
  }
}
