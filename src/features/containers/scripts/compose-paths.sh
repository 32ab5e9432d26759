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

# is_within PATH DIRECTORY
is_within() {
  case $1/ in "$2"/*) ;; *) return 1 ;; esac
}

# note_writable DIRECTORY records that containers can make links in it. These outlast the release that mounts it.
note_writable() {
  marker=$(marker_of writable "$1")
  # A full disk must not keep the container from starting.
  [ -e "$marker" ] || { touch "$marker" && sync -d "${marker%/*}"; } || echo "<4>Cannot record that $1 is writable" >&2
}

# expect_in_dataset PATH refuses a link to the machine's files, if a container may have made it.
expect_in_dataset() {
  top=$(dataset_of "$1")
  [ -z "${is_pinned:-}" ] || return 0
  actual=$(realpath -m "$1")
  [ "$actual" != "$1" ] || return 0
  case ${actual#"$(realpath "$top")"} in /directories/* | /volumes/*) return 0 ;; esac
  ancestor=${1%/*}
  while is_within "$ancestor" "$top/directories"; do
    [ ! -e "$(marker_of writable "$ancestor")" ] || is_within "$actual" "$(realpath -m "$ancestor")" ||
      fail "$1 is behind a symbolic link that leaves the project's directories: remove the link, or mount its target instead"
    ancestor=${ancestor%/*}
  done
}

# before_pin FUNCTION ARGUMENT... prepares a directory whose links pin_mount will judge.
before_pin() {
  is_pinned=yes
  "$@"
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

# Reads relative paths, and repeats their existing parents in $stage, so that new entries inherit the same default ACL and setgid bit.
# A name that ends in /. is never archived as a link.
stage_parents() {
  awk '{ while (sub("/[^/]*$", "") && !seen[$0]++) print }' | sort | while IFS= read -r parent; do
    [ ! -d "$parent" ] || printf '%s/.\n' "$parent"
  done | tar -cf - --acls --no-recursion --verbatim-files-from --transform='s|/\.$||' -T - |
    (cd "$stage" && tar -xpf - --acls --touch)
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

# allowing DIRECTORY:... pin_mount ARGUMENT... names other mounts of the writers. A link to these gains them nothing.
allowing() {
  allowed=$1
  shift
  "$@"
}

# Whether the link by which $path leaves $boundary points into an allowed directory that also contains $resolved. Further links
# must stay there, because other containers may have made them.
is_allowed() (
  link=$path
  until is_within "$(realpath -m "${link%/*}/")" "$boundary"; do
    link=${link%/*}
    [ -n "$link" ] || exit
  done
  cd -P "${link%/*}" || exit
  target=$(realpath -ms -- "$(readlink "$link")${path#"$link"}")
  set -f
  IFS=:
  for other in ${allowed:-}; do
    if is_within "$target" "$other" && is_within "$resolved" "$other"; then exit 0; fi
  done
  exit 1
)

# resolve_mount MODE WRITABLE... SOURCE sets $path to SOURCE, and $resolved to its real path. MODE is realpath's. Containers write
# to the WRITABLE directories, of which each contains the next. A link may leave the one that it is in only for an allowed one.
resolve_mount() {
  existence=$1
  expect_in_dataset "$2"
  resolved=$(realpath "$existence" "$2")
  shift 2
  for path; do
    boundary=$resolved
    resolved=$(realpath "$existence" "$path")
    is_within "$resolved" "$boundary" || is_allowed ||
      fail "$path is behind a symbolic link that leaves $boundary: remove the link, or mount its target instead"
  done
}

# check_links "link WRITABLE:...:SOURCE::ALLOWED:..."... prints each argument after "refused" or "accepted", as pin_mount would decide.
check_links() {
  set -f
  IFS=:
  for question; do
    paths=${question#link }
    allowed=${paths#*::}
    answer=accepted
    # shellcheck disable=SC2086 # The paths are split at the colons.
    (resolve_mount -m ${paths%%::*}) || answer=refused
    printf '%s %s\n' "$answer" "$question"
  done
}

# pin_mount PIN WRITABLE... SOURCE mounts SOURCE at PIN, where only root can replace it, for Podman to resolve later.
pin_mount() {
  pin=$1
  shift
  resolve_mount -e "$@"
  unpin "$pin"
  install -d -m 0700 "${pin%/*}"
  if [ -d "$resolved" ]; then mkdir "$pin"; else : >"$pin"; fi
  change_to "$(dirname "$resolved")"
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
