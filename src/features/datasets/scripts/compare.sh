# shellcheck shell=sh
# Compares the data that a failover left on a machine with the snapshot that was restored instead. Both are only read.
# Contents are compared, because a write that survived a power cut may have lost its timestamp.

# restored_snapshot DIRECTORY RESTORE_LOG prints the ID of the snapshot from which the directory was restored, if that is known.
restored_snapshot() {
  parent=$(subvolume_field "$1" 'Parent UUID')
  for snapshot in "$1".copies/[0-9]*; do
    [ -n "$parent" ] || break
    [ "$(subvolume_field "$snapshot/data" UUID)" = "$parent" ] || continue
    echo "${snapshot##*/}" | cut -d_ -f5
    return
  done
  [ "${parent:--}" = - ] && [ -e "$2" ] || return 0
  sed -nE 's/^restoring <?[Ss]napshot ([0-9a-f]{8}) of .*/\1/p' "$2" | tail -n 1
}

subvolume_field() { btrfs subvolume show "$1" 2>/dev/null | sed -n "s/^\s*$2:\s*//p"; }

# One at a time on a machine: the comparison of a former leader may still be running.
begin_comparison() {
  exec 8>>"${COMPARE_LOCK:-/run/flotilla-compare}"
  flock 8
  work=$(mktemp -d /var/tmp/flotilla-compare.XXXXXX)
  trap 'rm -rf "$work"' EXIT
  trap 'exit 1' HUP PIPE TERM
  export LC_ALL=C TMPDIR="$work"
}

find_data() { find . -mindepth 1 -name '.flotilla-shared-*' -prune -o "$@"; }

# Prints records "PROPERTY  PATH[//TARGET]" for the working directory. A directory has only its name, because restic takes the
# parents of a mounted directory from outside the dataset.
list_files() {
  find_data -type d -printf 'd  %p\0' -o -type l -printf 'l  %p//%l\0' -o -type f -printf '%m:%U:%G  %p\0'
  find_data -type f -exec sha256sum -z {} +
}

print_manifest() {
  cd "$1" || exit
  list_files >"$work/manifest"
  [ -d "$1" ] || fail backup-no-snapshot "the snapshot expired while it was read"
  gzip "$work/manifest"
  base64 "$work/manifest.gz"
}

# btrfs_manifest DIRECTORY ID
btrfs_manifest() {
  begin_comparison
  set -- "$1".copies/[0-9]*Z_"$2"_*/data
  [ -d "$1" ] || fail backup-no-snapshot "the snapshot is not on this machine"
  print_manifest "$1"
}

# restic_manifest ID runs in the environment of a backup unit.
restic_manifest() {
  begin_comparison
  method open
  exec 9>>"$BACKUP_LOCK"
  flock -s 9
  size=$(method size "$1")
  # Nobody has asked for this copy, and after a failover the service and its new replicas need the disk more.
  expect_room backup-no-room "$work" $((2 * size))
  method fetch "$1" "$work/copy" >&2
  exec 9>&-
  if [ -n "${BACKUP_MOUNTS:-}" ]; then print_manifest "$work/copy"; else print_manifest "$work/copy$BACKUP_DIRECTORY"; fi
}

# A service that returns to this machine renames the directory, and restores another in its place.
expect_placement() {
  read_placement "$1"
  # shellcheck disable=SC3013 # dash and bash have -ef
  if [ "${placement:?}" != "$2" ] || [ ! . -ef "$1" ]; then fail backup-interrupted "$1 was renamed"; fi
}

# has_all_writes BOOT_ID succeeds if that boot still lasts, or has ended in an orderly shutdown. The journal is stopped only after
# the file systems were synced. Without a persistent journal, nothing is known about an earlier boot.
has_all_writes() {
  boot=$(echo "$1" | tr -d -)
  [ -n "$boot" ] || return
  [ "$boot" != "$(tr -d - </proc/sys/kernel/random/boot_id)" ] || return 0
  journal_stopped=MESSAGE_ID=d93fb3c9c24d451a97cea615ce59c00b
  journalctl -q -n 1 -o export "_BOOT_ID=$boot" _PID=1 UNIT=shutdown.target | grep -qx JOB_RESULT=done &&
    journalctl -q -n 1 -o export "_BOOT_ID=$boot" _TRANSPORT=driver | grep -qx "$journal_stopped"
}

# compare PATH PLACEMENT BOOT_ID reads a manifest from descriptor 5. It prints how many paths differ, the time of the last change,
# and whether the directory has all writes of that boot.
compare() {
  begin_comparison
  base64 -d <&5 >"$work/records.gz"
  gzip -d "$work/records.gz"
  cd "$1" || exit
  expect_placement "$@"
  list_files >>"$work/records"
  # Setting the directory aside has changed its own ctime.
  stat -c %Y . >"$work/times"
  find_data -printf '%Cs\n' >>"$work/times"
  expect_placement "$@"
  # sh has no pipefail, and a step that fails must not look like an empty difference.
  cd "$work" || exit
  sort -z -S 32M -o records records
  uniq -zu records differences
  sed -zi 's|^[^ ]*  ||; s|//.*||' differences
  sort -zu -S 32M -o differences differences
  tr -dc '\0' <differences >count
  if has_all_writes "$3"; then extent=complete; else extent=partial; fi
  echo "compared $(wc -c <count) $(sort -n -S 32M times | tail -n 1) $extent"
}
