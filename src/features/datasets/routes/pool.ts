// Shows a machine's pool in the API, and reports a problem when it runs short of space, with what takes that space.

import type { MachineView } from "../../../api/contract/machine.ts";
import { callMachine, type Problem, type ProblemKind, problem } from "../../../api/contract/problem.ts";
import { formatSize } from "../../../core/unit/values.ts";
import { MIB } from "../../../util/sizes.ts";
import type { PoolUsage } from "../decisions/pool-space.ts";
import { poolDirectory } from "../options/data.ts";
import type { PoolReport } from "../scripts/storage.ts";

const FULL_BYTES = 32 * MIB;
const METADATA_FULL_BYTES = 4 * MIB;
const LOW_FRACTION = 0.1;

/** Deleting files and snapshots needs metadata too, so this warning comes earlier. */
const METADATA_LOW_FRACTION = 0.2;

const enlarge = "raise the pool's size in cluster.toml or enlarge its device, and run flotillactl bootstrap";

const NAMED_MAX = 3;

type PoolView = NonNullable<MachineView["pool"]>;

export function viewPool(pool: PoolReport, usages: PoolUsage | undefined): PoolView {
  if (pool.state !== "mounted" || !usages) return pool;

  const datasets = [...usages].flatMap(([name, usage]) => {
    if (!usage) return [];
    const { bytes, snapshotBytes, setAsideBytes, overwrittenBytes } = usage;
    return { name, bytes, snapshotBytes, setAsideBytes, overwrittenBytes };
  });

  return { ...pool, datasets: datasets.sort((a, b) => b.bytes - a.bytes) };
}

/** The sizes add up to the space in use. The parts in parentheses are those that du does not show in the service's directory. */
function describeUse({
  sizeBytes,
  freeBytes,
  datasets = [],
}: Extract<PoolView, { sizeBytes: number }>): string {
  const isNotable = (bytes: number): boolean => bytes >= sizeBytes / 100;
  const largest = datasets.slice(0, NAMED_MAX).filter(({ bytes }) => isNotable(bytes));
  if (largest.length === 0) return "";

  const named = largest.map(({ name, bytes, snapshotBytes, setAsideBytes, overwrittenBytes }) => {
    const parts = Object.entries({
      "in snapshots": snapshotBytes,
      "set aside": setAsideBytes,
      "overwritten but not yet freed": overwrittenBytes,
    }).flatMap(([what, size]) => (isNotable(size) ? `${formatSize(size)} ${what}` : []));

    return `${name} ${formatSize(bytes)}${parts.length > 0 ? ` (${parts.join(", ")})` : ""}`;
  });

  const restBytes = largest.reduce((rest, { bytes }) => rest - bytes, sizeBytes - freeBytes);
  return `; used by ${named.join(", ")}, everything else ${formatSize(Math.max(0, restBytes))}`;
}

export function poolProblem({ id, address, name, pool }: MachineView): Problem | undefined {
  if (!pool) return undefined;

  const machine = { id, address, name };

  const found = (kind: ProblemKind, what: string, detail: string, more: Partial<Problem> = {}): Problem =>
    problem(kind, `the pool of ${callMachine(machine)} ${what}`, { machine, detail, ...more });

  if (pool.state === "unknown") {
    return found("pool-unavailable", "cannot be inspected", pool.error, { severity: "warning" });
  }

  if (pool.state === "unmounted") {
    return found("pool-unavailable", "is not mounted", "check its disk, and run flotillactl bootstrap");
  }

  if (pool.state === "read-only") {
    return found(
      "pool-unavailable",
      "is read-only",
      "look for btrfs errors with journalctl -k on the machine, correct their cause, and reboot it",
    );
  }

  const { sizeBytes, freeBytes, metadataUsedBytes, metadataFreeBytes } = pool;
  const data = `${formatSize(freeBytes)} of ${formatSize(sizeBytes)} free${describeUse(pool)}; delete data, or ${enlarge}`;
  const metadata = `${formatSize(metadataFreeBytes)} left for metadata; run btrfs balance start -dusage=50 ${poolDirectory} on the machine, or ${enlarge}`;
  if (metadataFreeBytes < METADATA_FULL_BYTES) return found("pool-full", "is full", metadata);
  if (freeBytes < FULL_BYTES) return found("pool-full", "is full", data);
  if (freeBytes < sizeBytes * LOW_FRACTION) return found("pool-low", "is nearly full", data);
  if (metadataFreeBytes < (metadataUsedBytes + metadataFreeBytes) * METADATA_LOW_FRACTION) {
    return found("pool-low", "is nearly full", metadata);
  }

  return undefined;
}
