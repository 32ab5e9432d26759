# shellcheck shell=sh disable=SC3013,SC3065 # dash and bash have -ef and -k
# A dataset is one directory, $BACKUP_DIRECTORY. In the plain layout that is the service's own directory. In the mounted layout it
# contains each of the service's directories under its full path, and $BACKUP_MOUNTS lists these paths, separated by colons.

data_paths() {
  if [ -z "${BACKUP_MOUNTS:-}" ]; then printf '%s\n' "$BACKUP_DIRECTORY"; return; fi
  set -- "$BACKUP_MOUNTS:"
  while [ -n "$1" ]; do printf '%s\n' "${1%%:*}"; set -- "${1#*:}"; done
}

first_path() {
  if [ -z "${BACKUP_MOUNTS:-}" ]; then data_paths; else printf '%s\n' "${BACKUP_MOUNTS%%:*}"; fi
}

# each_path COMMAND... calls the command with each of the service's directories as its last argument.
each_path() {
  while IFS= read -r each <&5; do "$@" "$each" 5<&-; done 5<<END
$(data_paths)
END
}

# holds_data DATASET. The empty directories that only serve as the sources of mounts do not count.
holds_data() (
  while IFS= read -r each; do ! has_data "$1${BACKUP_MOUNTS:+$each}" || exit 0; done <<END
$(data_paths)
END
  exit 1
)

# Whether a user other than root can replace an entry of one of these directories.
is_exposed() { [ -n "$(find "$@" -maxdepth 0 \( ! -user 0 -o -perm /022 ! -perm -1000 \) 2>/dev/null)" ]; }

# expect_no_link PATH. Root must not follow a link that a service has put in the place of its directory, or of a parent.
expect_no_link() (
  while [ -n "$1" ]; do
    if [ -L "$1" ] && [ "$(stat -c %u "$1")" != 0 ] && { [ -k "${1%/*}/" ] || is_exposed "${1%/*}/"; }; then
      fail backup-link "$1 is a symbolic link that does not belong to root"
    fi
    set -- "${1%/*}"
  done
)

# make_dataset DIRECTORY. A subvolume allows atomic snapshots.
make_dataset() {
  if [ "$(stat -f -c %T "${1%/*}/")" = btrfs ] && command -v btrfs >/dev/null; then btrfs -q subvolume create "$1"; else mkdir "$1"; fi
  chmod 700 "$1"
}

is_in_volume() { [ "${1#/var/lib/flotilla-sync/}" != "$1" ]; }

# The leader mounts a synchronous volume. After an expired lease, it may have to do so again.
await_volume() {
  is_in_volume "$1" || return 0
  for _ in $(seq 300); do
    ! mountpoint -q "${1%/*}" || return 0
    sleep 0.2
  done
  fail restore-no-volume "the volume is not mounted at ${1%/*}: see flotillactl data list"
}

# A hook may add any amount of data, so the volume gets its usual margin, and grows by itself again.
expect_more_data() (
  volume=${BACKUP_DIRECTORY%/*}
  grow_volume_for $(($(stat -f -c '(%b - %a) * %S / 2' "$volume"))) 2>/dev/null || echo "warning: the volume has little room for the restore hook" >&2
  rm -f "/run/flotilla-sync/${volume##*/}.wanted"
)

# grow_volume_for BYTES asks the leader to grow the synchronous volume of the dataset, and fails if that does not happen.
# Until the calling program ends, the volume does not grow further for these bytes.
grow_volume_for() (
  volume=${BACKUP_DIRECTORY%/*} needed=$(($1 + $1 / 8))
  for _ in $(seq 60); do
    echo "$(($(stat -f -c '(%b - %a) * %S' "$volume") + needed)) $$" >"/run/flotilla-sync/${volume##*/}.wanted"
    [ $(($(stat -f -c '%a * %S' "$volume"))) -lt $needed ] || exit 0
    systemctl start --no-block flotilla-sync-event.service
    sleep 1
  done
  fail restore-no-room "the volume cannot grow for $(($1 / 1048576)) MiB more: make room in /var/lib on both of its machines"
)

# complete_path RESTORED PATH. A directory that was declared after the snapshot keeps its contents.
complete_path() {
  [ -n "${BACKUP_MOUNTS:-}" ] && [ ! -e "$1$2" ] && [ -d "$BACKUP_DIRECTORY$2" ] || return 0
  echo "the snapshot does not contain $2, which stays as it is"
  mkdir -p "$1${2%/*}"
  cp -aT --reflink=auto "$BACKUP_DIRECTORY$2" "$1$2"
}

# In the C locale, findmnt escapes characters outside ASCII.
find_mounts() { LC_ALL=C.UTF-8 findmnt --noheadings --list "$@"; }

has_mount_below() { find_mounts -o TARGET | below=$1/ awk 'index($0, ENVIRON["below"]) == 1 { found = 1 } END { exit !found }'; }

# unmount_path DATASET PATH. The source may have been renamed or deleted since, so the mount is recognized by the name of its source.
unmount_path() {
  case $(find_mounts -o FSROOT -M "$2" | tail -n 1) in */"${1##*/}"*"$2"*) umount --lazy "$2" ;; esac
}

unmount_paths() { [ -z "${BACKUP_MOUNTS:-}" ] || each_path unmount_path "$BACKUP_DIRECTORY"; }

expect_path_mounted() {
  [ ! -d "$1.dataset" ] || [ "$1.dataset" = "$BACKUP_DIRECTORY" ] || fail backup-unmounted "$1.dataset has not been imported: start the service"
  [ ! "$1" -ef "$BACKUP_DIRECTORY$1" ] || return 0
  # After a reboot, the directories of a stopped service are empty.
  if [ "${BACKUP_STOPPED:-}" != yes ] || has_data "$1"; then
    fail backup-unmounted "$1 is not mounted from $BACKUP_DIRECTORY: restart the service"
  fi
}

# The dataset lacks the files of a directory that was unmounted, or whose import has failed.
expect_paths_mounted() { [ -z "${BACKUP_MOUNTS:-}" ] || each_path expect_path_mounted; }

# use_standby HOST HOST_KEY. The snapshot of a release stays on the machine that was the standby then. An empty HOST is this machine.
use_standby() { export BACKUP_HOST="$1" BACKUP_HOST_KEY="$2" BACKUP_COPY="${BACKUP_COPY:-0}"; }

use_requested_standby() {
  [ "$(sed -n 3p "$RESTORE_REQUEST")" != standby ] || use_standby "$(sed -n 4p "$RESTORE_REQUEST")" "$(sed -n 5p "$RESTORE_REQUEST")"
}
