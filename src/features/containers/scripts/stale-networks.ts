import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { View } from "../../../core/schedule/view.ts";
import { overlap } from "../../../core/unit/claim.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { AddedSteps } from "./added-steps.ts";

/**
 * Podman keeps a network on disk, so its subnet stays occupied after its unit has failed over. This step removes such networks
 * before one that overlaps them is created.
 */
export function staleNetworkRemoval(
  { catalog, homeOf }: View,
  record: UnitRecord,
  machine: string,
): AddedSteps | undefined {
  const claims = catalog.get(record.name)?.claims.filter(({ object }) => object !== undefined) ?? [];
  const networks = claims.flatMap((claim) =>
    catalog
      .claimants(claim)
      .filter((rival) => homeOf(rival) !== machine && !catalog.globals.has(rival))
      .flatMap((rival) => catalog.get(rival)?.claims.find((other) => overlap(claim, other))?.object ?? []),
  );
  if (networks.length === 0) return undefined;

  return {
    name: "stale-networks",
    script: shellScript("features/containers/scripts/stale-networks.sh"),
    lines: (path) => [`ExecStartPre=-/bin/sh ${path} ${[...new Set(networks)].sort().join(" ")}`],
  };
}
