#!/bin/bash
# Replicates snapshots of a btrfs subvolume to a standby machine, for Flotilla's templates btrfs-backup.service and btrfs-restore.service.
#
#   btrfs-copy.sh save | restore | list | size ID | fetch ID DIRECTORY
#   btrfs-copy.sh serve KEEP FUNCTION [NAME [PARENT]]   on the standby, for a restricted key
#
# The cluster sets the standby machine (BACKUP_HOST; empty if it is this machine), and the number of the standby assignment
# (BACKUP_COPY). A snapshot has the same path on every machine: DIRECTORY.copies/SERIAL_STAY_COPY_TIME_ID_HOST/data. The serial
# number orders snapshots, because the clocks of machines may differ. The name of an incomplete snapshot begins with a dot.

prepare_shell() {
  set -euo pipefail
  shopt -s nullglob inherit_errexit
  export LC_ALL=C
}
prepare_shell
directory=$BACKUP_DIRECTORY
copies=$directory.copies
keep=${BACKUP_KEEP:-}
problem=${RESTORE_PROBLEM:-} # the cluster reads the reason for a failed restore from this file

fail() { # CODE MESSAGE
  echo "$1: $2" >&2
  [ -z "${problem:-}" ] || printf '%s\n' "$1" "$2" >"$problem"
  exit 1
}

# These functions run on either machine.

need_btrfs() {
  local path=$copies
  command -v btrfs >/dev/null || fail backup-no-btrfs "the btrfs command is not installed on $HOSTNAME: install btrfs-progs"
  until [ -e "$path" ]; do path=$(dirname "$path"); done
  [ "$(stat -f -c %T "$path")" = btrfs ] || fail backup-no-btrfs "$path on $HOSTNAME is not on a btrfs file system"
  mkdir -p -m 700 "$copies"
  # A service that can write to the parent directory must not choose where root reads and writes snapshots.
  [ "$(stat -c %u "$copies")" = 0 ] || fail backup-link "$copies on $HOSTNAME does not belong to root"
}

list_names() { # oldest first
  local path
  need_btrfs
  for path in "$copies"/[0-9]*; do echo "${path##*/}"; done
}

is_subvolume() { [ -d "$1" ] && [ "$(stat -c %i "$1")" = 256 ]; } # PATH. A link to a subvolume does not count.

remove() { # PATH
  ! is_subvolume "$1/data" || btrfs subvolume delete "$1/data" >/dev/null
  rm -rf --one-file-system "$1"
}

begin() { # NAME. Removes incomplete snapshots of earlier runs, so that a failed machine cannot complete them later.
  local path
  for path in "$copies"/.[0-9]*; do remove "$path"; done
  mkdir "$copies/.$1"
}

# A stream may share blocks with its parent. Older versions of btrfs-progs look for these only in received snapshots, but after a move
# the parent is one that this machine took. Receiving its empty difference from itself makes a copy that they find.
alias_parent() { # PARENT DIRECTORY
  local path=$copies/$1/data
  btrfs subvolume show "$path" | grep 'Received UUID:\s*-$' >/dev/null || return 0
  mkdir "$2"
  btrfs -q send -p "$path" "$path" | btrfs -q receive "$2"
}

receive() { # NAME [PARENT]. The status is 98 if only a full transfer can succeed.
  local errors status=0 alias=$copies/.0-parent
  begin "$1"
  # Release 0.6.0 does not name the parent, which is one of the last two snapshots.
  make_room 20 "${2:-$(list_names | tail -n 2 | sed -n 1p)}"
  [ -z "${2:-}" ] || alias_parent "$2" "$alias"
  # The stream comes from another machine: it must not write outside this directory, nor to a device that it creates.
  errors=$(flock "$copies/.$1" setpriv --bounding-set=-mknod btrfs -q receive --chroot -e "$copies/.$1" 2>&1) || status=$?
  remove "$alias"
  [ $status != 0 ] || return 0
  echo "$errors" >&2
  # The incomplete snapshot may have filled a file system that other services use.
  remove "$copies/.$1"
  btrfs -q filesystem sync "$copies"
  # A stream does not carry chattr +C, and files that differ in it cannot share blocks.
  case $errors in *"failed to clone"*"Invalid argument"* | *"did not find source subvol"* | *"cannot find parent"*) return 98 ;; esac
  return $status
}

