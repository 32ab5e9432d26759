#!/bin/bash
# Lists and deletes the directories of a dataset on one machine. The functions of marker.sh, stamp.sh and btrfs-subvolumes.sh precede this script.
#
#   directories.sh list DIRECTORY REPOSITORY [MOUNT...]
#                                                prints KIND, STAY, BYTES, MODIFIED and PATH of each, separated by tabs
#   directories.sh overview ...                  likewise, but leaves out the BYTES of btrfs snapshots, which take long to measure
#   directories.sh superseded DIRECTORY STAY     deletes the directory that the service last used in that placement
#   directories.sh locate DIRECTORY STAY         prints the present path of that directory
#   directories.sh older DIRECTORY TIME HOW      prints STAY and PATH of data that have gone back to before the backup at TIME
#   directories.sh delete DIRECTORY PATH STAY    deletes PATH, unless its placement has changed since it was listed
#   directories.sh damaged REPLICA               sets a replica aside
#   directories.sh unmount DIRECTORY             unmounts the paths that are mounted from it
set -euo pipefail
shopt -s nullglob
# In the C locale, findmnt escapes characters outside ASCII.
export LC_ALL=C.UTF-8
directory=$2

fail() {
  echo "$1" >&2
  exit 1
}

stay_of() { read_placement "$1" && echo "${placement:?}"; }

declare -A sizes # by path, for directories that share blocks; empty if unknown

measure_shared() { # list | overview
  local measured kind bytes path
  [ -d "$directory.copies" ] && is_on_btrfs "$directory.copies" || return 0
  sizes[$directory.copies]=
  [ "$1" = list ] || return 0
  measured=$(measure_subvolumes "$directory") || return 0
  while read -r kind bytes _ path; do
    [[ $kind = data || $kind = set-aside ]] || path=$directory.copies
    sizes[$path]=$((${sizes[$path]:-0} + bytes))
  done <<<"$measured"
}

list_omitted() { # the device files that replication leaves out
  local path
  [ -s "$directory.copies/devices" ] || return 0
  while IFS= read -r -d '' path; do
    [[ ! -b $directory/$path && ! -c $directory/$path ]] || printf 'omitted\t%q\n' "$directory/$path"
  done <"$directory.copies/devices"
}

