import { writeBackup } from "../api/client/backup-file.ts";
import { systemClock } from "../clock.ts";
import { createReplica } from "../cluster/replica.ts";
import { type Backup, encodeBackup } from "../cluster/snapshot-file.ts";
import { FlotillaError } from "../error.ts";
import { openDisk } from "../raft/disk.ts";
import { readIdentity } from "../raft/identity.ts";
import { replayLog } from "../raft/log-file.ts";
import { version } from "../version.ts";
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
