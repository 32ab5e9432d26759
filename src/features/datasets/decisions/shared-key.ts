// A stored backup or restore unit may replicate with a secret key that root of every machine accepts. This file recognizes
// such a unit, and converts it to a key that the cluster manages.

import { knownFault } from "./known-faults.ts";

const btrfsKey = /(?<=^Environment=BACKUP_KEY=%t\/flotilla-files\/%n\/)\S+/m;
const resticKey = /(?<= -i '\$BACKUP_FILES\/)[^']+(?=' -o BatchMode=yes -o HostKeyAlias=copy )/;

/** The name of that key, if a shipped template rendered the unit and the cluster can manage a key for it instead. */
export function sharedKeyOf(unitText: string): string | undefined {
  if (/^ReplicationKey=/m.test(unitText) || !/^Secret=/m.test(unitText)) return undefined;

  // A managed key is confined to a repository, whose path the cluster must therefore know.
  const hasPath = /^Environment="?RESTIC_REPOSITORY=\//m.test(unitText);
  return (btrfsKey.exec(unitText) ?? (hasPath ? resticKey.exec(unitText) : null))?.[0];
}

/** The unit with `ReplicationKey=yes` in place of the secret `key`. */
export function withManagedKey(unitText: string, key: string): string {
  const withoutKey = (_: string, secrets: string): string => {
    const others = secrets.split(" ").filter((name) => name !== key);
    return others.length > 0 ? `Secret=${others.join(" ")}\n` : "";
  };

  return unitText
    .replace(btrfsKey, "replication.key")
    .replace(resticKey, "replication.key")
    .replace(/^Secret=/m, "ReplicationKey=yes\nSecret=")
    .replace(/^Secret=(.*)\n/gm, withoutKey);
}

/** The worst fault of a backup or restore unit that `flotillactl backup upgrade` reports. */
export const upgradableFault = (unitText: string): string | undefined =>
  knownFault(unitText) ??
  (sharedKeyOf(unitText) &&
    "the shared replication key lets root on any one machine log in as root on all machines");
