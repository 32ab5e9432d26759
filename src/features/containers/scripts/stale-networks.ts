import type { UnitRecord } from "../../../core/cluster/state.ts";
import { filesDirectory } from "../../../core/lease/paths.ts";
import type { View } from "../../../core/schedule/view.ts";
import { dropInMode } from "../../../core/unit/attachment.ts";
import { overlap } from "../../../core/unit/claim.ts";
import { shellScript } from "../../../util/shell-script.ts";

const DROP_IN = "zy-flotilla-stale-networks.conf";
const SCRIPT = "flotilla-stale-networks.sh";

/**
 * Podman keeps a network on disk, so its subnet stays occupied after its unit has failed over. This drop-in removes such networks
 * before one that overlaps them is created. It is not stored, so nothing restarts.
 */
export function withStaleNetworkRemoval(
  { catalog, homeOf }: View,
  record: UnitRecord,
  machine: string,
): UnitRecord {
  const claims = catalog.get(record.name)?.claims.filter(({ object }) => object !== undefined) ?? [];
  const networks = claims.flatMap((claim) =>
    catalog
      .claimants(claim)
      .filter((rival) => homeOf(rival) !== machine && !catalog.globals.has(rival))
      .flatMap((rival) => catalog.get(rival)?.claims.find((other) => overlap(claim, other))?.object ?? []),
  );
  if (networks.length === 0) return record;
  const script = shellScript("features/containers/scripts/stale-networks.sh");
  const step = `ExecStartPre=-/bin/sh ${filesDirectory}/%n/${SCRIPT} ${[...new Set(networks)].sort().join(" ")}`;
  return {
    ...record,
    files: [
      ...(record.files ?? []),
      { kind: "file", name: SCRIPT, text: script, mode: 0o600, isSecret: false },
      { kind: "drop-in", name: DROP_IN, text: `[Service]\n${step}\n`, mode: dropInMode, isSecret: false },
    ],
  };
}
