import { shellScript } from "../../util/shell-script.ts";
import { furthestDeadlineCs, leaseSlice, runDirectory } from "./paths.ts";

/** What the guards and the session share. Times are centiseconds of CLOCK_BOOTTIME. */
export const commonScript = `D=${runDirectory} FURTHEST=${furthestDeadlineCs} SLICE_NAME=${leaseSlice}
${shellScript("core/lease/common.sh")}`;
