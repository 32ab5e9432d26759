import { restoreDirectory } from "../lease/paths.ts";

/** What can be done with a unit's backups, on its machine. */
export type BackupDeed =
  | { readonly do: "init" | "list" | "run" }
  /** With `attempt`, at low cost, and not again if the same attempt has ended well. */
  | { readonly do: "verify"; readonly snapshot: string; readonly attempt?: string }
  /** Asks the restore unit for a snapshot; reads the result; takes the request back. */
  | { readonly do: "ask"; readonly restore: string; readonly snapshot: string }
  | { readonly do: "asked" | "withdraw"; readonly restore: string };

/**
 * Runs $script in the environment of the unit $unit, whose files systemd reads: a password is never in an argument. It runs
 * in a unit of its own, which ends at its time limit even if the connection is lost. What systemctl shows of Environment=
 * is quoted for a shell, and systemd would expand \${...} in arguments, so both are passed as variables.
 * Who unmounts the repository need not wait for it.
 */
const inEnvironment = (properties = "") => `set -e
unit=$1 limit=$2 script=$3; shift 3
set -- /bin/sh -ec 'eval "export $SETTINGS"; eval "$SCRIPT"' backup "$@"
[ "$(systemctl show -P LoadState -- "$unit")" = loaded ] || { echo "unit-not-loaded: $unit is not on this machine" >&2; exit 1; }
while read -r file; do
  [ -z "$file" ] || set -- -p "EnvironmentFile=\${file% (ignore_errors=*}" "$@"
done <<END
$(systemctl show -P EnvironmentFiles -- "$unit")
END
settings=$(systemctl show -P Environment -- "$unit")
store=$(eval "export $settings"; timeout -s KILL 5 findmnt -nro TARGET -T "\${RESTIC_REPOSITORY:-/}" || echo /)
mount=$(systemd-escape --path --suffix=mount "$store")
began=$(date +%s) status=0
systemd-run --quiet --wait --pipe --collect --service-type=exec -p "RuntimeMaxSec=$limit" -p TimeoutStopSec=5 \\
  -p "PartOf=$mount" -p "After=$mount" ${properties} \\
  --setenv="SCRIPT=$script" --setenv="SETTINGS=$settings" "$@" || status=$?
[ $status = 0 ] || [ $(($(date +%s) - began)) -lt "$limit" ] || echo "backup-timeout: more than $limit s" >&2
exit $status`;

/**
 * Shell functions that read the store of a unit's snapshots: with a script of its own, or with restic and the unit's options.
 * A stale lock of restic does not prevent reading, and our own would block the unit that saves: that looks at the lock file.
 */
const store = `if [ -n "\${BACKUP_SCRIPT:-}" ]; then
  init() { echo "backup-no-init: the first run makes what it needs" >&2; exit 1; }
  list() { bash "$BACKUP_SCRIPT" list; }
  check() { need=$(bash "$BACKUP_SCRIPT" size "$1"); }
  fetch() { bash "$BACKUP_SCRIPT" fetch "$@"; }
else
  command -v restic >/dev/null || { echo "restic-missing: there is no restic on this machine" >&2; exit 127; }
  eval "\${BACKUP_RESTIC:-}"
  init() { restic init; }
  list() { restic snapshots --no-lock --json --tag="$BACKUP_TAG"; }
  count() { set -- "$(echo "$size" | grep -o "$1.:[0-9]*")"; echo $((0 + \${1#*:})); }
  check() {
    restic check --no-lock --quiet
    size=$(restic stats "$1" --no-lock --json)
    need=$(($(count total_size) + 4096 * $(count total_file_count)))
  }
  fetch() { restic restore "$1" --no-lock --target="$2"; }
fi`;

/**
 * One verification at a time on a machine. Its output goes to a file first, so that it ends well even if the leader that asked
 * for it is gone: the next one then finds the result. A twentieth of the disk stays free.
 */