finish() { # NAME [PINS]. A snapshot with its final name is complete, even after a power failure.
  case ${2:-} in 0:) rm -f "$copies/pinned" ;; 0:*) echo "$2" >"$copies/pinned" ;; esac
  sync -f "$copies"
  mv -T "$copies/.$1" "$copies/$1"
  sync -f "$copies"
  [ -z "$keep" ] || prune
}

forget() { # NAME. A snapshot that is being read stays until a later run.
  if flock -n "$copies/$1" mv -T "$copies/$1" "$copies/.$1"; then remove "$copies/.$1"; fi
}

is_pinned() { grep -qsF ":$(cut -d_ -f5 <<<"$1")" "$copies/pinned"; } # NAME. The cluster keeps it with a revision.

prune() {
  local name
  for name in $(list_names | head -n "-$keep"); do is_pinned "$name" || forget "$name"; done
}

free_bytes() { echo $(($(stat -f -c '%a * %S' "$copies"))); }

is_short_of() { # PERCENT of free space. Outside the pool, the administrator has chosen how many snapshots to keep.
  [[ -n $keep && $copies = /var/lib/flotilla-pool/* ]] && (($(stat -f -c '100 * %a / %b' "$copies") < $1))
}

reclaim() { # btrfs frees the blocks of deleted snapshots in the background, and counts them at the next commit.
  btrfs -q filesystem sync "$copies"
  timeout 60 btrfs subvolume sync "$copies" >/dev/null || [ $? = 124 ]
  sync -f "$copies"
}

make_room() { # PERCENT [NAMES]. Deletes the oldest snapshots until so much is free, except for the newest and the named ones.
  local name ordinary=() pinned=()
  is_short_of "$1" || return 0
  reclaim
  for name in $(list_names | head -n -1); do
    if is_pinned "$name"; then pinned+=("$name"); else ordinary+=("$name"); fi
  done
  # A full pool would stop the service, so pinned snapshots go too, but last.
  (($1 <= 20)) || pinned=()
  for name in "${ordinary[@]}" "${pinned[@]}"; do
    is_short_of "$1" || break
    [[ ${2:-} != *"$name"* ]] || continue
    echo "less than $1% of the pool of $HOSTNAME is free: deleting snapshot $name" >&2
    forget "$name"
    reclaim
  done
}

hold() { # NAME
  { exec 7<"$copies/$1" && flock -s 7 && is_subvolume "$copies/$1/data"; } || fail backup-no-snapshot "snapshot $1 no longer exists"
}

send() { # NAME PARENT. With a parent, only the difference is sent.
  hold "$1"
  btrfs -q send ${2:+-p "$copies/$2/data"} "$copies/$1/data"
}

measure() { # NAME
  hold "$1"
  du -s -B1 "$copies/$1/data" | cut -f1
}

pack() { # NAME. btrfs verifies the checksums of all data that it reads.
  hold "$1"
  tar -c --sparse --numeric-owner -C "$copies/$1/data" .
}

functions=$(declare -f)

# These functions run on the machine of the service.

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

# shellcheck shell=sh disable=SC3013 # dash and bash have -ef
# Pauses a service with the cgroup freezer. Clients wait meanwhile, and no connection is closed.

# Prints the processes of containers that can write to the dataset. Docker runs them outside the cgroup of their service.
find_containers() {
  point=$(find_mounts -o TARGET -T "$BACKUP_DIRECTORY" | tail -n 1) real=$(readlink -f "$BACKUP_DIRECTORY")
  top=$(find_mounts -o FSROOT -T "$BACKUP_DIRECTORY" | tail -n 1) device=$(find_mounts -o MAJ:MIN -T "$BACKUP_DIRECTORY" | tail -n 1 | tr -d ' ')
  (set +f; grep -sHF " $device " /proc/[0-9]*/mountinfo || true) | below=${top%/}${real#"${point%/}"}/ awk '
    { root = $4 "/"; gsub(/\\040/, " ", root); split($1, part, "/") }
    $6 ~ /^rw/ && index(root, ENVIRON["below"]) == 1 && !seen[part[3]]++ { print part[3] }' |
    while read -r process; do [ "/proc/$process/root" -ef / ] || echo "$process"; done
}

# find_writers PATH prints the processes that have a file below the directory open for writing, or mapped.
find_writers() (
  set +f
  below=$(readlink -f "$1")/
  export below
  {
    grep -sH ' rw.s ' /proc/[0-9]*/maps || true
    find /proc/[0-9]*/fd -lname '/*' -perm -200 -printf '%p %l\n' 2>/dev/null || true
  } | awk 'index($0, " " ENVIRON["below"]) { split($1, part, "/"); if (!seen[part[3]]++) print part[3] }'
)

# Freezes the service $BACKUP_TAG and the other writers of its data, until `resume` or for at most a minute.
# sshd is never frozen, because it carries the machine's lease.
pause() {
  service=$(systemctl show -P ControlGroup -- "$BACKUP_TAG.service") hierarchy=$(findmnt -nt cgroup2 -o TARGET | sed 1q) frozen=''
  # A writer may have ended meanwhile.
  others=$({ find_containers; each_path find_writers; } | sed 's|.*|/proc/&/cgroup|' | { xargs -r grep -sh '^0::' || true; } | cut -c4-)
  exec 6>>"/run/$BACKUP_TAG-pause"
  flock 6
  # A command of flotillactl exec or run may open a file at any time. One that starts in a container from now on waits for the lock.
  for other in $(systemctl show -P PropagatesStopTo -- "$BACKUP_TAG.service"); do
    case $other in flotilla-command-*) others=$(echo "$others"; systemctl show -P ControlGroup -- "$other") ;; esac
  done
  own=$(sed -n 's/^0:://p' /proc/self/cgroup)
  for group in $(printf '%s\n' "$service" "$others" | sort -u); do
    case $own/ in "${group%/}"/*) continue ;; esac
    case $group in /init.scope | */ssh.service | */sshd.service | */ssh*@*.service) continue ;; esac
    [ ! -d "$hierarchy$group" ] || frozen="$frozen $hierarchy$group"
  done
  [ -n "$frozen" ] || { exec 6>&-; return 0; }
  # A unit of its own thaws the cgroups when the lock is released, so they do not stay frozen if this unit is killed.
  # shellcheck disable=SC2016
  systemd-run --quiet --collect --description="End of the pause of $BACKUP_TAG" -p LogLevelMax=notice -p DefaultDependencies=no \
    --setenv="FROZEN=$frozen" sh -c 'exec 6>>"$0"; flock -w 60 6; for group in $FROZEN; do [ ! -d "$group" ] || echo 0 >"$group/cgroup.freeze"; done; touch "$0"' \
    "/run/$BACKUP_TAG-pause" 6>&-
  # Health checks that fail until this time do not count. That unit corrects it.
  touch -d "@$(($(date +%s) + 60))" "/run/$BACKUP_TAG-pause"
  paused_at=$(date +%s%N)
  for group in $frozen; do [ ! -d "$group" ] || echo 1 >"$group/cgroup.freeze"; done
  for group in $frozen; do
    while grep -qsx 'frozen 0' "$group/cgroup.events"; do
      [ $(($(date +%s%N) - paused_at)) -lt 10000000000 ] || fail backup-no-pause "$group did not freeze within 10 s"
      sleep 0.002
    done
  done
}

