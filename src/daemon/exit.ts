// Chooses flotillad's exit status after an error, which tells systemd whether a restart could help.

import { isFormatUnknown } from "../core/format.ts";
import { hasCode } from "../util/error.ts";

/** EX_CONFIG of sysexits.h. flotillad.service does not restart after it, because that would not help. */
const EXIT_NO_RESTART = 78;

export const exitStatusOf = (error: unknown): number =>
  isFormatUnknown(error) || hasCode(error, "member-removed", "log-stale") ? EXIT_NO_RESTART : 1;
