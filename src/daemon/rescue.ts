import { writeBackup } from "../api/client/backup-file.ts";
import { createReplica } from "../core/cluster/apply.ts";
import { type Backup, encodeBackup } from "../core/cluster/snapshot-file.ts";
import { openDisk } from "../core/raft/disk.ts";
import { readIdentity } from "../core/raft/identity.ts";
import { replayLog } from "../core/raft/log-file.ts";
import { systemClock } from "../util/clock.ts";
import { FlotillaError } from "../util/error.ts";
import { version } from "../util/version.ts";
import type { Config } from "./config.ts";
import { lockDataDirectory } from "./data-directory-lock.ts";

/** What to do after a restore. */
export const describeRestore = ({ state: { cluster, machines } }: Backup): string =>
  `restored from cluster ${cluster}; machines waiting for adoption: ${machines.size}; see flotillactl restore status`;

/**
 * Saves the state of a member whose cluster has lost its majority, as a snapshot for a new cluster. It includes entries that the
 * member never saw committed, because the lost members may have acknowledged them. Returns what was saved.
 */
export async function rescue(config: Config, file: string): Promise<string> {
  await lockDataDirectory(config.data_dir);
  const disk = openDisk(config.data_dir);
  const identity = await readIdentity(disk);
  const replica = createReplica(systemClock);
  const last = identity && (await replayLog(disk, replica));
  if (!last)
    throw new FlotillaError("nothing-to-rescue", "the data directory contains no cluster state", {
      at: config.data_dir,
    });
  const { index, term, uncommitted } = last;
  const backup = { state: replica.state, index, term, savedAt: systemClock.wall(), version };
  await writeBackup(file, encodeBackup(backup));
  const doubt = uncommitted > 0 ? `; ${uncommitted} of the entries may never have been committed` : "";
  return `saved the state of cluster ${identity.cluster} from member ${identity.id}, up to log entry ${index}${doubt}`;
}
