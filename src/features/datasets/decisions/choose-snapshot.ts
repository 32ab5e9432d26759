import { FlotillaError } from "../../../util/error.ts";
import type { BackupAnswer } from "../routes/backup.ts";

type Snapshot = BackupAnswer["snapshots"][number];

/** Finds a snapshot by `latest`, by its id, or by the beginning of its id. @throws FlotillaError `backup-no-snapshot` */
export function chooseSnapshot(snapshots: readonly Snapshot[], wanted: string): Snapshot {
  const isWanted = ({ id }: Snapshot) =>
    wanted === "latest" || id.startsWith(wanted) || wanted.startsWith(id);
  const found = snapshots.findLast(isWanted);
  if (found) return found;
  throw new FlotillaError(
    "backup-no-snapshot",
    wanted === "latest" ? "the repository has no snapshot" : `no such snapshot: ${wanted}`,
    {
      hint: "run flotillactl backup list to see all snapshots",
    },
  );
}
