import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

// Clusters keep running the units of templates that are no longer shipped. removed-templates/ has such units, unedited:
//
//   btrfs/   btrfs-backup.service and btrfs-restore.service, with their script
//   restic/  backup.service and restore.service, with follow=copy.key
//   drbd/    drbd.service, drbd.mount and drbd-primary.service
//
// The first two serve app-redis.service with its data in /srv/local/app-redis-data, and need the secret copy.key. The DRBD
// resource db is on /dev/ubdb of m1 (192.0.2.11) and m2 (192.0.2.12), is mounted on /mnt/db, and needs the secret db.secret.

type Kind = "btrfs" | "restic" | "drbd";
type Edits = Readonly<Record<string, string>>;

/** The files by name. Each key of `edits` is replaced in turn, in the names and texts of the units. */
export function storedFiles(kind: Kind, edits: Edits = {}): Record<string, string> {
  const folder = fileURLToPath(new URL(`removed-templates/${kind}`, import.meta.url));
  const edit = (text: string): string =>
    Object.entries(edits).reduce((result, [from, to]) => result.replaceAll(from, () => to), text);

  return Object.fromEntries(
    readdirSync(folder).map((name) => {
      const text = readFileSync(`${folder}/${name}`, "utf8");
      return name.endsWith(".sh") ? [name, text] : [edit(name), edit(text)];
    }),
  );
}

export function writeStoredFiles(directory: string, kind: Kind, edits?: Edits): void {
  mkdirSync(directory, { recursive: true });
  for (const [name, text] of Object.entries(storedFiles(kind, edits)))
    writeFileSync(`${directory}/${name}`, text);
}

/** The edits that put the DRBD resource on these two machines. */
export const onDrbdMachines = ([first, second]: readonly { name: string; address: string }[]): Edits => ({
  "ConditionHost=|m1\nConditionHost=|m2\n": `ConditionHost=|${first.name}\nConditionHost=|${second.name}\n`,
  "on m1 { address 192.0.2.11:": `on ${first.name} { address ${first.address}:`,
  "on m2 { address 192.0.2.12:": `on ${second.name} { address ${second.address}:`,
});
