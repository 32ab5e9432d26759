import { runAsRoot } from "../ssh/exec.ts";
import type { Connection } from "../ssh/ssh.ts";

/**
 * Prints why the machine should reboot, or nothing. Debian and Ubuntu leave a file, Flatcar's update engine says it, and so does
 * needs-restarting on Fedora and RHEL. Elsewhere kernels count that came or went since the boot: a comparison with the newest one
 * would never end where an older one is booted on purpose.
 */
export const needScript = `export LC_ALL=C
if [ -e /run/reboot-required ]; then
  packages=$(sort -u /run/reboot-required.pkgs 2>/dev/null | head -n 5 | tr '\\n' ' ')
  echo "the distribution asks for it\${packages:+ ($(echo $packages))}"
  exit
fi
if update_engine_client -status 2>/dev/null | grep -q UPDATED_NEED_REBOOT; then
  echo "Flatcar has an update ready"
  exit
fi
# Its exit status is the same for an error.
if { needs-restarting -r || dnf needs-restarting -r; } 2>/dev/null | grep -q 'Reboot is required'; then
  echo "needs-restarting asks for it"
  exit
fi
booted=@$(sed -n 's/^btime //p' /proc/stat)
new=$(find /boot /lib/modules -maxdepth 2 -name 'vmlinuz*' -type f -newerct "$booted" 2>/dev/null | head -n 1)
if [ "$new" ]; then
  echo "a kernel was installed since it started ($new)"
elif [ "$(find /lib/modules -maxdepth 0 -newerct "$booted" 2>/dev/null)" ] && [ ! -d "/lib/modules/$(uname -r)" ]; then
  echo "the modules of its running kernel are gone"
fi`;

/** needs-restarting reads the package database. */
const NEED_MS_MAX = 60_000;

/** Asks the machine whether it should reboot, and why; undefined: it need not. Rejects with the connection's end. */
export async function askForReboot(connection: Connection): Promise<string | undefined> {
  const { stdout } = await runAsRoot(connection, ["sh", "-c", needScript], { limitMs: NEED_MS_MAX });
  return stdout.trim() || undefined;
}

/** The refusal of a machine that may accept the reboot later. */
export const inhibited = "a program holds a shutdown inhibitor lock (see systemd-inhibit --list)";

/**
 * Compares first, so that a repeated request never ends another boot than the one that was meant. systemctl itself ignores
 * inhibitors for root, and with --check-inhibitors=yes it also refuses while any user is logged in.
 */
const rebootScript = `read -r boot </proc/sys/kernel/random/boot_id
[ "$boot" = "$1" ] || exit 0
case $(busctl get-property org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager BlockInhibited 2>/dev/null) in
  *shutdown*) echo "${inhibited}" >&2; exit 1 ;;
esac
exec systemctl --no-block reboot`;

/**
 * Begins an orderly reboot, unless the machine is in another boot already. Resolves with why it refuses; undefined: it does not.
 * Rejects with the connection's end.
 */
export async function reboot(connection: Connection, bootId: string): Promise<string | undefined> {
  const { exitCode, stderr } = await runAsRoot(connection, ["sh", "-c", rebootScript, "reboot", bootId]);
  return exitCode === 0 ? undefined : stderr.trim() || `systemctl reboot ended with status ${exitCode}`;
}
