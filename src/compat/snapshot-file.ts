import { type Backup, encodeBackup, withChecksum } from "../core/cluster/snapshot-file.ts";
import { releasedFormat } from "../core/format.ts";

/** Clients of version 0.1.0 refuse to save a state of a later format. */
const OLD_CLIENT_FORMAT_MAX = 6;

/**
 * Like `encodeBackup`, in a form that clients of version 0.1.0 also save: it declares a format that they accept. That version must
 * not restore the state, because it would drop the newer fields. It fails on `events: false` before it founds a cluster.
 */
export function encodeForAnyClient(backup: Backup): string {
  const text = encodeBackup(backup);
  if (backup.state.format <= OLD_CLIENT_FORMAT_MAX) return text;

  const [head = "", state = ""] = text.split("\n");
  const saved = JSON.parse(state);
  const actual = { format: saved.format, events: saved.events };
  return withChecksum(head, JSON.stringify({ ...saved, format: releasedFormat, events: false, actual }));
}
