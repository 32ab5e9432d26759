# shellcheck shell=sh
# `flotillactl backup restore UNIT --into OTHER`. `send` runs in the environment of UNIT, and all other steps in that of OTHER.
# The leader relays the files from `send` to `receive`, so neither side gets the credentials of the other.
#
# The stream is a line "BYTES UID", followed by a tar archive of the directories 0, 1... and, last, the file `complete`.
# DIRECTORY.incoming-ATTEMPT holds data/ (the new directory), origin (what it is a copy of) and before (where the old one went).

is_replica_set() { [ "${1%@.service}" != "$1" ]; }

# uid_of SERVICE prints the UID of its User=, or nothing if systemd allocates one at each start.
uid_of() {
  if is_replica_set "$1"; then echo 0; return; fi
  [ "$(property "$1" DynamicUser)" != yes ] || return 0
  user=$(property "$1" User)
  case $user in *[!0-9]*) id -u -- "$user" ;; *) echo "${user:-0}" ;; esac
}

# A snapshot that was taken just after a failover needs a part of its predecessor, which only this side can read.
join_bridge() (
  # shellcheck disable=SC2317 # the hook calls it; the receiver replays the WAL
  postgresql_restore() { :; }
  postgresql_replicated_restore "$SCRATCH/copy" "$1"
)

add_to_archive() {
  mv -T "$SCRATCH/copy$1" "$SCRATCH/out/$number"
  number=$((number + 1))
}

# send SERVICE SNAPSHOT TIME [names OWNER...]. With names, the receiver gives the files to its own accounts of the same names.
# An OWNER is "user" or "group", followed by a line of tar's map for an ID of the snapshot.
send() {
  # shellcheck disable=SC2034 # `fetch` reads $id
  id=$2 number=0
  exec 3>&1 >&2
  mkdir -m 700 "$SCRATCH" "$SCRATCH/out"
  exec 9>>"$BACKUP_LOCK"
  flock -s 9
  method open
  expect_room_for_snapshot
  fetch
  exec 9>&-
  [ "$SAVED_KIND" != postgresql-replicated ] || join_bridge "$3"
  each_path add_to_archive
  cd "$SCRATCH/out" || exit
  : >complete
  uid=$(uid_of "$1")
  echo "$(du -s -B1 . | cut -f1) $uid" >&3
  if [ "${4:-}" = names ]; then
    shift 4
    for kind in user group; do printf '%s\n' "$@" | sed -n "s/^$kind //p" >"../$kind.map"; done
    set -- --owner-map=../user.map --group-map=../group.map
  else set -- --numeric-owner
  fi
  # Point-in-time recovery compares modification times, which only this format keeps exactly.
  tar -c --format=posix --sparse "$@" --acls --xattrs -- [0-9]* complete >&3
}

# begin_step ATTEMPT SERVICE RESTORE_UNIT LOCK_SECONDS
begin_step() {
  directory=$BACKUP_DIRECTORY work=$BACKUP_DIRECTORY.incoming-$1 service=$2 restorer=$3
  exec 8>>"$BACKUP_LOCK.into"
  flock -w "$4" 8 || fail restore-busy "another snapshot is being restored into $service"
}

expect_replaceable() {
  expect_no_link "$directory"
  ! mountpoint -q "$directory" || fail restore-mount-point "$directory is a mount point: back up a subdirectory instead"
  [ ! -L "$directory" ] || fail backup-link "$directory is a symbolic link: specify its target instead"
  [ -n "$restorer" ] || return 0
  # The restore unit would take the copy for outdated data, and set it aside.
  newest=$(setting "$restorer" FLOTILLA_NEWEST)
  read_placement "$directory"
  [ "${placement:?}" -ge "${newest:-0}" ] || fail restore-not-home "$service has not run on this machine with its latest data"
}

expect_stopped() {
  case $(property "$service" ActiveState) in
    inactive | failed) ;;
    *) fail restore-running "$service was started during the restore" ;;
  esac
}

# staged_path PATH prints where a declared directory is in the new directory.
staged_path() { echo "$work/data${BACKUP_MOUNTS:+$1}"; }

take_from_archive() {
  staged=$(staged_path "$1")
  mkdir -p "${staged%/*}"
  mv -T "$parts/$number" "$staged"
  number=$((number + 1))
}

# Reads the archive from file descriptor 5.
unpack() {
  # The directories are only renamed afterwards, so they must arrive in their final subvolume.
  if [ -n "${BACKUP_MOUNTS:-}" ]; then
    make_dataset "$work/data"
    parts=$work/data/.incoming
    mkdir "$parts"
  else
    parts=$work
    make_dataset "$parts/0"
  fi
  tar -x --acls --xattrs --xattrs-include='user.*' --xattrs-include=security.capability -C "$parts" <&5
  rm "$parts/complete" || fail restore-incomplete "the transfer of the snapshot ended early"
  number=0
  each_path take_from_archive
  [ "$parts" = "$work" ] || rmdir "$parts"
}

# change_owner SOURCE_UID. Between services of the same user the owners stay, because a container has users of its own.
change_owner() {
  ! is_replica_set "$service" || return 0
  uid=$(uid_of "$service")
  [ -z "$uid" ] || [ "$uid" != "$1" ] || return 0
  group=$(property "$service" Group)
  data_paths | while read -r path; do
    if [ -n "$uid" ]; then owner=$uid:${group:-$(id -g -- "$uid" || echo "$uid")}
    elif [ -d "$path" ]; then owner=$(stat -c %u:%g "$path")
    else owner=0:0
    fi
    chown -hR -- "$owner" "$(staged_path "$path")"
  done
}