resume() {
  [ -n "${frozen:-}" ] || return 0
  thawed=''
  for group in $frozen; do ! grep -qsx 0 "$group/cgroup.freeze" || thawed=yes; done
  for group in $frozen; do [ ! -d "$group" ] || echo 0 >"$group/cgroup.freeze"; done
  exec 6>&-
  [ -z "$thawed" ] || fail backup-no-pause "the service restarted, or the pause exceeded 60 s: large files that change belong in the pool"
  echo "paused $BACKUP_TAG for $((($(date +%s%N) - paused_at) / 1000000)) ms"
}

quote() { # Backslashes go outside the quotes, where fish reads them as other shells do.
  local word
  for word; do printf "'%s' " "$(sed "s/['\\]/'\\\\&'/g" <<<"$word")"; done
}

# The standby prints a NUL byte before its answer. Anything earlier comes from the startup files of the login shell.
unmarked=99 # the status if there is no such byte
skip_login_output() {
  read -r -d '' _ || return "$unmarked"
  cat
}

at_keeper() { # FUNCTION ARGUMENT... Runs the function as root on the standby.
  [ -n "$BACKUP_COPY" ] || fail backup-no-machine "no standby machine is available"
  if [ -z "${BACKUP_HOST:-}" ]; then
    "$@"
    return
  fi
  local sudo="sudo -n" options=(
    -F none -i "$BACKUP_KEY" -o BatchMode=yes -o ConnectTimeout=5 -o ServerAliveInterval=5 -o ServerAliveCountMax=2
    -o HostKeyAlias=copy -o UserKnownHostsFile=none -o "KnownHostsCommand=/bin/echo copy $BACKUP_HOST_KEY"
  )
  # The service is down, and this key exchange takes 0.2 s longer than the others. The leader's connections do not use it either.
  [ "${BACKUP_STOPPED:-}" != yes ] || options+=(-o 'KexAlgorithms=-sntrup*')
  # One login serves a whole run.
  [ -z "${RUNTIME_DIRECTORY:-}" ] || options+=(-o ControlMaster=auto -o ControlPersist=5 -S "$RUNTIME_DIRECTORY/ssh")
  [[ $BACKUP_HOST != *" root@"* ]] || sudo=
  # BACKUP_HOST has several words: -p PORT USER@ADDRESS.
  if [ -n "${BACKUP_RESTRICTED:-}" ]; then
    local request=("${keep:-all}" "$@")
    # While a member of release 0.5.0 leads, the standby accepts only "btrfs", whose answer has no NUL byte. A stream cannot be
    # sent twice, and needs no answer, so it always goes that way.
    if [ "$1" = receive ]; then
      ssh "${options[@]}" $BACKUP_HOST btrfs "${request[@]}" >/dev/null
    else
      ssh -n "${options[@]}" $BACKUP_HOST btrfs-marked "${request[@]}" | skip_login_output ||
        { [ "${PIPESTATUS[*]}" = "1 $unmarked" ] && ssh -n "${options[@]}" $BACKUP_HOST btrfs "${request[@]}"; }
    fi
    return
  fi
  ssh "${options[@]}" $BACKUP_HOST "$sudo bash -c $(quote "$functions; $(declare -p copies keep); prepare_shell; printf '\\0'; \"\$@\"" copy "$@")" |
    skip_login_output
}

