#!/bin/sh
# The steps that the cluster adds to every restore unit. data-marks.ts puts marker.sh, the common part and one step into each
# Exec line of a drop-in, so this file must not contain single quotes outside comments.
#
# DIRECTORY.flotilla-stay lists the placements in which the service used the directory. The cluster precedes each number with a
# line "ran N" or "restored N". A bare number is an operator's confirmation that the directory is current, even if it is empty.
#
# Set by the caller: newest (the placement of the newest data), run (prefix of files in /run), code and message (of a failure).
# shellcheck disable=SC2154
# See mount_early in mount.sh.
if read -r id 2>/dev/null <"$run.mounted" && [ "$id" = "${INVOCATION_ID:-}" ]; then exit 0; fi
d=${BACKUP_DIRECTORY:-}
read_placement "${d:-/}"
is_guarded() { [ -n "$d" ] && ! mountpoint -q "$d"; }
is_old() { is_guarded && [ "$placement" -lt "$newest" ]; }
has_data() ( set -f; IFS=:; for path in ${BACKUP_MOUNTS:-/}; do [ -z "$(ls -A "$d$path" 2>/dev/null)" ] || exit 0; done; exit 1 )
mkdir -p "${run%/*}"

# step: ExecStartPre
rm -f "$run.problem" "$run.began"
if is_old && has_data; then
  # The cleanup in directories.sh may be renaming the same directory. Some network file systems cannot lock a directory.
  exec 9<"$(dirname "$d")"
  flock 9 || echo "continuing without a lock"
  if has_data; then
    echo "$d is out of date"
    set_aside "$d"
  fi
fi
has_data || : >"$run.began"

# step: ExecStartPost
is_guarded || exit 0
if ! has_data; then
  if is_old || tail -n 2 "$marker" | grep -q "^r"; then
    echo "backup-no-snapshot: the service must not start with an empty $d" >&2
    exit 1
  fi
elif is_old; then
  printf "restored %s\n%s\n" "$newest" "$newest" | dd of="$marker" oflag=append,nofollow conv=notrunc status=none
  sync -d "$marker" "$(dirname "$marker")"
  rm -rf --one-file-system "$d.failed-restore"
fi
rm -f "$run.began"

# step: ExecStopPost
[ "$SERVICE_RESULT" != success ] || exit 0
if [ ! -s "$run.problem" ]; then
  # Readers of the API see the reason. Only known error lines are quoted, because hooks may print data and URLs may hold passwords.
  timeout 1 journalctl --sync || true
  reason=$(journalctl -q -o cat -n 100 "_SYSTEMD_INVOCATION_ID=${INVOCATION_ID:-none}" |
    grep -E "^(Fatal|ssh|(backup|restore|restic|postgresql)-[a-z-]+):|wrong password|No space left" | uniq | tail -n 2 |
    sed "s|://[^ ]*@|://|g" | paste -sd " " | cut -c -600)
  if is_guarded && ! is_old; then code=restore-failed message="no snapshot could be restored"; fi
  printf "%s\n" "$code" "$message: ${reason:-see the journal of the restore unit ($SERVICE_RESULT)}" >"$run.problem"
fi
is_guarded || exit 0
# Only the output of the latest failed attempt is kept. A directory that is older than the attempt was put there by a person.
if [ -e "$run.began" ] && is_old && has_data; then
  # A btrfs snapshot inherits the birth time of its source.
  created=$(btrfs subvolume show "$d" 2>/dev/null | sed -n "s/.*Creation time://p")
  if [ "$(date -d "${created:-@$(stat -c %W "$d")}" +%s)" -ge "$(stat -c %Y "$run.began")" ]; then
    rm -rf --one-file-system "$d.failed-restore"
    mv -T "$d" "$d.failed-restore"
  fi
fi
rm -rf --one-file-system "$d.restoring"
