import { shellScript } from "../../util/shell-script.ts";
import { endlessMs } from "./bound.ts";
import { furthestDeadlineCs, leaseSlice, runDirectory } from "./paths.ts";

/** In a `deadline` file, this addition means that the lease does not end. It is the largest that every running guard accepts. */
const NEVER = 9_999_999;

/** What the guards and the session share. Times are centiseconds of CLOCK_BOOTTIME. */
export const commonScript = `D=${runDirectory} FURTHEST=${furthestDeadlineCs} SLICE_NAME=${leaseSlice}
NEVER=${NEVER} ENDLESS=${endlessMs / 10}
${shellScript("core/lease/common.sh")}`;
