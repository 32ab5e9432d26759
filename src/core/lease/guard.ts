// Two guards run on each machine with exclusive units. They watch the lease's deadline, and stop those units when it
// passes. This file fills the lease's settings into their script, guard.sh. docs/internals/lease.md has the rules.

import { shellScript } from "../../util/shell-script.ts";
import { guardTickMs, type LeaseParameters } from "./bound.ts";
import { escapeFunctions } from "./claims.ts";
import { commonScript } from "./common.ts";
import { leaseTarget, rebootNoteFile } from "./paths.ts";

/** The time for stop commands on a machine that resumes after its fence should have ended. A reboot adds up to 300 ms. */
export const overdueMs = 250;

/** The longest postponement of a reboot (lease.md, rule 25). A machine that needs more is stuck. */
export const postponementMsMax = 30_000;

const centiseconds = (ms: number) => Math.round(ms / 10);

/**
 * The script of both guards. Each decides at every tick from the files and its clock alone, so both may do the same at
 * the same time. It forks nothing while the lease is held, and waits for nothing while it fences. It cannot help if both
 * guards are stopped at once, or if the kernel stands still: RuntimeWatchdogSec= watches PID 1 and the kernel.
 *
 * These fragments define functions for guard.sh, and use its variables. Their comments are part of the installed script.
 *
 *   postponement.sh  decides whether the reboot of a fence may wait, because the lease has been renewed since
 *   inert-slice.sh   freezes the slice of the exclusive units, and decides whether a fence still needs a reboot
 *   explanation.sh   tells each fenced unit's journal why the unit was stopped
 *   reboot-note.sh   keeps the cause of a coming reboot on disk, for the leader to read after the boot
 *
 * The script has these variables. Times are centiseconds of CLOCK_BOOTTIME.
 *
 *   D, T, SLICE_NAME          the state directory, lease target and slice of the guard's delay class
 *   ROOT, SLICE, PEER         the cgroup root, and the cgroups of the slice and of the other guard
 *   GRACE; UNMOUNT, REBOOT    from the deadline to the kill; from the kill to the forced unmount, and to the reboot
 *   TICK, FURTHEST, POSTPONE  the longest sleep, the longest valid lease, and the longest postponement
 *   OVERDUE                   the seconds that stop commands get after a pause
 *   me, peer, class           "a" or "b"; the other one; the suffix of the class, such as "-30s"
 *   now, dl                   the last reading of the clock; the deadline, including any delay or hold
 *   over, end                 when the fence kills (0 without a fence), and when it reboots
 *   postponable_until         when it reboots despite renewals
 *   asked, looked             when systemctl may be called again; when an idle guard next looks for mounts and logins
 *   spared, respite           until when a killed peer may take to start, and how long the next one may
 *   starter, starter_ends     the process that starts the target, and its timeout
 *   release                   the process that unmounts
 *   known                     the highest registration that the guard has read
 *   listed, mounts, there     the files in mounts/; their mount points; those that are still mounted
 *   copies                    a pattern for the copies of those mounts in other namespaces
 *   quiet, script             the descriptor on which `read -t` sleeps; that of the running script
 */
export function guardScript(lease: LeaseParameters): string {
  return `#!/bin/bash
# Lease guard: "guard.sh a" and "guard.sh b". Before the deadline the lease target is up; after it nothing exclusive is left.
GRACE=${centiseconds(lease.graceMs)} UNMOUNT=${centiseconds(lease.unmountAfterMs)} REBOOT=${centiseconds(lease.rebootAfterMs)} TICK=${centiseconds(guardTickMs)}
T=${leaseTarget} OVERDUE=${overdueMs / 1000} POSTPONE=${centiseconds(postponementMsMax)}
${commonScript}
${escapeFunctions()}
${shellScript("core/lease/postponement.sh")}
${shellScript("core/lease/inert-slice.sh")}
${shellScript("core/lease/explanation.sh")}
${shellScript("core/lease/reboot-note.sh", { NOTE_FILE: rebootNoteFile })}
${shellScript("core/lease/guard.sh")}`;
}
