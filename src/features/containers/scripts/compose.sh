# shellcheck shell=sh
# Prepares the containers of a Compose project. Its units call one function at a time: SCRIPT FUNCTION ARGUMENT...
set -eu
umask 022
# Only the container's own podman may report to systemd.
unset NOTIFY_SOCKET
export LC_ALL=C

fail() {
  echo "$1" >&2
  exit 1
}

need_package() {
  fail "$1 is not installed on this machine: add \"$1\" to packages in cluster.toml, and run flotillactl bootstrap"
}

# Debian's podman only recommends its DNS server. Without that, containers silently fail to find each other.
expect_dns() {
  if [ -x /usr/lib/podman/netavark ] && [ ! -x /usr/lib/podman/aardvark-dns ]; then need_package aardvark-dns; fi
}

# was_refused ADDRESS NOTE tells whether Podman has refused the address since the note was written. Only its error shows that, because
# an address can stay allocated to a container that no longer exists.
was_refused() {
  journalctl --quiet --output=cat --unit="${RUNTIME_DIRECTORY##*/}.service" --since="@$(stat -c %Y "$2")" |
    grep -iE 'IPAM|requested (static )?ip' | grep -qwF "$1"
}

# recall_addresses NETWORK... gives a container the addresses that it had before a restart, as Docker usually does. Podman would take
# the next ones, and a proxy such as nginx resolves a name only once. An address that is taken is tried three times. Starts that
# fail for another reason, such as a full disk, do not count.
recall_addresses() {
  expect_dns
  index=0
  for network; do
    note=${RUNTIME_DIRECTORY%/*}/@$network/${RUNTIME_DIRECTORY##*/} address='' tries=0
    [ ! -s "$note" ] || read -r address tries <"$note"
    if [ "$tries" -gt 0 ]; then
      if [ "$tries" = 3 ] || was_refused "$address" "$note"; then tries=$((tries - 1)); fi
      echo "$address $tries" >"$note"
    else
      address=''
    fi
    echo "SAME_ADDRESS_$index=${address:+,ip=$address}"
    index=$((index + 1))
  done >"$RUNTIME_DIRECTORY/@addresses"
}

# addresses_in_dns CONTAINER COUNT FILE... reads the files of Podman's DNS server, which is much faster than starting Podman. Their
# lines are "ID IPV4 IPV6 NAME,ALIAS...". It prints nothing and fails, unless they have one address for each of COUNT networks.
addresses_in_dns() {
  container=$1 count=$2
  shift 2
  awk -F '[ ]' -v name="$container," -v count="$count" '
    index($4 ",", name) == 1 && $2 ~ /^[0-9.]+$/ {
      network = FILENAME; sub(/.*\//, "", network); sub(/%int$/, "", network)
      lines = lines network " " $2 ($3 == "" ? "" : " " $3) "\n"; count--
    }
    END { if (count != 0 || lines == "") exit 1; printf "%s", lines }' "$@"
}

# forget_neighbor ADDRESS. Podman gives a container a new MAC address at each start, and its announcement can get lost. The machine
# and the other containers would then use the former one for most of a minute. Unlike keeping the MAC address, this also covers an
# IP address that the project has fixed, or that another container had.
forget_neighbor() {
  ip neighbor flush to "$1" || echo "<4>$1 may be unreachable for a minute" >&2
  for namespace in /run/netns/netns-*; do
    # A container may end meanwhile.
    [ ! -e "$namespace" ] || nsenter --net="$namespace" ip neighbor flush to "$1" || continue
  done
}

# note_addresses CONTAINER, unless it has exited already.
note_addresses() {
  stop_with_unit "$1"
  found=$RUNTIME_DIRECTORY/@found
  # shellcheck disable=SC2016 # a Go template
  addresses_in_dns "$1" "$(wc -l <"$RUNTIME_DIRECTORY/@addresses")" /run/containers/networks/aardvark-dns/* >"$found" 2>/dev/null ||
    podman container inspect --format '{{range $name, $one := .NetworkSettings.Networks}}{{println $name $one.IPAddress $one.GlobalIPv6Address}}{{end}}' "$1" >"$found" 2>/dev/null ||
    return 0
  while read -r network address ipv6; do
    notes=${RUNTIME_DIRECTORY%/*}/@$network
    if [ -z "$address" ] || [ ! -d "$notes" ]; then continue; fi
    forget_neighbor "$address"
    [ -z "$ipv6" ] || forget_neighbor "${ipv6%%,*}"
    # A network without IPv4.
    case $address in *:*) continue ;; esac
    # Its former holder must not ask for it again.
    grep -rlswFZ "$address" "$notes" | xargs -0r rm -f
    echo "$address 3" >"$notes/${RUNTIME_DIRECTORY##*/}"
  done <"$found"
}

