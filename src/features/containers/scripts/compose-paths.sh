# shellcheck shell=sh
# The functions of compose.sh that use paths in the dataset, where a running container can replace any name with a link at any time.
# They enter a directory, verify where they are, and then use only names without a slash.

# A container may have put a link in the place of a path in the dataset, or of one of its parents.
expect_no_link() {
  top=$(dataset_of "$1")
  [ "$(realpath -m "$1")" = "$(realpath "$top")${1#"$top"}" ] || fail "$1 is behind a symbolic link"
}

# expect_opened DESCRIPTOR PATH. A running container can also do that after expect_no_link, which must have been called.
expect_opened() {
  [ "$(readlink "/proc/self/fd/$1")" = "$(realpath "$top")${2#"$top"}" ] || fail "$2 is behind a symbolic link"
}

# expect_in_dataset PATH. A container of an earlier release may have had write access to its parent.
expect_in_dataset() {
  top=$(dataset_of "$1")
  case ${1#"$top"} in /directories/*/*) ;; *) return 0 ;; esac
  case $(realpath -m "$1") in
    "$(realpath "$top")"/directories/*) ;;
    *) fail "$1 is behind a symbolic link that leaves the project's directories: remove the link, or mount its target instead" ;;
  esac
}

# change_to DIRECTORY fails if that absolute path contains a link.
change_to() {
  cd -P "$1" || exit
  [ "$(readlink /proc/self/cwd)" = "$1" ] || fail "$1 is behind a symbolic link"
}

# descend DIRECTORY [inherit] creates a directory of the dataset, and changes to it. With `inherit`, each new directory gets the owner
# of its parent.
descend() {
  expect_no_link "$1"
  [ -d "$top" ] || mkdir -p "$top"
  cd -P "$top" || exit
  remaining=${1#"$top"}
  while [ -n "$remaining" ]; do
    remaining=${remaining#/}
    component=${remaining%%/*}
    remaining=${remaining#"$component"}
    if [ ! -e "./$component" ] && [ ! -L "./$component" ]; then
      mkdir -p "./$component"
      [ -z "${2:-}" ] || chown -h --reference=. "./$component"
    fi
    change_to "$PWD/$component"
  done
}

# open_stage DIRECTORY sets $stage to an empty directory that no container can reach. DIRECTORY must have been entered.
open_stage() {
  stage=$top/staged-$(digest_of "$1")
  rm -rf "$stage"
  mkdir "$stage"
  # A file keeps its label when it is renamed.
  [ ! -e /sys/fs/selinux/enforce ] || chcon --reference=. "$stage"
}

# move_entries FROM merges a directory into the working directory.
move_entries() {
  for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    if [ -d "$entry" ] && [ ! -L "$entry" ] && [ -d "./${entry##*/}" ]; then
      (
        change_to "$PWD/${entry##*/}"
        move_entries "$entry"
      )
    fi
  done
  find "$1" -mindepth 1 -maxdepth 1 -exec mv -ft . {} +
  rmdir "$1"
}

# Moves the files of $stage into the working directory. After a power cut, each is either the old or the new one, complete.
commit_stage() {
  sync -f "$stage"
  move_entries "$stage"
  sync -f .
}

# pin_mount PIN WRITABLE... SOURCE mounts SOURCE at PIN, where only root can replace it, for Podman to resolve later. Containers write
# to the WRITABLE directories, of which each contains the next. A link may not leave the one that it is in.
pin_mount() {
  pin=$1
  resolved=$(realpath -e "$2")
  shift 2
  for path; do
    boundary=$resolved
    resolved=$(realpath -e "$path")
    case $resolved/ in
      "$boundary"/*) ;;
      *) fail "$path is behind a symbolic link that leaves $boundary: remove the link, or mount its target instead" ;;
    esac
  done
  unpin "$pin"
  install -d -m 0700 "${pin%/*}"
  if [ -d "$resolved" ]; then mkdir "$pin"; else : >"$pin"; fi
  change_to "${resolved%/*}"
  # The result is verified, because a socket cannot be opened beforehand, and a device should not be.
  mount --bind "$resolved" "$pin"
  if [ "$(stat -c %d:%i "$pin")" != "$(stat -c %d:%i "./${resolved##*/}")" ]; then
    unpin "$pin"
    fail "$path was replaced while it was being mounted"
  fi
  # For flotillactl cp.
  printf '%s\n' "$(dataset_of "$path")" "$resolved" >"$pin.source"
}

unpin() {
  [ -e "$1" ] || return 0
  ! mountpoint -q "$1" || umount --lazy "$1"
  rm -df "$1" "$1.source"
}

# unpin_mounts DIRECTORY
unpin_mounts() {
  [ -d "$1" ] || return 0
  for pin in "$1"/*; do unpin "$pin"; done
  rmdir "$1"
}
