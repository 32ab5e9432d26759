# shellcheck shell=sh
# restic reads one file after another. These functions give it a state that the dataset really had, in the cheapest way:
#
#   1. A btrfs subvolume is read from a snapshot.
#   2. Any other directory is read directly. The result counts only if nothing has changed meanwhile.
#   3. From the first change on, the directory is read from a mirror, whose last changes are copied while the service is paused.
#   4. Without room for a mirror, the service is paused while restic reads the last changes.

# in_view SOURCE COMMAND... runs the command with SOURCE in the place of the dataset. The service cannot redirect it with a link.
in_view() {
  if [ "$(id -u)" != 0 ]; then shift; "$@"; return; fi
  # shellcheck disable=SC2016,SC2154 # see use_restic
  RESTIC_REPOSITORY=$configured_repository unshare --mount --propagation slave sh -efc 'IFS=:
    for path in ${BACKUP_MOUNTS:-}; do mount --rbind -o ro,nosymfollow "$0$path" "$path"; done
    mount --rbind -o ro,nosymfollow "$0" "$BACKUP_DIRECTORY"
    unset IFS; eval "${BACKUP_RESTIC:-}"; "$@"' "$@"
}

# Sets $place to a directory for the snapshot or mirror that only root can replace: beside the dataset if that is safe.
choose_place() {
  place=$BACKUP_DIRECTORY.flotilla-snapshot parent=$(readlink -f "${BACKUP_DIRECTORY%/*}/") work=$RESTIC_CACHE_DIR/listings
  set -- "$place"
  while [ -n "$parent" ]; do set -- "$@" "$parent"; parent=${parent%/*}; done
  ! is_exposed "$@" || place=$work/snapshot
}

# A snapshot has only empty directories in the place of mounts and other subvolumes.
is_atomic() {
  [ "$place" != "$work/snapshot" ] && [ "$(stat -c %i "$BACKUP_DIRECTORY")" = 256 ] && command -v btrfs >/dev/null &&
    nested=$(btrfs subvolume list -o "$BACKUP_DIRECTORY" 2>&1) && [ -z "$nested" ] &&
    ! has_mount_below "$BACKUP_DIRECTORY"
}

drop_snapshot() {
  [ ! -e "$place/atomic" ] || btrfs -q subvolume delete "$place/atomic"
  rm -rf "$place"
}

# save_atomic PAUSE ARGUMENT... Without a pause, btrfs may miss an unsynced write and include a later one, as a power cut may.
save_atomic() {
  drop_snapshot
  mkdir -m 700 "$place"
  [ -z "$1" ] || { sync -f "$place"; pause; }
  btrfs -q subvolume snapshot -r "$BACKUP_DIRECTORY" "$place/atomic"
  resume
  shift
  store "$place/atomic" "$@"
  drop_snapshot
}
