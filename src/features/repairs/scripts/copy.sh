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

# enter_resolved DIRECTORY changes to a resolved path, unless a running service has put a link into it since.
enter_resolved() {
  cd -P "$1" || exit
  [ "$(readlink /proc/self/cwd)" = "$1" ] || refuse "$1 is behind a symbolic link"
}

# refuse_omitted_log FILE. SQLite keeps committed transactions, or what undoes an unfinished one, beside the database.
refuse_omitted_log() {
  for log in "$1-wal" "$1-journal"; do
    if [ -f "$1" ] && [ -f "$log" ] && [ -s "$log" ]; then
      refuse "${log##*/} @OMITTED_LOG@"
    fi
  done
}

# refuse_stale_logs FROM TO. SQLite would apply the log of a replaced database to the new one.
refuse_stale_logs() {
  if ! is_directory "$1"; then
    for suffix in -wal -journal; do
      if [ -f "$2$suffix" ] && [ -s "$2$suffix" ] && [ ! -e "$1$suffix" ]; then
        refuse "${2##*/}$suffix @STALE_LOG@"
      fi
    done
  elif is_directory "$2"; then
    for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
      if exists "$entry"; then refuse_stale_logs "$entry" "$2/${entry##*/}"; fi
    done
  fi
}

# send_path PATH. A link to a directory is followed, because systemd presents the state of a dynamic user as one.
send_path() {
  exists "$1" || refuse "no such file or directory"
  [ ! -d "$1" ] || set -- "$(readlink -e "$1")"
  refuse_omitted_log "$1"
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
    commit "$scratch/$2" "$target"
  elif exists "$target"; then
    is_directory "$target" || refuse "$target is not a directory"
    unpack_in "$target"
    commit "$scratch" "$target"
  else
    mkdir "$target"
    (cd "$target" && tar -xp --no-same-owner -f -)
    sync -f "$target"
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

# commit FROM TO moves the unpacked files into place. After a power cut, each is either the old or the new one, complete.
commit() {
  refuse_stale_logs "$1" "$2"
  sync -f "$scratch"
  merge "$1" "$2"
  rm -rf "$scratch"
  sync -f "${scratch%/*}/"
}

# merge FROM TO moves files without following links.
merge() {
  if is_directory "$1" && is_directory "$2"; then
    for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
      if exists "$entry"; then merge "$entry" "$2/${entry##*/}"; fi
    done
    # Another file system may be mounted below the target.
    [ "$(stat -c %d "$1")" = "$(stat -c %d "$2")" ] || sync -f "$2"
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
  all_mounts=$("$@" container inspect --format '{{range .Mounts}}{{.Destination}}:{{.Source}}:{{println .Name}}{{end}}' "$container")
  mounts=''
  [ "$mode" = exec ] || mounts=$all_mounts
  IFS=: read -r _ source volume <<END
$(printf '%s\n' "$mounts" | path=$path awk -F: '$1 == ENVIRON["path"]')
END
}

# machine_path PATH prints where a path in one of the container's mounts is. Links are not resolved, so this serves only to find logs.
machine_path() {
  printf '%s\n' "$all_mounts" | path=$1 awk -F: '
    length($1) > longest && index(ENVIRON["path"] "/", $1 "/") == 1 { longest = length($1); source = $2 }
    END { if (longest) print source substr(ENVIRON["path"], longest + 1) }'
}

# send_from_container PATH MODE SCRATCH CONTAINER PODMAN...
send_from_container() {
  path=$1 mode=$2 container=$4
  shift 4
  find_mount "$@"
  inner=$(printf '%s\n' "$mounts" | below=$path/ awk -F: 'index($1, ENVIRON["below"]) == 1 { print $1; exit }')
  [ -z "$inner" ] || refuse "the copy would lack the volume $inner; copy the entries of $path separately, or start the container"
  if [ -z "$source" ]; then
    refuse_omitted_log "$(machine_path "$path")"
    "$@" cp "$container:$path" -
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
  [ ! -f "$source" ] || { replace_mounted_file; return; }
  # Podman would also store its input in a temporary file.
  mkdir -m 700 "$stage"
  [ "$bytes" -lt $(($(stat -f -c '%a * %S / 10 * 9' "$stage"))) ] || refuse "${stage%/*} on the machine has no room for a temporary copy"
  (receive_path "$stage" "$name" "$kind")
  target=$(machine_path "$path")
  if [ -z "$target" ] || [ -d "$target" ]; then target=$(machine_path "${path%/}/$name"); fi
  refuse_stale_logs "$stage/$name" "$target"
  "$@" cp "$stage/$name" "$container:$path"
  # A link may have led into any of the volumes. The container's own files do not outlast a restart.
  sources=$("$@" container inspect --format '{{range .Mounts}}{{if .RW}}{{println .Source}}{{end}}{{end}}' "$container")
  printf '%s\n' "$sources" | while IFS= read -r mounted; do
    # An NFS server may refuse root, but has the files once they are closed.
    if [ -r "$mounted" ] && { [ -d "$mounted" ] || [ -f "$mounted" ]; }; then sync -f "$mounted"; fi
  done
}

# Replaces $source. If it is pinned, another container can write to its directory: see compose-paths.sh.
replace_mounted_file() {
  case $source in /run/flotilla-mounts/*) ;; *) receive_path "$source" "$name" "$kind"; return ;; esac
  [ "$kind" = file ] || refuse "$path is not a directory"
  dataset=$(head -n 1 "$source.source")
  source=$(tail -n +2 "$source.source")
  enter_resolved "${source%/*}"
  unpack_in "$dataset"
  commit "$scratch/$name" "./${source##*/}"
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
  enter_resolved "$parent"
  refuse_omitted_log "./${2##*/}"
  tar -c --sparse --no-unquote -f - "./${2##*/}"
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
  include=--include=$(printf %s "$2" | sed 's/[[*?\\]/\\&/g')
  # The logs are for refuse_omitted_log.
  restore_snapshot "$1" --quiet --no-lock --target=/var/tmp/copy ${2:+"$include" "$include-wal" "$include-journal"} >/dev/null
  exec 9>&-
  send_saved /var/tmp/copy "$2"
}
