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
    adopt) add_replication_role "$PG_DIRECTORY" ;;
    staged)
      # The directory is gone if an earlier attempt was interrupted after the swap.
      if [ ! -e "$PG_DIRECTORY/.staged" ] || [ -e "$PG_DIRECTORY.staged" ]; then
        add_replication_role "$PG_DIRECTORY.staged"
        "${as_postgres[@]}" touch "$PG_DIRECTORY.staged/.staged"
        swap_in "$PG_DIRECTORY.staged" keep
      fi
      ;;
    rewind) rewind "$host" ;;
    clone) clone "$host" "$next" discard ;;
    replace) clone "$host" "$next" keep ;;
  esac
  lock
  data=$order_data epoch=$order_epoch born=$(birth) complete=yes
  [ -z "$host" ] || complete=recovering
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
  if has_data "$PG_DIRECTORY" && ! may_discard "$2"; then mv -T "$PG_DIRECTORY" "$old"; fi
  mark_incomplete
  rm -rf --one-file-system "$PG_DIRECTORY"
  mv -T "$1" "$PG_DIRECTORY"
  sync -f "$PG_DIRECTORY"
}

# add_replication_role DIRECTORY. In single-user mode no client can connect, and no write can be acknowledged.
add_replication_role() {
  local secret
  [ -e "$1/pgdata/PG_VERSION" ] || fail postgresql-unknown "$1 contains no database"
  (adopt "$1")
  "${as_postgres[@]}" rm -f "$1"/pgdata/{standby,recovery}.signal
  secret=$(cut -d: -f5 "$run/pgpass")
  postgresql_program postgres --single -D "$1/pgdata" "${server_arguments[@]}" -c archive_mode=off -c synchronous_commit=local \
    -c exit_on_error=on -c log_statement=none -c log_min_error_statement=panic -c password_encryption=scram-sha-256 postgres >/dev/null <<END
DO \$\$ BEGIN IF to_regrole('flotilla_replication') IS NULL THEN CREATE ROLE flotilla_replication; END IF; END \$\$
ALTER ROLE flotilla_replication LOGIN REPLICATION PASSWORD '$secret'
GRANT pg_checkpoint TO flotilla_replication
GRANT CONNECT ON DATABASE postgres TO flotilla_replication
GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean) TO flotilla_replication
GRANT EXECUTE ON FUNCTION pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) TO flotilla_replication
END
}

# expect_primary HOST. Data from another epoch would be ranked wrongly in the next election.
expect_primary() {
  local names
  names=$(sql "$(primary_at "$1")" "SELECT current_setting('synchronous_standby_names') WHERE NOT pg_is_in_recovery()") ||
    fail postgresql-unreachable "cannot connect to the primary at $1:$PG_PORT; the template's clients parameter must include all machines"
  [[ $names = *"$(standby_name "$order_epoch" "$disk")"* ]] || fail postgresql-not-primary "$1 is no longer the primary"
}

rewind() {
  local output
  expect_primary "$1"
  # Until its first checkpoint a new primary shows the old timeline, and pg_rewind would find nothing to do.
  sql "$(primary_at "$1")" CHECKPOINT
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
  size=$(postgresql_program pg_controldata "$pgdata" | sed -n 's/^Bytes per WAL segment: *//p')
  # Arithmetic would run the commands in other text.
  [[ $size =~ ^[1-9][0-9]*$ ]] || fail postgresql-control "pg_controldata reports no valid WAL segment size for $pgdata"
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
  local used=0 free
  expect_primary "$1"
  [ ! -e "$PG_DIRECTORY" ] || used=$(du -sk "$PG_DIRECTORY" | cut -f1)
  free=$(df -k --output=avail "$PG_DIRECTORY.replica" | tail -n 1)
  if may_discard "$3" && { [ "$complete" = no ] || [ "$free" -lt $((2 * used)) ]; }; then
    mark_incomplete
    rm -rf --one-file-system "$PG_DIRECTORY"
  fi
  (enter_new "$2")
  postgresql_program pg_basebackup -d "$(primary_at "$1")" -D "$2/pgdata" --checkpoint=fast --no-manifest --no-sync
  expect_primary "$1"
  swap_in "$2" "$3"
}
