import type { MachineView } from "../../../api/contract/machine.ts";
import { callMachine, type Problem, type ProblemKind, problem } from "../../../api/contract/problem.ts";
import { formatSize } from "../../../core/unit/values.ts";
import { poolDirectory } from "../options/data.ts";

const MIB = 2 ** 20;
const FULL_BYTES = 32 * MIB;
const METADATA_FULL_BYTES = 4 * MIB;
const LOW_FRACTION = 0.1;
/** Deleting files and snapshots needs metadata too, so this warning comes earlier. */
const METADATA_LOW_FRACTION = 0.2;

const enlarge = "raise the pool's size in cluster.toml or enlarge its device, and run flotillactl bootstrap";

export function poolProblem({ id, address, name, pool }: MachineView): Problem | undefined {
  if (!pool) return undefined;
  const machine = { id, address, name };
  const found = (kind: ProblemKind, what: string, detail: string, more: Partial<Problem> = {}): Problem =>
    problem(kind, `the pool of ${callMachine(machine)} ${what}`, { machine, detail, ...more });
  if (pool.state === "unknown")
    return found("pool-unavailable", "cannot be inspected", pool.error, { severity: "warning" });
  if (pool.state === "unmounted")
    return found("pool-unavailable", "is not mounted", "check its disk, and run flotillactl bootstrap");
  if (pool.state === "read-only")
    return found(
      "pool-unavailable",
      "is read-only",
      "look for btrfs errors with journalctl -k on the machine, correct their cause, and reboot it",
    );
  const { sizeBytes, freeBytes, metadataUsedBytes, metadataFreeBytes } = pool;
  const data = `${formatSize(freeBytes)} of ${formatSize(sizeBytes)} free; delete data, or ${enlarge}`;
  const metadata = `${formatSize(metadataFreeBytes)} left for metadata; run btrfs balance start -dusage=50 ${poolDirectory} on the machine, or ${enlarge}`;
  if (metadataFreeBytes < METADATA_FULL_BYTES) return found("pool-full", "is full", metadata);
  if (freeBytes < FULL_BYTES) return found("pool-full", "is full", data);
  if (freeBytes < sizeBytes * LOW_FRACTION) return found("pool-low", "is nearly full", data);
  if (metadataFreeBytes < (metadataUsedBytes + metadataFreeBytes) * METADATA_LOW_FRACTION)
    return found("pool-low", "is nearly full", metadata);
  return undefined;
}
