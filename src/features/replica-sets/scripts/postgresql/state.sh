# shellcheck shell=bash
# shellcheck disable=SC2034 # the other scripts use the variables
# The built-in PrimaryHook= for PostgreSQL is one script, joined from the files of this folder. `serve` is the main process of an
# instance, and the cluster calls the other verbs. All of them run as root, and run PostgreSQL's programs as postgres.
#
#   $PG_DIRECTORY/pgdata          the database
#   $PG_DIRECTORY.replica/state   the variables below; outside the directory, so that no clone or backup copies them
#   $run                          exists while the unit runs: settings, role.conf, pgpass, order, problem, and the markers
#     isolated                    the server has had no primary since its start
#     sealed                      what the last call found, if that was a seal
#     hung                        since when the server has been hung
#     raised, lower, lowered      see choose_limits
#     not-lowered                 the server does not start with its configured limits

set -euo pipefail
shopt -s inherit_errexit
export LC_ALL=C
run=/run/flotilla-primary/$FLOTILLA_UNIT

# disk      identifies this directory
# promised  the highest epoch of any order
# data      identifies the replica set's data
# epoch     of the primary that this instance last followed, or was
# born      the creation time of pgdata, which shows when somebody has replaced that directory
# complete  yes; no while a rebuild changes pgdata; recovering until the server has reached a consistent state after a rebuild
#
# Stored files may lack the second line.
# standby_epoch  the last epoch in which this instance followed a primary
# ran_outside    yes if somebody has run the server by hand since, so that it may have commits that no standby has
load_state() {
  local line
  disk='' promised=0 data='' epoch=0 born='' complete=yes standby_epoch='' ran_outside=no
  [ -e "$PG_DIRECTORY.replica/state" ] || return 0
  # The parent directory may belong to postgres, which can then put links here.
  line=$(enter "$PG_DIRECTORY.replica"; exec dd if=state iflag=nofollow status=none)
  [ -n "$line" ] || fail postgresql-state "$PG_DIRECTORY.replica/state is empty or unreadable"
  read -r disk promised epoch complete data born <<<"$line"
  [[ $line != *$'\n'* ]] || read -r ran_outside standby_epoch <<<"${line#*$'\n'}"
}

save_state() (
  enter "$PG_DIRECTORY.replica"
  # Overwriting one sector in place is atomic, and works on a full disk.
  printf '%-200s\n' "$disk $promised $epoch $complete $data $born" "$ran_outside $standby_epoch" |
    dd of=state bs=512 iflag=fullblock oflag=nofollow conv=notrunc,fdatasync status=none
)

# lock [SECONDS]
lock() {
  exec 9>>"$run/lock"
  flock ${1:+-w "$1"} 9 || fail postgresql-hung "an earlier call has not ended: the disk may hang"
  load_state
}

# remove_marker NAME starts no process in the usual case, because clients wait for some callers.
remove_marker() { [ ! -e "$run/$1" ] || rm -f "$run/$1"; }

birth() { stat -c %.9W "$PG_DIRECTORY/pgdata"; }

# Prints empty, foreign or own. Some versions of stat print no fraction of a second.
contents() {
  if [ ! -e "$PG_DIRECTORY/pgdata/PG_VERSION" ]; then echo empty
  elif [ -z "$data" ] || [ "${born%.*}" != "$(stat -c %W "$PG_DIRECTORY/pgdata")" ]; then echo foreign
  elif [ "$complete" = no ]; then echo empty
  # Somebody has promoted this standby.
  elif [ "$standby_epoch" = "$epoch" ] && [ ! -e "$PG_DIRECTORY/pgdata/standby.signal" ]; then echo foreign
  else echo own
  fi
}

as_postgres=(setpriv --reuid=postgres --regid=postgres --init-groups)

# postgresql_program NAME ARGUMENT...
postgresql_program() { (cd / && exec "${as_postgres[@]}" "$PG_PROGRAMS/$1" "${@:2}" 9>&-); }

# The user's settings for roles and databases must not affect these sessions.
session_settings=(search_path=pg_catalog statement_timeout=0 lock_timeout=0 default_transaction_read_only=off
  'default_transaction_isolation=read\ committed' client_min_messages=error)