directory() {
  [ -e "$1" ] || mkdir -p "$1"
}

# in_image ROOT PATH prints where the path is in a mounted image. Absolute links are relative to the image.
in_image() {
  here='' rest=$2/ links=0
  while [ -n "$rest" ]; do
    part=${rest%%/*} rest=${rest#*/}
    case $part in '' | .) continue ;; ..) here=${here%/*}; continue ;; esac
    if [ ! -L "$1$here/$part" ]; then here=$here/$part; continue; fi
    [ $((links += 1)) -le 40 ] || fail "$2 is a loop of links in the image"
    rest=$(readlink "$1$here/$part")/$rest
    case $rest in /*) here='' ;; esac
  done
  printf '%s\n' "$1$here"
}

is_empty() {
  [ -z "$(find "$1" -mindepth 1 -maxdepth 1 -print -quit)" ]
}

# Changes to a directory of the dataset, and locks it.
enter() {
  top=$(dataset_of "$1")
  # Otherwise the project would run, and its first snapshot would fail.
  case $0 in /run/flotilla-files/*) command -v restic >/dev/null || [ "$(stat -fc %T "$top")" = btrfs ] || need_package restic ;; esac
  descend "$1"
  exec 9<.
  flock 9
}

fetch() {
  # The cluster has installed a pinned image durably.
  case $1 in sha256:*) return 0 ;; esac
  recover_pulls
  podman image exists "$1" || durable_pull "$1" ${IMAGE_PLATFORM:+"--platform=$IMAGE_PLATFORM"} >/dev/null
}

# volume DIRECTORY --image=IMAGE TARGET gives an empty volume the files and the owner of TARGET in the image, as Docker does.
# A volume that has files is never changed. Podman's own volumes would be chowned again on every new machine.
volume() {
  # A subpath may name a file.
  if [ -f "$1" ] && [ ! -L "$1" ]; then enter "${1%/*}"; return; fi
  expect_new "$1"
  [ -d "$1" ] && [ -z "${is_adopting:-}" ] && is_new='' || is_new=yes
  enter "$1"
  unfinished=$top/unfinished-$(digest_of "$1")
  [ -e "$unfinished" ] || [ -n "${is_adopting:-}" ] || is_empty . || return 0
  image=${2#--image=}
  fetch "$image"
  root=$(podman image mount "$image")
  trap 'podman image unmount "$image" >/dev/null' EXIT
  source=$(in_image "$root" "$3")
  [ -d "$source" ] || return 0
  if [ -z "${is_bare:-}" ] && ! is_empty "$source"; then
    # After a power cut during the copy, the volume is not empty, but not complete either.
    : >"$unfinished"
    sync -d "$top"
    open_stage "$1"
    # shellcheck disable=SC2154 # set by open_stage
    cp -a "$source/." "$stage"
    chown --reference="$source" .
    chmod --reference="$source" .
    commit_stage
    rm "$unfinished"
    sync -d "$top"
  elif [ -n "$is_new" ] || [ "$(stat -c %u:%g:%a .)" = 0:0:755 ]; then
    chown --reference="$source" .
    chmod --reference="$source" .
    sync -d .
  fi
}

# empty_volume DIRECTORY --image=IMAGE TARGET [OWNER] is like volume, but copies no files.
empty_volume() {
  # Only a subpath lies within another volume.
  case ${1#"$(dataset_of "$1")"} in /volumes/*/*) expect_no_link "$1" ;; *) expect_in_dataset "$1" ;; esac
  lock_files "$1"
  if is_unowned "$1"; then is_adopting=yes; fi
  if [ -n "${is_adopting:-}" ] || [ ! -e "$1" ]; then create_volume "$@"; fi
  case $1 in "$top"/directories*) note_writable "$1" ;; esac
}