latest_common() { comm -12 <(list_names) <(echo "$1") | tail -n 1; } # NAMES on the standby

push() { send ".$1" "${2:-}" | at_keeper receive "$@"; } # NAME [PARENT]
pull() { at_keeper send "$1" "${2:-}" | receive "$@"; }

transfer() { # push|pull NAME NAMES_ON_THE_STANDBY
  local parent status=0
  parent=$(latest_common "$3")
  "$1" "$2" ${parent:+"$parent"} || status=$?
  [ $status = 98 ] || return $status
  echo "the difference from snapshot $parent cannot be applied: sending all data"
  "$1" "$2"
}

name_of() { # ID
  local name
  name=$(at_keeper list_names | awk -F_ -v id="$1" '$5 "" == id')
  [ -n "$name" ] || fail backup-no-snapshot "snapshot $1 not found"
  echo "$name"
}

has_data() { [ -d "$1" ] && [ -n "$(ls -A "$1")" ]; }

need_subvolume() {
  # The root of a subvolume has the inode 256.
  [ "$(stat -c %i "$directory")" = 256 ] ||
    fail backup-no-subvolume "$directory is not a btrfs subvolume: to convert it, see docs/guides/local-disks.md"
  ! mountpoint -q "$directory" || fail backup-no-subvolume "$directory is a mount point: use a subdirectory instead"
}

