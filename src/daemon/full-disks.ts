import type { MemberReport } from "../api/contract/member.ts";
import { FlotillaError } from "../util/error.ts";

/** The largest log entry. With less free space, a member writes into its reserve: see raft/reserve.ts. */
const FREE_BYTES_MIN = 2 << 20;

/**
 * Call it before accepting unit definitions, which could exhaust the reserves that leases and failovers depend on. Small requests
 * such as stop, destroy and move are always accepted. `bytes` is the size of definitions that may need several entries.
 * @throws FlotillaError `disk-full` if the voters that have free space are no quorum
 */
export function refuseIfFull(
  voters: readonly string[],
  reports: ReadonlyMap<string, MemberReport>,
  bytes = 0,
): void {
  const disks = voters.flatMap((member) => {
    const disk = reports.get(member)?.disk;
    return disk ? [{ member, ...disk }] : [];
  });
  const full = disks.filter(({ freeBytes }) => freeBytes < Math.max(FREE_BYTES_MIN, bytes));
  if (full.length === 0 || disks.length - full.length > voters.length / 2) return;
  const places = full.map(({ member, path }) => `${path} on member ${member}`).join(", ");
  throw new FlotillaError("disk-full", `cannot store unit definitions: no space left in ${places}`, {
    hint: "free some space there and try again in 10 s; until then a reserve keeps leases and failovers working",
  });
}