# The settings of the source may name its archive, its standbys or its directory. The copy gets those of the former database.
# Subscriptions would consume the changes that are meant for the source.
detach_postgresql() {
  own='^\s*(archive_(mode|command|library|cleanup_command)|restore_command|primary_(conninfo|slot_name)|synchronous_standby_names'
  own=$own'|data_directory|(hba|ident|external_pid)_file|port|listen_addresses|unix_socket_directories)\b'
  former=$(first_path)/pgdata
  hand_over postgres: "$work"
  rm -rf copy copy.new wal settings bridge
  confined postgres sh -ec 'rm -rf pgdata/standby.signal pgdata/postmaster.pid pgdata/pg_replslot/*'
  confined postgres find pgdata/ -maxdepth 2 -type f -name '*.conf' ! -name 'pg_*.conf' -exec sed -i -E "/$own/Id" {} +
  settings=$(for file in "$former/postgresql.conf" "$former"/conf.d/*.conf "$former/postgresql.auto.conf"; do
    [ ! -e "$file" ] || confined postgres sed -nE "/$own/Ip" "$file" || exit
  done)
  printf '\n%s\n' "$settings" 'max_logical_replication_workers = 0' | confined postgres sh -c 'cat >>pgdata/postgresql.auto.conf'
}

# rebuild KIND HOOK TIME turns the snapshot into the service's data. HOOK is no if the snapshot holds the database itself.
rebuild() (
  cd "$(staged_path "$(first_path)")" || exit
  if [ "$2" = no ]; then :
  elif [ -n "${RESTORE_AFTER:-}" ]; then BACKUP_DIRECTORY=$PWD RESTORE_REQUEST=/dev/null /bin/sh -ec "$RESTORE_AFTER"
  else hook "$1" restore "$work" "$3"
  fi
  case $1 in postgresql | '') [ ! -e pgdata/PG_VERSION ] || detach_postgresql ;; esac
  sync -f .
)

# receive ATTEMPT SERVICE RESTORE_UNIT ORIGIN KIND HOOK TIME prepares the new directory while the service runs.
receive() {
  begin_step "$1" "$2" "$3" 0
  expect_replaceable
  rm -rf "$directory".incoming-*
  read -r need source_uid <&5 || fail restore-incomplete "no snapshot was sent"
  await_volume "$directory"
  mkdir -p "${directory%/*}"
  ! is_in_volume "$directory" || BACKUP_DIRECTORY=$directory grow_volume_for "$need"
  expect_room restore-no-room "${directory%/*}/" "$need"
  trap 'fail backup-interrupted "stopped by systemd"' TERM
  trap 'rm -rf "$work"' EXIT
  mkdir -m 700 "$work"
  unpack
  exec 5<&-
  change_owner "$source_uid"
  # Such a hook may change more than its working directory, so it waits until the service has stopped.
  if [ "$6" = yes ] && [ -n "${RESTORE_AFTER:-}" ] && [ "${RESTORE_VERIFY:-}" != yes ]; then echo "$5" >"$work/deferred"
  else rebuild "$5" "$6" "$7"
  fi
  sync -f "$work"
  durable_write "$work/origin" echo "$4"
  trap - EXIT
}

# The restore unit mounts the directories again when it next starts.
release_directory() {
  expect_stopped
  [ -z "$restorer" ] || systemctl stop -- "$restorer"
  unmount_paths
}

# The hook of a replica set swaps in DIRECTORY.staged. Prints the origin of the data.
stage_for_replica_set() {
  rm -rf "$directory.staged"
  durable_rename "$work/data" "$directory.staged"
  cat "$work/origin"
  rm -rf "$work"
}

# swap ATTEMPT SERVICE RESTORE_UNIT. The marker stays where it is, and so describes the new directory.
swap() {
  begin_step "$@" 60
  [ -e "$work/origin" ] || fail restore-lost "the copy is not on this machine"
  # The request was repeated.
  [ -e "$work/data" ] || return 0
  if is_replica_set "$service"; then stage_for_replica_set; return; fi
  expect_replaceable
  expect_stopped
  [ ! -e "$work/deferred" ] || rebuild "$(cat "$work/deferred")" yes ''
  release_directory
  # A request that an interrupted restore has left would replace the copy at the next start.
  [ -z "$restorer" ] || rm -f "/run/flotilla-restore/$restorer"
  trap '' TERM
  name_aside "$directory"
  before=${aside:?}
  # An interrupted attempt may have renamed the directory already.
  if [ -e "$directory" ] || [ ! -e "$work/before" ]; then durable_write "$work/before" echo "$before"; fi
  [ ! -e "$directory" ] || mv -T "$directory" "$before"
  mv -T "$work/data" "$directory"
  accept_data
  sync -f "$work" "${directory%/*}/"
}

# keep ATTEMPT SERVICE RESTORE_UNIT prints the origin of the data with which the service has started.
keep() {
  begin_step "$@" 60
  if [ ! -e "$work/before" ] || [ -e "$work/data" ]; then fail restore-lost "the copy is not on this machine"; fi
  cat "$work/origin"
  rm -rf "$work"
}

# revert ATTEMPT SERVICE RESTORE_UNIT undoes all earlier steps. A copy that the service may have changed is kept.
revert() {
  [ -e "$BACKUP_DIRECTORY.incoming-$1" ] || return 0
  begin_step "$@" 600
  if [ -e "$work/before" ]; then
    before=$(cat "$work/before")
    trap '' TERM
    if [ ! -e "$work/data" ]; then
      release_directory
      mv -T "$directory" "$work/data"
    fi
    [ ! -e "$before" ] || mv -T "$before" "$directory"
    rm "$work/before"
    rm -rf --one-file-system "$directory.failed-restore"
    mv -T "$work/data" "$directory.failed-restore"
    sync -f "${directory%/*}/"
  fi
  rm -rf "$work"
}