refuse_nested() { # a snapshot contains nested subvolumes and mounts only as empty directories
  local nested
  nested=$(
    btrfs subvolume list -o "$directory" | sed 's/.* path //'
    findmnt -ln -o TARGET | below=$(readlink -f "$directory")/ awk 'index($0, ENVIRON["below"]) == 1'
  )
  [ -z "$nested" ] || fail backup-nested "a snapshot of $directory would not include $nested"
}

# While runs fail, the snapshots on this machine retain ever more overwritten data. Without the last one, the next transfer is a
# full one, so it is deleted only if that at least doubles the free space.
release_space() {
  local name retained
  for name in "$copies"/.[0-9]*; do remove "$name"; done
  make_room 20
  name=$(list_names | tail -n 1)
  [ -n "$name" ] && is_short_of 10 || return 0
  retained=$(btrfs filesystem du -s --raw "$copies/$name/data" | awk 'NR == 2 { print $2 }')
  ((retained > $(free_bytes))) || return 0
  echo "the pool of $HOSTNAME is nearly full: deleting its last snapshot $name" >&2
  forget "$name"
  reclaim
}

save() {
  local theirs serial stay name
  expect_no_link "$directory"
  need_btrfs
  need_subvolume
  refuse_nested
  expect_paths_mounted
  # A stopped service is down until this run ends, so pruning can wait.
  [ "${BACKUP_STOPPED:-}" != yes ] || keep=
  # Closing descriptor 6 ends a pause.
  trap 'exec 6>&-; release_space' EXIT
  theirs=$(at_keeper list_names)
  serial=$({ list_names; echo "$theirs"; } | sort | tail -n 1 | cut -d_ -f1)
  stay=$(sort -n "$directory.flotilla-stay" | tail -n 1)
  printf -v name '%012d_%012d_%s_%.23sZ_%.8s_%s' $((10#0$serial + 1)) "$stay" "$BACKUP_COPY" "$(date -u +%FT%T.%N)" \
    "$(</proc/sys/kernel/random/uuid)" "${HOSTNAME//[^a-zA-Z0-9.-]/-}"
  begin "$name"
  # Without a pause, btrfs may miss an unsynced write and include a later one. A database of a known kind syncs what it needs.
  # The snapshot must write all cached changes, so most of them are written before the pause.
  case ${BACKUP_STOPPED:-}:${BACKUP_KIND:-files}:${BACKUP_MOUNTS:-} in
    yes:*) ;;
    *:files:* | *:freeze:* | *:*:*:*) [ -z "${BACKUP_TAG:-}" ] || { sync -f "$directory"; pause; } ;;
  esac
  btrfs subvolume snapshot -r "$directory" "$copies/.$name/data" >/dev/null
  resume
  holds_data "$copies/.$name/data" || fail backup-empty "$directory is empty"
  transfer push "$name" "$theirs"
  # A standby accepts only arguments that begin with a digit.
  local pins=0:${BACKUP_PINNED:-}
  at_keeper finish "$name" "$pins"
  trap - EXIT
  if [ "${BACKUP_STOPPED:-}" = yes ]; then
    # The local snapshot only makes a later transfer shorter.
    mv -T "$copies/.$name" "$copies/$name"
    return
  fi
  # This machine prunes last, and both keep at least two snapshots, so they share a snapshot even if a run is interrupted.
  finish "$name" "$pins"
  # The service may need much room at once, so the snapshots that the standby also has are deleted early.
  make_room 50 "$(comm -23 <(list_names) <(echo "$theirs"))"
  make_room 20
}

