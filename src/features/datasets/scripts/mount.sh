# shellcheck shell=sh
# The first and last step of a restore unit in the mounted layout: see layout.sh. Either may be interrupted at any point.

is_newest() { read_placement "$1" && [ "${placement:?}" -ge "${FLOTILLA_NEWEST:-0}" ]; }

# Such a mount would be copied into the dataset, or detached together with the directory.
refuse_mount_below() { ! has_mount_below "$1" || fail restore-mount-point "a file system is mounted below $1: mount it elsewhere"; }

# find_outgrown SUFFIX PATH looks for a former dataset. Without a pool, several directories share FIRST.dataset.
find_outgrown() {
  set -- "$2$1"
  [ -d "$1" ] && [ "$1" != "$dataset" ] || return 0
  expect_no_link "$1"
  each_path unmount_path "$1"
  if is_newest "$1"; then outgrown=$1 former=$1; else set_aside "$1"; fi
}

# A synchronous volume has every write, so an empty directory there was emptied by the service.
is_emptied() {
  is_in_volume "$1" && [ -d "$1" ] && [ -e "$1.flotilla-stay" ] && ! holds_data "$1" && is_newest "$1"
}

check_path() {
  expect_no_link "$1"
  [ ! -L "$1" ] || fail backup-link "$1 is a symbolic link: specify its target instead"
  ! mountpoint -q "$1" || fail restore-mount-point "$1 is a mount point: declare a subdirectory instead"
  if has_data "$1" && is_newest "$1"; then former=$1; fi
}

# An original that returned after a power cut would be imported again into a directory that the service has emptied.
retire() {
  set_aside "$1"
  rm -f "$1.flotilla-stamp"
  sync -d "${1%/*}/"
}

# A copy appears under its final name only when it is complete. mount_path then sets the original aside.
import_path() {
  source=$outgrown$1
  # A failed import leaves an empty directory.
  has_data "$source" || source=$1
  has_data "$source" && ! has_data "$dataset$1" || return 0
  expect_no_link "$source"
  expect_no_link "$dataset$1"
  mkdir -p "$dataset$1"
  if [ "$(stat -c %d "$source")" = "$(stat -c %d "$dataset")" ]; then mv -T "$source" "$dataset$1"
  else
    ! is_in_volume "$dataset" || grow_volume_for "$(du -sB1 "$source" | cut -f1)"
    cp -aT --reflink=auto "$source" "$dataset/.importing" || {
      rm -rf "$dataset/.importing"
      fail restore-import "$source could not be copied to $dataset, and is unchanged: make room, and start the service again"
    }
    sync -f "$dataset"
    mv -T "$dataset/.importing" "$dataset$1"
  fi
  sync -f "$dataset"
  echo "imported $source into $dataset"
}

# The next three functions start no process, because a failover waits for them.
has_entries() {
  for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do [ ! -e "$entry" ] && [ ! -L "$entry" ] || return 0; done
  return 1
}

has_link() { [ -n "$1" ] && { [ -L "$1" ] || has_link "${1%/*}"; }; }

# needs_only_mounts PATH... Whether a synchronous volume has the newest data, and there is nothing to import, restore or set aside.
needs_only_mounts() {
  [ -n "${FLOTILLA_NEWEST:-}" ] && [ -n "${INVOCATION_ID:-}" ] && [ -z "${BACKUP_FORMER:-}" ] && [ -f "$dataset.flotilla-stay" ] || return
  for file in "$RESTORE_REQUEST" "$RESTORE_REQUEST.problem" "$RESTORE_REQUEST.began" "$dataset/.importing"; do [ ! -e "$file" ] || return; done
  is_filled=''
  for path; do
    [ -d "$dataset$path" ] && ! has_link "$dataset$path" && ! has_link "$path" && ! has_entries "$path" || return
    for file in "$path.dataset" "$path".flotilla-* "$path".dataset.flotilla-*; do [ ! -e "$file" ] || return; done
    ! has_entries "$dataset$path" || is_filled=yes
  done
  [ -n "$is_filled" ] && is_newest "$dataset"
}

