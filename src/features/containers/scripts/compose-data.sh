# shellcheck shell=sh
# The functions of compose.sh that keep a container from starting without its data. COPY is the place of a volume or path in the
# project's dataset, whether or not it is kept there.

dataset_of() { printf '%s\n' "$1" | cut -d/ -f1-5; }
digest_of() { printf %s "$1" | sha256sum | cut -c1-16; }
location_note() { echo "$(dataset_of "$1")/elsewhere-$(digest_of "$1")"; }

# expect_contents PATH. A directory that has had contents on this machine may become empty, as a queue does.
expect_contents() {
  seen=/var/lib/flotilla-compose/.seen/$(digest_of "$1")
  state=$(path_state "$1")
  case $state in
    network | mounted) directory "$1" ;;
    contents) mkdir -p "${seen%/*}" && durable_write "$seen.$$" stat -Lc %i:%W "$1" && durable_rename "$seen.$$" "$seen" ;;
    *)
      [ -e "$1" ] && grep -qsxF "$(stat -Lc %i:%W "$1")" "$seen" && return
      fail "$1 is empty on this machine: mount or copy its files, or declare it disposable in x-flotilla.paths"
      ;;
  esac
}

# kept_elsewhere COPY PATH notes that the data are at PATH. Backups include the note, so a rebuilt cluster notices another layout.
kept_elsewhere() {
  [ -d "$(dataset_of "$1")/volumes" ] || return 0
  [ "$(path_state "$1")" != contents ] ||
    fail "the container would use $2, but the project has these data in $1: destroy the project, which keeps them, and apply it again"
  note=$(location_note "$1")
  [ -s "$note" ] || [ "$(path_state "$2")" = empty ] || { printf '%s\n' "$2" >"$note" && sync -d "$note"; }
}

# expect_new COPY
expect_new() {
  note=$(location_note "$1")
  [ -e "$1" ] || [ ! -e "$note" ] ||
    fail "$1 would start empty, because its data were kept in $(cat "$note"): destroy this project, restore that path or apply its project, and apply this one again; to start empty, remove $note"
}

# expect_imported COPY PATH
expect_imported() {
  [ -e "$1" ] || [ "$(path_state "$2")" != contents ] || fail "$2 has files that are not in the dataset: run flotillactl data import"
}

# owner_in IMAGE [USER] prints the numeric owner for a user of the image, by default for its own.
owner_in() (
  user=${2:-}
  fetch "$1"
  user=${user:-$(podman image inspect --format '{{.Config.User}}' "$1")}
  case $user in *[!0-9:]*) ;; *) echo "${user:-0}"; exit ;; esac
  root=$(podman image mount "$1")
  trap 'podman image unmount "$1" >/dev/null' EXIT
  grep -s . "$(in_image "$root" /etc/passwd)" |
    awk -F: -v user="${user%:*}" '$1 == user || $3 == user { owner = $3 ":" $4 } END { print owner ? owner : 0 }'
)

# data_file COPY --image=IMAGE SHIPPED MODE [USER] is like merge, for one file. SHIPPED is /dev/null if the project does not have it.
data_file() {
  expect_new "$1"
  lock_files "$1"
  make_directory "${1%/*}"
  enter "${1%/*}"
  [ ! -L "$1" ] || fail "$1 is a symbolic link"
  record=$(dataset_of "$1")/shipped-$(digest_of "$1") found=$(checksum "$1") wanted=$(checksum "$3")
  # The container may have a file of any usual temporary name.
  temporary=$record.file
  # A running container may replace a parent with a link.
  relative=./${1##*/}
  # A file of unknown origin may be newer than the project's.
  if [ -e "$record" ]; then former=$(cat "$record"); elif [ -n "$(known_versions "$1")" ]; then former=-; else former=$wanted; fi
  if [ -z "$found" ]; then
    if [ -n "${writable:-}" ]; then owner=$(stat -c %u:%g .); else owner=$(owner_in "${2#--image=}" "${5:-}"); fi
    install -m "$4" "$3" "$temporary"
    chown "$owner" "$temporary"
    durable_rename "$temporary" "$relative"
  elif [ -f "$3" ] && [ "$wanted" != "$former" ] && [ "$wanted" != "$found" ] &&
    { { [ ! -s "$1" ] && [ -e "$record" ]; } || is_outdated "$1" "$former" "$wanted" "$found"; }; then
    open_file "$1"
    cp -p --attributes-only /proc/self/fd/6 "$temporary"
    cat "$3" >"$temporary"
    durable_rename "$temporary" "$relative"
  fi
  if is_unowned "$1"; then
    owner=$(owner_in "${2#--image=}" "${5:-}")
    adopt "$1" "$owner"
  fi
  [ ! -f "$3" ] || [ "${4%00}" != "$4" ] || make_public "$1"
  [ ! -f "$3" ] || grep -qsx "$wanted" "$record" || durable_write "$record" echo "$wanted"
}