bring() { # NAME. The existing directory is set aside only after the snapshot has been received completely.
  local theirs new=0-restoring
  if [ ! -e "$copies/$1" ]; then
    theirs=$(at_keeper list_names)
    transfer pull "$1" "$theirs"
    finish "$1"
  fi
  hold "$1"
  begin $new
  btrfs subvolume snapshot "$copies/$1/data" "$copies/.$new/data" >/dev/null
  each_path complete_path "$copies/.$new/data"
  if has_data "$directory"; then mv -T "$directory" "$directory.before-$(date +%Y%m%dT%H%M%S)"; fi
  [ ! -e "$directory" ] || rmdir "$directory"
  mv -T "$copies/.$new/data" "$directory"
  rmdir "$copies/.$new"
  sync -f "$directory"
  echo "restored $directory from snapshot $1"
}

begin_empty() { # If the cluster knows of existing data, it does not let the service start with the empty directory.
  local mode=755 owner=0:0
  [ -z "${BACKUP_MOUNTS:-}" ] || [ ! -d "$directory" ] || return 0
  if [ -e "$directory" ]; then
    read -r mode owner < <(stat -c '%a %u:%g' "$directory")
    rmdir "$directory"
  fi
  btrfs subvolume create "$directory" >/dev/null
  chmod "$mode" "$directory"
  chown -h "$owner" "$directory"
  echo "no snapshot exists yet: starting with an empty $directory"
}

restore() {
  local name=
  mkdir -p "${problem%/*}"
  rm -f "$problem"
  expect_no_link "$directory"
  need_btrfs
  if [ -s "$RESTORE_REQUEST" ]; then # flotillactl backup restore
    use_requested_standby
    name=$(name_of "$(sed 1q "$RESTORE_REQUEST")")
    bring "$name"
    mv "$RESTORE_REQUEST" "$RESTORE_REQUEST.done"
  elif holds_data "$directory"; then
    need_subvolume
    echo "$directory already contains data: skipping the restore"
  else
    # Ignore snapshots from an earlier standby assignment to the same machine.
    [ -z "$BACKUP_COPY" ] || name=$(at_keeper list_names | awk -F_ -v copy="$BACKUP_COPY" '$3 == copy' | tail -n 1)
    if [ -n "$name" ]; then bring "$name"; else begin_empty; fi
  fi
}

list() { # in the JSON format of restic snapshots
  at_keeper list_names | awk -F_ '
    BEGIN { printf "[" }
    { printf "%s{\"short_id\":\"%s\",\"time\":\"%s\",\"hostname\":\"%s\",\"tags\":[\"stay-%s\"]}", (NR > 1 ? "," : ""), $5, $4, $6, $2 }
    END { print "]" }'
}

# Units keep their own copy of this script, so later releases must still serve these requests.
serve() {
  local request='^(all|[1-9][0-9]*) (list_names|receive|finish|send|measure|pack)( [0-9][0-9A-Za-z_:.-]*){0,2}$'
  [[ $* =~ $request ]] && [[ $2 = list_names || $# -ge 3 ]] || fail backup-store-denied "not a replication request"
  keep=${1#all}
  need_btrfs
  "$2" "${3:-}" "${4:-}"
}

case ${1:-} in
  serve) "$@" ;;
  save | restore)
    # A backup and a restore must not run at the same time.
    exec 9>>"$BACKUP_LOCK.btrfs"
    flock 9
    "$1" 9>&-
    ;;
  list) list ;;
  size)
    name=$(name_of "$2")
    at_keeper measure "$name"
    ;;
  fetch)
    name=$(name_of "$2")
    # In the mounted layout, a snapshot already has each directory under its full path.
    [ -z "${BACKUP_MOUNTS:-}" ] || directory=
    mkdir -p "$3$directory"
    at_keeper pack "$name" | tar -x --numeric-owner -C "$3$directory"
    ;;
  *) fail usage "btrfs-copy.sh save | restore | list | size ID | fetch ID DIRECTORY" ;;
esac