# Does all the work of the unit in that case. Its other steps, including those of restore-guard.sh, then end at once.
mount_early() {
  set --
  rest=$BACKUP_MOUNTS:
  while [ -n "$rest" ]; do set -- "$@" "${rest%%:*}"; rest=${rest#*:}; done
  needs_only_mounts "$@" || return 0
  for path; do [ ! -d "$path" ] || ! mountpoint -q "$path" || return 0; done
  [ ! -e "$BACKUP_LOCK.clean" ] || rm "$BACKUP_LOCK.clean"
  mkdir -p "${RESTORE_REQUEST%/*}" "$@"
  for path; do mount --bind "$dataset$path" "$path"; done
  echo "$INVOCATION_ID" >"$RESTORE_REQUEST.mounted"
}

is_mounted_early() { read -r invocation 2>/dev/null <"${RESTORE_REQUEST:-}.mounted" && [ "$invocation" = "${INVOCATION_ID:-}" ]; }

# begin supplied
# With DynamicUser=, systemd moves an existing state directory to private/, unless something is there already, as our mount would
# be. It then fails, so this moves the directory first.
move_to_private() {
  case :${BACKUP_MOUNTS:-} in *:/var/lib/private/*) ;; *) return 0 ;; esac
  [ "$(systemctl show -P DynamicUser -- "$BACKUP_TAG.service")" = yes ] || return 0
  for name in $(systemctl show -P StateDirectory -- "$BACKUP_TAG.service"); do
    public=/var/lib/$name private=/var/lib/private/$name
    if [ ! -d "$public" ] || has_link "$public" || has_entries "$private"; then continue; fi
    expect_no_link "$private"
    install -d -m 0700 /var/lib/private
    mkdir -p "${private%/*}"
    mv -T "$public" "$private"
    sync -d "${public%/*}" "${private%/*}"
  done
}
# end supplied

# Takes in the directories with which the service last ran, if they are not yet part of the dataset.
import_paths() {
  dataset=$BACKUP_DIRECTORY former='' outgrown=''
  ! is_in_volume "$dataset" || mount_early
  ! is_mounted_early || return 0
  case $dataset in
    /var/lib/flotilla-pool/*) mountpoint -q "${dataset%/*}" || fail restore-no-pool "this machine has no pool: run flotillactl bootstrap" ;;
  esac
  await_volume "$dataset"
  await_volume "${BACKUP_FORMER:-}"
  expect_no_link "$dataset"
  each_path refuse_mount_below
  unmount_paths
  # begin supplied
  move_to_private
  # end supplied
  each_path find_outgrown .dataset
  find_outgrown "" "${BACKUP_FORMER:-}"
  each_path check_path
  mkdir -p "${dataset%/*}"
  rm -rf "$dataset/.importing"
  if [ -z "$former" ] && is_emptied "$dataset"; then
    # A bare number confirms an empty directory: see restore-guard.sh.
    read_placement "$dataset"
    echo "$placement" >>"${marker:?}"
    return
  fi
  [ ! -d "$dataset" ] || holds_data "$dataset" || find "$dataset" -mindepth 1 -type d -empty -delete
  if ! holds_data "$dataset" || ! is_newest "$dataset"; then
    [ -n "$former" ] || return 0
    ! has_data "$dataset" || set_aside "$dataset"
    [ -d "$dataset" ] || make_dataset "$dataset"
    rm -f "$dataset.flotilla-stay"
    read_placement "$former"
    [ ! -e "$marker" ] || printf 'ran %s\n%s\n' "$placement" "$placement" | dd of="$dataset.flotilla-stay" conv=excl,fsync status=none
  fi
  [ -z "$former" ] || watch_progress cp
  each_path import_path
  [ -z "$outgrown" ] || retire "$outgrown"
}

mount_path() {
  expect_no_link "$dataset$1"
  if [ ! -d "$dataset$1" ]; then
    mkdir -p "$dataset$1"
    # The service can no longer create its directory itself. An administrator may have prepared an empty one.
    user=$(systemctl show -P User -- "$BACKUP_TAG.service")
    [ ! -d "$1" ] || chmod --reference="$1" "$dataset$1"
    if [ -d "$1" ] && [ "$(stat -c %u:%g "$1")" != 0:0 ]; then chown --reference="$1" "$dataset$1"
    elif [ -n "$user" ] && group=$(id -g -- "$user" 2>/dev/null); then chown "$user:$group" "$dataset$1"
    fi
  fi
  ! has_data "$1" || retire "$1"
  rm -f "$1.flotilla-stay" "$1.flotilla-stamp"
  # The mirrors of the former layouts are only caches.
  for old in "$1" "$1.dataset"; do [ "$old" = "$dataset" ] || [ -d "$old.flotilla-snapshot/atomic" ] || rm -rf "$old.flotilla-snapshot"; done
  mkdir -p "$1"
  mount --bind "$dataset$1" "$1"
}

mount_paths() {
  ! is_mounted_early || return 0
  dataset=$BACKUP_DIRECTORY
  [ -d "$dataset" ] || make_dataset "$dataset"
  chmod 700 "$dataset"
  each_path mount_path
}
