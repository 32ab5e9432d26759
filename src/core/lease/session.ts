// On each connection to a machine, the leader starts one long-running script, the session. It renews the lease and
// opens the gates of exclusive units on the leader's orders. This file assembles it from session.sh.

import { shellScript } from "../../util/shell-script.ts";
import { maintenanceMaxMs, pauseMaxMs } from "./bound.ts";
import { commonScript } from "./common.ts";
import { givenUpDirectory, restoreDirectory, unitDirectory } from "./paths.ts";

/** The nice level of a connection that renews a lease. Only the guards have a higher priority. */
const sessionNice = -18;

/** Killing the session would free next to nothing, and interrupt the renewals. */
const sessionOomScore = -900;

/**
 * The script of one SSH connection: `bash -c SCRIPT flotilla-session`. It prints `prepared`, and waits for the line
 * `CLUSTER EPOCH SEQ [CLUSTER_GIVEN_UP]`.
 *
 * Then it registers the connection and cuts off all earlier ones, lists what Flotilla has on the machine, and answers each line
 * with one line: `renew BOOT_ID DEADLINE [DELAY HOLD]`, `clock`, `class SECONDS`, `gate UNIT GENERATION [MOUNTPOINT]`, `ungate UNIT`,
 * `starting UNIT GENERATION`, `started UNIT GENERATION`, `forget UNIT`, `outside UNIT WORD...` (see outsideNote), `setup UNIT`, `gone UNIT [killed]`.
 * `in SECONDS` before `gate`, `outside` or `setup` names the unit's delay class.
 */
export const sessionScript = `G=${givenUpDirectory} UNITS=${unitDirectory} RESTORE=${restoreDirectory} NICE=${sessionNice} OOM_SCORE=${sessionOomScore}
PAUSE=${pauseMaxMs / 10} LONGEST_HOLD=${maintenanceMaxMs / 10}
${shellScript("core/lease/session-start.sh")}${commonScript}
{ # bash parses the whole block before it waits
${shellScript("core/lease/session.sh")}}`;