# Only a superuser may set these. The statements contain a password.
local_settings=(role=none log_statement=none log_min_duration_statement=-1 log_min_duration_sample=-1 log_transaction_sample_rate=0
  log_min_error_statement=panic log_error_verbosity=terse pg_stat_statements.track_utility=off password_encryption=scram-sha-256)

# sql SECONDS CONNECTION STATEMENT... exits with 2 if the connection fails, and with 124 after the time.
sql() (
  cd /
  PGOPTIONS=${session_settings[*]/#/-c } timeout --foreground "$1" "${as_postgres[@]}" "$PG_PROGRAMS/psql" -XAtq -v ON_ERROR_STOP=1 \
    -v VERBOSITY=terse -d "$2" 9>&- < <(printf '%s\n;\n' "${@:3}")
)

# local_sql SECONDS STATEMENT... runs the statements on the server of this unit, and on no other one that has its port.
local_sql() {
  local status=0 session_settings=("${session_settings[@]}" "${local_settings[@]}")
  set -- "$1" "DO \$\$ BEGIN IF current_setting('config_file') <> '$run/postgresql.conf' THEN
    RAISE 'port $PG_PORT belongs to the server in %', current_setting('data_directory'); END IF; END \$\$" \
    'SET synchronous_commit = local' "${@:2}"
  sql "$1" "$(local_server)" "${@:2}" || status=$?
  [ "$status" = 2 ] || return "$status"
  # Replication connections have their own slots, which clients do not exhaust.
  sql "$1" "$(local_server) replication=database" "${@:2}"
}

# single_user DIRECTORY DATABASE STATEMENT... prints the rows that begin with "flotilla ". No client can connect meanwhile, and an
# error ends the server with a clean shutdown.
# shellcheck disable=SC2154 # serve.sh sets server_arguments
single_user() {
  printf '%s;\n\n' "${@:3}" |
    postgresql_program postgres --single -j -D "$1/pgdata" "${server_arguments[@]}" "${local_settings[@]/#/--}" -c archive_mode=off \
      -c synchronous_commit=local -c exit_on_error=on -c statement_timeout=0 -c default_transaction_read_only=off \
      -c log_destination=stderr -c log_line_prefix= -c log_min_messages=fatal -- "$2" |
    sed -nE 's/^(backend> )*flotilla //p'
}

# drop_slots FROM_CLAUSE is a statement that drops these slots. A receiver takes its slot again within milliseconds.
drop_slots() {
  echo "DO \$\$ BEGIN LOOP BEGIN
    PERFORM pg_terminate_backend(active_pid) $1 AND active;
    PERFORM pg_drop_replication_slot(slot_name) $1;
    EXIT;
  EXCEPTION WHEN object_in_use THEN
    IF clock_timestamp() > now() + interval '2 s' THEN RAISE; END IF;
    PERFORM pg_sleep(0.005);
  END; END LOOP; END \$\$"
}

# Whether the process in a row of pg_stat_activity, as the startup process, waits for a query.
is_conflict="(wait_event_type IN ('Lock', 'BufferPin') OR wait_event LIKE 'RecoveryConflict%')"

local_server() { echo "host=/run/postgresql port=$PG_PORT user=postgres dbname=postgres"; }

# primary_at HOST
primary_at() {
  echo "host=$1 port=$PG_PORT user=flotilla_replication dbname=postgres passfile=$run/pgpass connect_timeout=5" \
    "keepalives_idle=5 keepalives_interval=2 keepalives_count=3"
}

# standby_name EPOCH DISK names a standby and its replication slot. A standby that was not told of an epoch finds no slot in it.
standby_name() { printf %s "flotilla_$1_$2"; }

# write_role LINE... With a name that no standby has, a server that somebody promotes by hand acknowledges no write.
write_role() {
  printf '%s\n' "synchronous_standby_names = 'flotilla_none'" "primary_conninfo = ''" "primary_slot_name = ''" "$@" >"$run/role.new"
  mv "$run/role.new" "$run/role.conf"
}

# write_standby_role HOST
write_standby_role() {
  local name
  name=$(standby_name "$epoch" "$disk")
  remove_marker isolated
  write_role "primary_conninfo = '$(primary_at "$1") application_name=$name'" "primary_slot_name = '$name'"
}