create_volume() {
  expect_new "$1"
  is_bare=yes
  if [ $# = 3 ]; then
    volume "$@"
  else
    enter "$1"
    chown "$4" .
    sync -d .
  fi
  [ -z "${is_adopting:-}" ] || adopt "$1" "$(stat -c %u:%g .)"
}

# other_volumes --image=IMAGE DIRECTORY MOUNTED... keeps each VOLUME of the image that has no mount below DIRECTORY, because Podman
# would remove it with the container. DIRECTORY is - for replicas. The options for Podman go into an environment file.
other_volumes() {
  # The leader supplies this list for a pinned image.
  list=${0%/*}/${1#--image=sha256:}.volumes
  if [ ! -e "$list" ]; then
    list=$RUNTIME_DIRECTORY/@declared
    fetch "${1#--image=}"
    # shellcheck disable=SC2016 # a Go template
    podman image inspect --format '{{range $path, $_ := .Config.Volumes}}{{println $path}}{{end}}' "${1#--image=}" >"$list"
  fi
  option=$1 below=$2 options=''
  shift 2
  while IFS= read -r declared <&8; do
    [ -n "$declared" ] || continue
    target=$(realpath -ms "/$declared")
    for mounted; do [ "$mounted" != "$target" ] || continue 2; done
    problem="the image keeps data in $target, which would be lost: add it to the service's volumes, or to its tmpfs"
    case $below:$target in -:* | *:*[!A-Za-z0-9/._+,@-]*) fail "$problem" ;; esac
    # In a cluster, only a project with a dataset takes its files along.
    case $0 in /run/flotilla-files/*) [ -d "${below%/anonymous/*}/volumes" ] || fail "$problem" ;; esac
    install -d -m 0700 "${below%/anonymous/*}"
    kept=$below/$(printf %s "${target#/}" | sed 's/[+,]/,&/g; s|/|+|g')
    (volume "$kept" "$option" "$target")
    options="$options --volume=$kept:$target:z"
  done 8<"$list"
  echo "OTHER_VOLUMES=${options# }" >"$RUNTIME_DIRECTORY/@volumes"
}

# bytes_at FILE OFFSET COUNT
bytes_at() { od -An -tx1 -j"$2" -N"$3" "$1" 2>/dev/null || true; }

# is_checkpointed FILE tells whether the database has all of its write-ahead log. The index says so if it has copied as many frames as it
# counts. After a power cut the index may be outdated, so the log must have its salt, and no further frame with that.
is_checkpointed() {
  [ -s "$1-wal" ] && [ -s "$1-shm" ] && salt=$(bytes_at "$1-shm" 32 8) && [ -n "$salt" ] || return 1
  [ "$salt" = "$(bytes_at "$1-wal" 16 8)" ] && [ "$(bytes_at "$1-shm" 16 4)" = "$(bytes_at "$1-shm" 96 4)" ] || return 1
  frames=$(od -An -tu4 -j16 -N4 "$1-shm") && page=$(od -An -tu4 --endian=big -j8 -N4 "$1-wal") || return 1
  [ "$salt" != "$(bytes_at "$1-wal" $((32 + frames * (24 + page) + 8)) 8)" ]
}

# empty_used_log FILE. SQLite deletes the log when it closes a database, but cannot delete a mount point. It would later apply that log
# to whatever has replaced the file, such as a backup. Another container, or a program of the machine, may be using the log.
empty_used_log() (
  [ -f "$1-shm" ] || return 0
  exec 9>>"$1-shm"
  flock --wait 10 9 && is_checkpointed "$1" || return 0
  name=$(printf %s "${1##*/}" | sed 's/ /\\040/g')
  ! grep -qsF "/$name-wal " /proc/[0-9]*/mountinfo || return 0
  ! grep -q ":$(stat -Lc %i "$1") " /proc/locks || return 0
  : >"$1-wal"
)

# database_log FILE TARGET OPTIONS follows other_volumes. If FILE is a SQLite database, or may become one, this mounts its
# write-ahead log and the index of that log from beside it. The rollback journal cannot be mounted, because a commit deletes it.
database_log() {
  [ -f "$1" ] || return 0
  read -r volumes <"$RUNTIME_DIRECTORY/@volumes"
  # A VOLUME of the image may have the log already.
  parent=${2%/*}
  while [ -n "$parent" ]; do
    case "$volumes " in *":$parent:z "*) return 0 ;; esac
    parent=${parent%/*}
  done
  if [ -L "$1-wal" ] || [ -L "$1-shm" ]; then fail "$1-wal or $1-shm is a symbolic link: remove it"; fi
  [ ! -s "$1-wal" ] || empty_used_log "$1"
  if [ -s "$1-wal" ]; then
    # SQLite would delete the log of a database that has been emptied, and fail on a mount point.
    [ -s "$1" ] || rm -f "$1-wal"
  elif [ -s "$1" ] && ! head -c 15 "$1" | grep -qaxF 'SQLite format 3'; then
    [ ! -e "$1-wal" ] || rm -f "$1-wal" "$1-shm"
    return 0
  fi
  mask=$(printf %o $((0777 & ~0$(stat -Lc %a "$1"))))
  for suffix in -wal -shm; do
    # Root may lack these rights on a network file system, where a file that is no database must still be usable.
    if ! (umask "$mask" && set -C && { [ -e "$1$suffix" ] || : >"$1$suffix"; } && chown -h --reference="$1" "$1$suffix"); then
      [ ! -s "$1-wal" ] || fail "cannot mount $1$suffix, which belongs to the database $1"
      echo "<4>Cannot create $1$suffix: if $1 is a SQLite database, mount its directory instead" >&2
      return 0
    fi
    volumes="$volumes --volume=\"$1$suffix:$2$suffix${3:+:$3}\""
  done
  sync -d "${1%/*}/"
  printf '%s\n' "$volumes" >"$RUNTIME_DIRECTORY/@volumes"
}

# Podman's default is 2,048 processes and threads, and Docker has none. Without the controller, crun would refuse even this option.
lift_task_limit() {
  if grep -qsw pids /sys/fs/cgroup/cgroup.controllers; then echo TASK_LIMIT=--pids-limit=-1; else echo TASK_LIMIT=; fi >"$RUNTIME_DIRECTORY/@tasks"
}

# memory_options OPTION... drops the limits if the kernel has no memory controller, as Docker does. With them, crun would fail.
memory_options() {
  if ! grep -qw memory /sys/fs/cgroup/cgroup.controllers; then
    echo "<4>Ignoring $*: this machine's kernel has no memory controller; boot it with cgroup_enable=memory" >&2
    set --
  fi
  echo "MEMORY_OPTIONS=$*" >"$RUNTIME_DIRECTORY/@memory"
}

# install_file SOURCE TARGET MODE [OWNER]
install_file() {
  rm -f "$2"
  case $1 in *.base64) base64 -d "$1" ;; *) cat "$1" ;; esac >"$2"
  chown "${4:-0:0}" "$2"
  chmod "$3" "$2"
}

# unpack ARCHIVE DIRECTORY. In a cluster, the archive is an artifact that has been unpacked already.
unpack() {
  rm -rf "$2"
  if [ -d "$1" ]; then ln -s "$1" "$2"; else mkdir "$2" && tar -xf "$1" -C "$2"; fi
}

checksum() {
  if [ -L "$1" ]; then printf 'link %s' "$(readlink "$1")" | sha256sum
  elif [ -f "$1" ]; then sha256sum <"$1"
  elif [ -e "$1" ]; then echo other
  fi | cut -c1-64
}

# Prints the checksum and the path of each file and link below the working directory.
list_files() {
  {
    find . -type f -exec sha256sum {} +
    find . -type l | while IFS= read -r link; do printf '%s  %s\n' "$(checksum "$link")" "$link"; done
  } | sort
}

# merge SOURCE DIRECTORY RECORD copies the files that a release has changed into a directory of the dataset. RECORD lists the files
# of earlier releases. Nothing is changed if a container has changed one of them too. Nothing is ever removed, because an earlier
# release may have brought the users' files.
merge() {
  new=$RUNTIME_DIRECTORY/@new changes=$RUNTIME_DIRECTORY/@changes
  (cd "$1" && list_files) >"$new"
  lock_files "$2"
  enter "$2"
  # The archive has no private files.
  for marker in "$top"/private-*; do
    [ -e "$marker" ] || continue
    path=$(cat "$marker")
    case $path in "$2"/*) [ ! -f "$1${path#"$2"}" ] || make_public "$path" ;; esac
  done
  mkdir -p "${3%/*}"
  [ -e "$3" ] || : >"$3"
  awk '!seen[substr($0, 67)]++' "$new" "$3" | sort -o "$new"
  ! cmp -s "$new" "$3" || return 0
  # Each line has the former checksum, the new one and the path.
  awk '{ path = substr($0, 67); all[path]; sum[FILENAME, path] = $1 }
    END { for (path in all) { a = sum[ARGV[1], path]; b = sum[ARGV[2], path]; if (a != b) print (a ? a : "-"), b, path } }' \
    "$3" "$new" >"$changes"
  owner=$(stat -c %u:%g .) here=$(pwd -P)
  if is_empty .; then cut -d' ' -f3-; else
    while read -r former wanted path; do
      parent=${path%/*}
      [ "$(realpath -m "$parent")" = "$here${parent#.}" ] || fail "$2${parent#.} is behind a symbolic link"
      found=$(checksum "$path")
      # An equal file is left alone, because another container may have mounted it.
      if is_outdated "$2${path#.}" "$former" "$wanted" "${found:--}"; then printf '%s\n' "$path"; fi
    done
  fi <"$changes" >"$changes.files"
  open_stage "$2"
  (cd "$1" && find . -mindepth 1 -type d) | while IFS= read -r path; do
    # A container may have replaced a directory with a link or a file. Its subdirectories follow it in the list.
    case $path in "${replaced:-}"/*) continue ;; esac
    if [ -L "$path" ] || [ -f "$path" ]; then replaced=$path; elif [ ! -e "$path" ]; then printf '%s\n' "$path"; fi
  done >"$changes.directories"
  cat "$changes.directories" "$changes.files" | stage_parents
  (cd "$stage" && xargs -rd '\n' mkdir -p) <"$changes.directories"
  tar -C "$1" -cf - --verbatim-files-from -T "$changes.files" --mode=u+w --owner=":${owner%:*}" --group=":${owner#*:}" |
    tar -xf - --numeric-owner --touch -C "$stage"
  find "$stage" -mindepth 1 -type d -exec chown "$owner" {} +
  commit_stage
  durable_write "$3" cat "$new"
}

expect_active() {
  systemctl is-active --quiet "$1" || fail "$1 is not active, and this container depends on it"
}

"$@"