describe() { # KIND PATH
  local usage options=()
  [ -d "$2" ] || return 0
  # The files of a snapshot are no newer than its directory, and du would read them once for each snapshot.
  [[ $1 != snapshots || -z ${sizes[$2]+set} ]] || options=(--exclude='[0-9]*_*/data')
  # du fails when files vanish under a running service, but still prints the total. After a timeout the size is unknown.
  usage=$(timeout 5 du -sD -B1 --time --time-style=+%s "${options[@]}" "$2" 2>/dev/null) || true
  usage=${usage%$'\t'*}
  [ -z "${sizes[$2]+set}" ] || usage=${sizes[$2]}$'\t'${usage#*$'\t'}
  read_placement "$2"
  printf '%s\t%s\t%s\t%s\n' "$1" "$placement" "${usage:-$'\t'}" "$2"
}

# Whether deleting PATH stays on the local disk: it is not a link, and nothing is mounted at or below it.
is_plain() {
  [ ! -L "$1" ] && findmnt -ln -o TARGET | below=$(readlink -m "$1")/ awk 'index($0 "/", ENVIRON["below"]) == 1 { found = 1 } END { exit found }'
}

# In the mounted layout of backup/layout.sh, the service's directories stay mounted after it has stopped.
unmount_directories() {
  local target
  while IFS= read -r target; do
    if [ -e "$directory$target" ] && [ "$directory$target" -ef "$target" ]; then umount --lazy "$target"; fi
  done < <(findmnt -ln -o TARGET)
}

delete() { # PATH STAY
  local path=$1 snapshot
  # A restore unit takes the same lock before it sets the directory aside.
  exec 9<"$(dirname "$path")"
  flock -w 30 9
  [ "$(stay_of "$path")" = "$2" ] || fail "$path has been used since it was listed"
  if [ "$path" = "$directory" ]; then
    unmount_directories
    [ ! -e "$directory.flotilla-snapshot/atomic" ] || btrfs -q subvolume delete "$directory.flotilla-snapshot/atomic"
    rm -rf --one-file-system "$directory.flotilla-snapshot" "$directory.flotilla-stamp"
    # An interrupted deletion must not leave partial data where the service would find them.
    set_aside "$directory" >/dev/null
    path=$aside
  fi
  exec 9<&-
  [[ $path != *.dataset ]] || directory=$path unmount_directories
  if [[ $path = *.copies || $path = *.copies[./]damaged-* ]]; then
    for snapshot in "$path"/{,.}[0-9]*/data; do btrfs -q subvolume delete "$snapshot"; done
  fi
  if is_subvolume "$path" && is_on_btrfs "$path"; then delete_subvolume "$path"; fi
  rm -rf --one-file-system "$path"
  rm -f "$path.flotilla-stay"
}

find_older() { # TIME HOW. See Departed in storage.ts.
  local marker
  if [ "$2" = returned ]; then
    for marker in "$directory".before-*.flotilla-stay; do
      [ -z "$(find "$marker" -newerct "@${1%???}.${1: -3}")" ] || echo "${marker%.*}"
    done
  elif [ -d "$directory" ] && BACKUP_DIRECTORY=$directory read_stamp; then
    # A final backup always raises the stamp.
    [ "$2" != moved ] || stamp_until=$((${stamp_time:?} < stamp_until ? stamp_time : stamp_until))
    ((stamp_until >= $1)) || echo "$directory"
  fi
}

case $1 in
  list | overview)
    measure_shared "$1"
    describe data "$directory"
    list_omitted
    for path in "$directory".before-* "$directory".incoming-* "$directory.failed-restore"; do describe set-aside "$path"; done
    for path in "$directory.copies" "${3:-}"; do describe snapshots "$path"; done
    for path in "${3:-$directory.copies}"{.,/}damaged-*; do describe set-aside "$path"; done
    # What the service left at its own paths before they were mounted, and in the pool before it had a synchronous volume.
    formers=()
    for mount in "${@:4}"; do formers+=("$mount" "$mount.dataset"); done
    if [[ $directory =~ ^(.*)/lib/flotilla-sync/([^/]+)/data$ ]]; then
      formers+=("${BASH_REMATCH[1]}/lib/flotilla-pool/${BASH_REMATCH[2]}")
      describe set-aside "${BASH_REMATCH[1]}/backups/${BASH_REMATCH[2]%.service}.replica"
    fi
    for former in "${formers[@]}"; do
      [ "$former" != "$directory" ] || continue
      [ ! -d "$former" ] || mountpoint -q "$former" || [ -z "$(ls -A "$former" 2>/dev/null)" ] || describe data "$former"
      for path in "$former".before-* "$former.copies" "$former.flotilla-snapshot"; do describe set-aside "$path"; done
    done
    ;;
  superseded)
    for path in "$directory" "$directory".before-*; do
      if [ -d "$path" ] && [ "$(stay_of "$path")" = "$3" ] && is_plain "$path"; then delete "$path" "$3"; fi
    done
    ;;
  locate)
    parent=$(dirname "$directory")
    # An unmounted disk must not pass for deleted data.
    mountpoint -q "$parent" || [ -n "$(ls -A "$parent")" ] || fail "$parent is empty, and may not be mounted"
    exec 9<"$parent"
    flock -w 30 9
    for path in "$directory" "$directory".before-*; do
      if [ -d "$path" ] && [ "$(stay_of "$path")" = "$3" ]; then printf 'found\t%s\n' "$path"; fi
    done
    ;;
  older)
    path=$(find_older "$3" "$4" | tail -n 1)
    [ -z "$path" ] || printf 'found\t%s\t%s\n' "$(stay_of "$path")" "$path"
    ;;
  unmount) unmount_directories ;;
  damaged)
    [ -d "$directory" ] || exit 0
    # The first has the longest history. Keeping all would let a faulty disk fill itself.
    earlier=("$directory".damaged-* "$directory"/damaged-*)
    for path in "${earlier[@]:1}"; do ! is_plain "$path" || delete "$path" 0; done
    aside=damaged-$(date +%Y%m%dT%H%M%S)
    if is_plain "$directory"; then
      mv -T "$directory" "$directory.$aside"
      sync -d "$(dirname "$directory")"
    else
      # The administrator has put the replica on another disk, where its successor belongs too.
      mkdir "$directory/$aside"
      find "$directory/" -mindepth 1 -maxdepth 1 ! -name 'damaged-*' -exec mv -t "$directory/$aside" {} +
      sync -f "$directory/"
    fi
    ;;
  delete)
    is_plain "$3" || fail "$3 is a link or contains a mount point: delete it manually"
    delete "$3" "$4"
    ;;
esac
