import type { BindOperation } from "../../core/machine/link.ts";
import { runScript } from "../../core/machine/script.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../core/reconcile/hooks.ts";
import { shellScript } from "../../util/shell-script.ts";

/**
 * Prints why the machine should reboot, or nothing. Debian and Ubuntu leave a file, Flatcar's update engine says it, and so does
 * needs-restarting on Fedora and RHEL. Elsewhere kernels count that came or went since the boot: a comparison with the newest one
 * would never end where an older one is booted on purpose.
 */
export const needScript = shellScript("features/maintenance/scripts/needs-reboot.sh").trimEnd();

/** needs-restarting reads the package database. */
const NEED_MS_MAX = 60_000;

/** Asks the machine whether it should reboot, and why; undefined: it need not. Rejects with the connection's end. */
export async function askForReboot(connection: Connection): Promise<string | undefined> {
  const { stdout } = await runScript(connection, { shell: "sh", text: needScript, limitMs: NEED_MS_MAX });
  return stdout.trim() || undefined;
}

/** The refusal of a machine that may accept the reboot later. */
export const inhibited = "a program holds a shutdown inhibitor lock (see systemd-inhibit --list)";

/**
 * Compares first, so that a repeated request never ends another boot than the one that was meant. systemctl itself ignores
 * inhibitors for root, and with --check-inhibitors=yes it also refuses while any user is logged in.
 */
const rebootScript = shellScript("features/maintenance/scripts/reboot.sh", {
  INHIBITED: inhibited,
}).trimEnd();

/**
 * Begins an orderly reboot, unless the machine is in another boot already. Resolves with why it refuses; undefined: it does not.
 * Rejects with the connection's end.
 */
export async function reboot(connection: Connection, bootId: string): Promise<string | undefined> {
  const { exitCode, stderr } = await runScript(connection, {
    shell: "sh",
    text: rebootScript,
    name: "reboot",
    args: [bootId],
  });
  return exitCode === 0 ? undefined : stderr.trim() || `systemctl reboot exited with status ${exitCode}`;
}

const operations = (bind: BindOperation) => ({ askForReboot: bind(askForReboot), reboot: bind(reboot) });

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = { operations };
