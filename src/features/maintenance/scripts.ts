// The two operations on a machine that a rolling reboot needs: asking whether it needs a reboot, and rebooting it.

import type { BindOperation } from "../../core/machine/link.ts";
import { runScript } from "../../core/machine/script.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../core/reconcile/hooks.ts";
import { shellScript } from "../../util/shell-script.ts";

/**
 * Prints why the machine needs a reboot, or nothing. It uses the flag file of Debian and Ubuntu, Flatcar's update engine, or
 * needs-restarting on Fedora and RHEL. Elsewhere it looks for kernels that were installed or removed since the boot.
 * Comparing with the newest kernel would always ask for a reboot where an older one is booted on purpose.
 */
const needScript = shellScript("features/maintenance/scripts/needs-reboot.sh").trimEnd();

/** needs-restarting reads the package database. */
const NEED_MS_MAX = 60_000;

/** Returns why the machine needs a reboot, or undefined if it does not. Rejects if the connection ends. */
async function askForReboot(connection: Connection): Promise<string | undefined> {
  const { stdout } = await runScript(connection, { shell: "sh", text: needScript, limitMs: NEED_MS_MAX });
  return stdout.trim() || undefined;
}

/** The refusal of a machine that may accept the reboot later. */
export const inhibited = "a program holds a shutdown inhibitor lock (see systemd-inhibit --list)";

/**
 * The script compares the boot ID first, so that a retry never reboots the machine twice. It also checks inhibitors itself:
 * systemctl ignores them for root, and with --check-inhibitors=yes it also refuses while any user is logged in.
 */
const rebootScript = shellScript("features/maintenance/scripts/reboot.sh", {
  INHIBITED: inhibited,
}).trimEnd();

/**
 * Begins a clean reboot, unless the boot ID has changed. Returns the reason if the machine refuses. Rejects if the
 * connection ends.
 */
async function reboot(
  connection: Connection,
  bootId: string,
  { isDryRun = false }: { readonly isDryRun?: boolean } = {},
): Promise<string | undefined> {
  const { exitCode, stderr } = await runScript(connection, {
    shell: "sh",
    text: rebootScript,
    name: "reboot",
    args: [bootId, isDryRun ? "dry-run" : "reboot"],
  });

  return exitCode === 0 ? undefined : stderr.trim() || `systemctl reboot exited with status ${exitCode}`;
}

const operations = (bind: BindOperation) => ({ askForReboot: bind(askForReboot), reboot: bind(reboot) });

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = { operations };
