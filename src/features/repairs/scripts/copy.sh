# shellcheck shell=sh
# The machine's end of flotillactl cp, as functions for `sh -e`. An archive for the client has one entry at its top. An archive from
# the client has one file, or the contents of a directory.

no_snapshot=@NO_SNAPSHOT@

refuse() {
  echo "$1" >&2
  exit 1
}

exists() { [ -e "$1" ] || [ -L "$1" ]; }
is_directory() { [ -d "$1" ] && [ ! -L "$1" ]; }

# send_path PATH. A link to a directory is followed, because systemd presents the state of a dynamic user as one.
send_path() {
  exists "$1" || refuse "no such file or directory"
  [ ! -d "$1" ] || set -- "$(readlink -e "$1")"
  # Status 1 means that a file changed meanwhile, which tar has reported.
  tar -c --sparse --no-unquote -C "${1%/*}/" -f - "./${1##*/}" || [ $? = 1 ]
}

# receive_path PATH NAME file|directory. If PATH is a directory, the copy becomes its entry NAME.
receive_path() {
  target=${1%/}
  if [ -d "$1" ]; then target=$target/$2
  elif [ "$3" = file ] && [ "$target" != "$1" ]; then refuse "$1 is not a directory"
  fi
  [ -d "${target%/*}/" ] || refuse "the directory ${target%/*} does not exist"
  if [ "$3" = file ]; then
    [ ! -e "$target" ] || [ -f "$target" ] || [ -d "$target" ] || refuse "$target is neither a regular file nor a directory"
    unpack_in "${target%/*}"
    merge "$scratch/$2" "$target"
  elif exists "$target"; then
    is_directory "$target" || refuse "$target is not a directory"
    unpack_in "$target"
    merge "$scratch" "$target"
  else
    mkdir "$target"
    (cd "$target" && tar -xp --no-same-owner -f -)
  fi
}

# unpack_in DIRECTORY unpacks the input in a new subdirectory, $scratch, so that an interrupted copy leaves the previous files.
unpack_in() {
  scratch=$(mktemp -d "$1/.flotilla-cp-XXXXXX") uid=$(id -u)
  trap 'rm -rf "$scratch"' EXIT
  trap 'exit 1' TERM PIPE
  (cd "$scratch" && tar -xp --no-same-owner --no-overwrite-dir -f -)
  # Only root can move or empty a read-only directory.
  [ "$uid" = 0 ] || find "$scratch" -type d ! -perm -700 -exec chmod u+rwx {} \;
}

# merge FROM TO moves files without following links.
merge() {
  if is_directory "$1" && is_directory "$2"; then
    for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
      if exists "$entry"; then merge "$entry" "$2/${entry##*/}"; fi
    done
  else
    # A service that starts as root may have given the file to another user.
    [ "$uid" != 0 ] || [ ! -f "$2" ] || chown -h --reference="$2" "$1"
    mv -fT "$1" "$2"
  fi
}

# The arguments from MODE on are those that command-start.sh adds. Podman resolves links inside the container, and needs no tar there.

# find_mount PODMAN... sets $source, and $volume unless it is a bind mount, if $path is itself a mount point of a stopped container.
# Podman fails on such a file, and leaves such a directory without a name in its archive.
find_mount() {
  mounts=''
  [ "$mode" = exec ] || mounts=$("$@" container inspect --format '{{range .Mounts}}{{.Destination}}:{{.Source}}:{{println .Name}}{{end}}' "$container")
  IFS=: read -r _ source volume <<END
$(printf '%s\n' "$mounts" | path=$path awk -F: '$1 == ENVIRON["path"]')
END
}

# send_from_container PATH MODE SCRATCH CONTAINER PODMAN...
send_from_container() {
  path=$1 mode=$2 container=$4
  shift 4
  find_mount "$@"
  printf '%s\n' "$mounts" | below=$path/ awk -F: 'index($1, ENVIRON["below"]) == 1 { print "Warning: the copy lacks the volume " $1 }' >&2
  if [ -z "$source" ]; then "$@" cp "$container:$path" -
  elif [ -z "$volume" ]; then send_path "$source"
  else
    source=$("$@" volume mount "$volume") status=0
    (send_path "$source") || status=$?
    "$@" volume unmount "$volume" >/dev/null
    return $status
  fi
}

# receive_into_container PATH NAME file|directory BYTES MODE SCRATCH CONTAINER PODMAN...
receive_into_container() {
  path=$1 name=$2 kind=$3 bytes=$4 mode=$5 stage=$6 container=$7
  shift 7
  [ "$mode" = exec ] || expect_volume "$@"
  find_mount "$@"
  [ ! -f "$source" ] || { receive_path "$source" "$name" "$kind"; return; }
  # Podman would also store its input in a temporary file.
  mkdir -m 700 "$stage"
  [ "$bytes" -lt $(($(stat -f -c '%a * %S / 10 * 9' "$stage"))) ] || refuse "${stage%/*} on the machine has no room for a temporary copy"
  (receive_path "$stage" "$name" "$kind")
  "$@" cp "$stage/$name" "$container:$path"
}

# A stopped container has no files of its own, and its anonymous volumes are new at each start.
expect_volume() {
  volumes=$("$@" container inspect --format '{{range .Mounts}}{{if and .RW (ne (len .Name) 64)}}{{println .Destination}}{{end}}{{end}}' "$container")
  printf '%s\n' "$volumes" | inside=$path/ awk '$0 != "" && index(ENVIRON["inside"], $0 "/") == 1 { found = 1 } END { exit !found }' ||
    refuse "the container is not running, and $path is in none of its writable volumes: $(printf %s "$volumes" | tr '\n' ' ')"
}

# send_saved ROOT PATH. The service has written these files, so a link among them must not lead root to others.
send_saved() {
  root=$(readlink -e "$1") || refuse "$1 does not exist"
  [ "$2" ] || { send_path "$root"; return; }
  exists "$root$2" || refuse "no such file or directory"
  parent=$(readlink -e "$root${2%/*}")
  case $parent/ in "$root"/*) ;; *) refuse "a symbolic link in the path leads out of the saved data" ;; esac
  tar -c --sparse --no-unquote -C "$parent" -f - "./${2##*/}"
}

# send_btrfs COPIES ID PATH. The lock keeps btrfs-copy.sh from deleting the snapshot.
send_btrfs() {
  set -- "$3" "$1"/[0-9]*Z_"$2"*
  [ -d "$2" ] || exit $no_snapshot
  [ $# = 2 ] || refuse "several snapshots begin with this ID"
  exec 7<"$2"
  flock -s 7
  send_saved "$2/data" "$1"
}

# send_restic ID PATH needs the functions of store.sh, the environment of a backup unit, and a private /var/tmp.
send_restic() {
  exec 9>>"$BACKUP_LOCK"
  flock -s 9
  method open >&2
  restic ls --no-lock --long --recursive "$1" "${2:-/}" >/var/tmp/listing
  expect_room backup-no-room /var/tmp "$(awk '/^-/ { sum += $4 } END { printf "%.0f", sum }' /var/tmp/listing)"
  mkdir /var/tmp/copy
  restore_snapshot "$1" --quiet --no-lock --target=/var/tmp/copy ${2:+"--include=$(printf %s "$2" | sed 's/[[*?\\]/\\&/g')"} >/dev/null
  exec 9>&-
  send_saved /var/tmp/copy "$2"
}