const scripts: Readonly<Record<"init" | "list" | "verify", string>> = {
  init: `${store}; init`,
  list: `${store}; list`,
  verify: `${store}; attempt=$1 id=$2 good=$BACKUP_LOCK.good
end() { :; [ -z "$stopped" ] || echo "backup-interrupted: it was stopped" >"$SCRATCH/output"; tail -c 100000 "$SCRATCH/output" >&3; }
mkdir -m 700 "$SCRATCH"; exec 3>&1 >"$SCRATCH/output" 2>&1; stopped=; trap stopped=1 TERM; trap end EXIT
exec 8>>/run/flotilla-verify; flock 8
[ -z "$attempt" ] || [ "$(sed 1q "$good" 2>/dev/null)" != "$attempt" ] || { sed 1d "$good"; exit 0; }
exec 9>>"$BACKUP_LOCK"; flock -s 9
check "$id" # sets $need, the bytes of a copy
free=$(($(df -B1 --output=avail "$SCRATCH" | tail -n 1) - $(df -B1 --output=size "$SCRATCH" | tail -n 1) / 20))
[ "$need" -lt "$free" ] || { echo "backup-no-room: $((need >> 20)) MiB, and $((free >> 20)) MiB may be used"; exit 1; }
fetch "$id" "$SCRATCH/copy"
cd "$SCRATCH/copy$BACKUP_DIRECTORY"
echo "restored $(find . -type f | wc -l) files, $(du -sk . | cut -f1) KiB"
[ -z "\${BACKUP_VERIFY:-}" ] || /bin/sh -ec "$BACKUP_VERIFY" || { echo "backup-refuted: status $?"; exit 1; }
echo "snapshot $id is good"
[ -z "$attempt" ] || printf '%s\n' "$attempt" "snapshot $id is good" >"$good"`,
};

/** systemd removes a private /var/tmp however its unit ends; after a power cut, at the next boot. */
const inScratch = "-p PrivateTmp=yes --setenv=SCRATCH=/var/tmp/verify";

/**
 * For what no person waits for: it gets what others leave, at most half a core, and is the first to go when memory is short.
 */
const atLowCost =
  "-p Nice=19 -p CPUWeight=1 -p CPUQuota=50% -p IOWeight=1 -p IOSchedulingClass=idle -p OOMScoreAdjust=1000";

/**
 * A run that is under way may lack the latest writes, so another one follows it. A unit that was just changed has to wait for
 * its gate. If a run fails, its output is printed to stdout, because only the end of stderr is kept.
 */
const run = `begin() {
  timeout "$2" systemctl start -- "$1" && return
  [ $? != 124 ] || { echo "backup-timeout: it goes on; so far it said:"; journalctl --sync
    journalctl --quiet --no-pager _SYSTEMD_INVOCATION_ID="$(systemctl show -P InvocationID -- "$1")" --output=cat --lines=20; exit 1; }
  return 1
}
[ "$(systemctl show -P ActiveState -- "$1")" != activating ] || begin "$@"
since=$(date +%s)
for try in 1 2 3 4 5 6 7 8 9 10; do
  if begin "$@"; then
    [ "$(systemctl show -P Result -- "$1")" = exec-condition ] || exit 0
    echo "backup-skipped: what it saves does not run"; exit 1
  fi
  [ "$(systemctl show -P AssertResult -- "$1")" = no ] || break
  sleep 0.5
done
journalctl --sync
journalctl --quiet --no-pager --unit="$1" --since="@$since" --output=cat --lines=50
exit 1`;

const ask = `set -e; umask 077; mkdir -p ${restoreDirectory}
rm -f "${restoreDirectory}/$1.done"; printf '%s\\n' "$2" >"${restoreDirectory}/$1.new"
mv -T "${restoreDirectory}/$1.new" "${restoreDirectory}/$1"`;
const asked = `cat "${restoreDirectory}/$1.done" 2>/dev/null || echo none`;
const withdraw = `rm -f "${restoreDirectory}/$1"`;

/** The command for `unit`, which saves another one. What it starts ends after `limitS`. */
export function backupCommand(unit: string, deed: BackupDeed, limitS: number): readonly string[] {
  const shell = (script: string, ...args: string[]) => ["sh", "-c", script, "backup", ...args];
  switch (deed.do) {
    case "init":
    case "list":
      return shell(inEnvironment(), unit, String(limitS), scripts[deed.do]);
    case "verify": {
      const { snapshot, attempt } = deed;
      const script = inEnvironment(attempt === undefined ? inScratch : `${inScratch} ${atLowCost}`);
      return shell(script, unit, String(limitS), scripts.verify, attempt ?? "", snapshot);
    }
    case "run":
      return shell(run, unit, String(limitS));
    case "ask":
      return shell(ask, deed.restore, deed.snapshot);
    case "asked":
      return shell(asked, deed.restore);
    case "withdraw":
      return shell(withdraw, deed.restore);
  }
}
