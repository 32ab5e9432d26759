# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # state.sh has the variables
# The orders that need a stopped server. `serve` runs them, so they end with the unit, and outlast a change of leader.

# rebuild METHOD EPOCH DATA [HOST]
rebuild() {
  local method=$1 host=${4:-} next=$PG_DIRECTORY.new
  order_epoch=$2 order_data=$3
  load_state
  rm -rf "$next"
  case $method in
    create)
      (prepare "$next" "$PG_PROGRAMS" ${PG_PASSWORD_FILE:+"$PG_PASSWORD_FILE"})
      add_replication_role "$next"
      swap_in "$next" keep
      ;;
    adopt)
      add_replication_role "$PG_DIRECTORY"
      preserve_unlogged
      set_pool_dataset_aside
      ;;
    staged)
      # The directory is gone if an earlier attempt was interrupted after the swap.
      if [ ! -e "$PG_DIRECTORY/.staged" ] || [ -e "$PG_DIRECTORY.staged" ]; then
        add_replication_role "$PG_DIRECTORY.staged"
        "${as_postgres[@]}" touch "$PG_DIRECTORY.staged/.staged"
        swap_in "$PG_DIRECTORY.staged" keep
      fi
      ;;
    # Only a former primary has writes beyond the fork, and only under the cluster were they never acknowledged.
    rewind) if [ "$standby_epoch" = "$epoch" ] || [ "$ran_outside" = yes ]; then clone "$host" "$next" keep; else rewind "$host"; fi ;;
    clone) clone "$host" "$next" discard ;;
    replace) clone "$host" "$next" keep ;;
  esac
  "${as_postgres[@]}" rm -f "$PG_DIRECTORY/pgdata/postmaster.opts"
  "${as_postgres[@]}" touch "$PG_DIRECTORY/pgdata/standby.signal"
  # save_state overwrites its file in place, which commits no other change of the file system.
  sync -f "$PG_DIRECTORY"
  lock
  data=$order_data epoch=$order_epoch born=$(birth) complete=yes ran_outside=no standby_epoch=''
  [ -z "$host" ] || complete=recovering standby_epoch=$epoch
  save_state
  rm -f "$PG_DIRECTORY/.staged"
  # Without this file the server starts detached, and the incomplete data are discarded.
  [ -z "$host" ] || echo "$host" >"$run/recover-from"
}

mark_incomplete() {
  lock
  complete=no
  save_state
  exec 9>&-
}

# may_discard keep|discard. Only the remains of a rebuild, and a log that the cluster has found obsolete, are ever deleted.
may_discard() {
  case $(contents) in
    own) [ "$1" = discard ] ;;
    empty) [ "$complete" = no ] ;;
    *) false ;;
  esac
}

# swap_in DIRECTORY keep|discard
swap_in() {
  local old
  old=$PG_DIRECTORY.before-$(date +%Y%m%dT%H%M%S)
  sync -f "$1"
  if has_data "$PG_DIRECTORY" && ! may_discard "$2"; then durable_rename "$PG_DIRECTORY" "$old"; fi
  mark_incomplete
  rm -rf --one-file-system "$PG_DIRECTORY"
  durable_rename "$1" "$PG_DIRECTORY"
}

# add_replication_role DIRECTORY
add_replication_role() {
  [ -e "$1/pgdata/PG_VERSION" ] || fail postgresql-unknown "$1 contains no database"
  (adopt "$1")
  "${as_postgres[@]}" rm -f "$1"/pgdata/{standby,recovery}.signal
  single_user "$1" postgres "$(replication_role_statements)"
}

# primary_sql HOST STATEMENT uses a replication connection, because clients may have exhausted the others.
primary_sql() { sql 0 "$(primary_at "$1") replication=database" "$2"; }

# expect_primary HOST. Data from another epoch would be ranked wrongly in the next election.
expect_primary() {
  local names
  names=$(primary_sql "$1" "SELECT current_setting('synchronous_standby_names') WHERE NOT pg_is_in_recovery()" 2>&1) ||
    fail postgresql-unreachable "cannot connect to the primary at $1:$PG_PORT (check the template's clients parameter): $(head -n 1 <<<"${names##*failed: }")"
  [[ $names = *"$(standby_name "$order_epoch" "$disk")"* ]] || fail postgresql-not-primary "$1 is no longer the primary"
}

rewind() {
  local output
  expect_primary "$1"
  # Until its first checkpoint a new primary shows the old timeline, and pg_rewind would find nothing to do.
  primary_sql "$1" CHECKPOINT
  mark_incomplete
  output=$(postgresql_program pg_rewind -D "$PG_DIRECTORY/pgdata" --source-server="$(primary_at "$1")" 2>&1) ||
    fail postgresql-rewind "${output##*$'\n'}"
  echo "$output"
  [[ $output != *'no rewind required'* ]] || fail postgresql-rewind "pg_rewind did not find the diverged WAL"
  has_contiguous_wal || fail postgresql-rewind "the primary no longer has the WAL since the fork"
  expect_primary "$1"
}

# Without a segment, the rewound server would wait forever for a consistent state.
has_contiguous_wal() {
  local pgdata=$PG_DIRECTORY/pgdata first size per_log name number expected=''
  first=$("${as_postgres[@]}" sed -nE 's/^START WAL LOCATION.*file .{8}(.{16})\)$/\1/p' "$pgdata/backup_label")
  read_control
  size=$(control_value 'Bytes per WAL segment' '[1-9][0-9]*')
  per_log=$((0x100000000 / size))
  for name in $(cd / && "${as_postgres[@]}" find "$pgdata/pg_wal/" -maxdepth 1 -printf '%f\n' | grep -xE '[0-9A-F]{24}' | cut -c9- | sort -u); do
    [[ ! $name < $first ]] || continue
    number=$((0x${name:0:8} * per_log + 0x${name:8}))
    [ "$name" = "$first" ] || [ "$number" = "$expected" ] || return 1
    expected=$((number + 1))
  done
  [ -n "$expected" ]
}

# clone HOST DIRECTORY keep|discard. If there is room, the present data remain usable until the clone is complete.
clone() {
  local used=0 needed=0 free
  expect_primary "$1"
  [ ! -e "$PG_DIRECTORY" ] || used=$(du -sk "$PG_DIRECTORY" | cut -f1)
  free=$(df -k --output=avail "$PG_DIRECTORY.replica" | tail -n 1)
  if may_discard "$3" && { [ "$complete" = no ] || [ "$free" -lt $((2 * used)) ]; }; then
    mark_incomplete
    rm -rf --one-file-system "$PG_DIRECTORY"
  elif [ -e "$PG_DIRECTORY/pgdata" ]; then
    needed=$(du -sk --exclude=pg_wal "$PG_DIRECTORY/pgdata" | cut -f1)
    [ "$free" -ge "$needed" ] ||
      fail postgresql-space "no room for a clone beside $PG_DIRECTORY, which may hold commits and is kept: free $((needed / 1024 + 1)) MB, or move that directory away"
  fi
  (enter_new "$2")
  postgresql_program pg_basebackup -d "$(primary_at "$1")" -D "$2/pgdata" --checkpoint=fast --no-manifest --no-sync
  expect_primary "$1"
  swap_in "$2" "$3"
}
