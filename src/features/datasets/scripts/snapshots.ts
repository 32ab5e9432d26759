import { z } from "zod";
import { FlotillaError } from "../../../util/error.ts";

/** A snapshot in a repository of restic. */
export interface Snapshot {
  readonly id: string;
  /** When its run began. */
  readonly time: string;
  readonly host: string;
  /** The size of all files; null: restic does not say it (before 0.17). */
  readonly bytes: number | null;
}

/** Snapshots in restic's list. Newer versions of restic add fields. */
const listed = z.array(
  z.object({
    short_id: z.string(),
    time: z.string(),
    hostname: z.string().default(""),
    tags: z.array(z.string()).nullish(),
    summary: z.object({ total_bytes_processed: z.number() }).optional(),
  }),
);

/**
 * The stay (time on one machine) in which a snapshot was made, from the tag that backup.service sets. It orders snapshots of
 * different machines, whose clocks may differ.
 */
const stayIn = (tags: readonly string[] | null | undefined): number =>
  Math.max(0, ...(tags ?? []).map((tag) => Number(/^stay-(\d+)$/.exec(tag)?.[1] ?? 0)));

/** Reads restic's list, and sorts it with the oldest first. @throws FlotillaError `backup-list-malformed` */
export function snapshotsIn(json: string): Snapshot[] {
  try {
    const rows = listed.nullable().parse(JSON.parse(json)) ?? [];
    return rows
      .map((row) => ({ ...row, stay: stayIn(row.tags), at: Date.parse(row.time) }))
      .sort((a, b) => a.stay - b.stay || a.at - b.at)
      .map(({ short_id, time, hostname, summary }) => ({
        id: short_id,
        time: new Date(time).toISOString(),
        host: hostname,
        bytes: summary?.total_bytes_processed ?? null,
      }));
  } catch (cause) {
    throw new FlotillaError("backup-list-malformed", "cannot parse restic's snapshot list", {
      cause,
    });
  }
}
