// During an upgrade, members run different releases. Each tells the others which formats of the state it understands,
// so that the leader uses only what all of them do.

import { z } from "zod";
import { version } from "../../util/version.ts";
import { type Formats, floorFormat, formats } from "../format.ts";

export const announcementSchema = z.object({
  /** Of its program. */
  version: z.string(),
  formats: z.object({ min: z.int(), max: z.int() }),
  /** When its certificate ends, in milliseconds since the epoch; null: it has none. */
  certificateEndsMs: z.int().nullable(),
  /** The certificate's fingerprint, and the SSH key for machines. */
  certificate: z.string().max(128).nullable().default(null),
  sshKey: z.string().max(2_048).nullable().default(null),
});

/** What a member tells each of the others about itself when it connects. */
export type Announcement = Readonly<z.infer<typeof announcementSchema>>;

/** Whether two members can work side by side. A format below the floor does not count, because no cluster runs in it. */
export const haveCommonFormat = (one: Formats, other: Formats): boolean =>
  Math.max(floorFormat, one.min, other.min) <= Math.min(one.max, other.max);

/** What this program tells about itself. */
export const announce = (own: Partial<Announcement> = {}): Announcement => ({
  version,
  formats,
  certificateEndsMs: null,
  certificate: null,
  sshKey: null,
  ...own,
});
