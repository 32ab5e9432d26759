import { sharedKeyOf } from "./shared-key.ts";

/** Faults of the scripts that release 0.1.0 rendered into units, each with a piece of the faulty text. The worst come first. */
const faults: readonly (readonly [text: string, fault: string])[] = [
  [
    'as psql -XAtc \\"SHOW archive_mode\\"',
    "the unit cannot back up PostgreSQL during a planned move, ignores the configured port, and does not detect WAL gaps",
  ],
  [
    "mv copy pgdata; touch pgdata/recovery.signal;",
    "the unit mistakes a gap in the WAL for the end of the backup",
  ],
  [
    "ask=$$RESTORE_REQUEST;",
    "the unit treats an unreadable repository as empty, and fails if any snapshot is damaged",
  ],
  [
    'of=$$(stat -Lc %%d:%%i "$$BACKUP_DIRECTORY"); restic backup',
    "the unit can store an inconsistent Redis snapshot",
  ],
];

/** The fault in the scripts of a backup or restore unit. */
export const knownFault = (unitText: string): string | undefined =>
  faults.find(([text]) => unitText.includes(text))?.[1];

/** The worst fault of a backup or restore unit that `flotillactl backup upgrade` fixes. */
export const upgradableFault = (unitText: string): string | undefined =>
  knownFault(unitText) ??
  (sharedKeyOf(unitText) &&
    "the shared replication key lets root on any one machine log in as root on all machines");
