# shellcheck shell=bash
# The built-in PrimaryHook= for PostgreSQL is one script, joined from the files of this folder. `serve` is the main process of an
# instance, and the cluster calls the other verbs. All of them run as root, and run PostgreSQL's programs as postgres.
#
#   $PG_DIRECTORY/pgdata          the database
#   $PG_DIRECTORY.replica/state   the variables below; outside the directory, so that no clone or backup copies them
#   $run                          exists while the unit runs: settings, role.conf, pgpass, order, problem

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
load_state() {
  local line
  disk='' promised=0 data='' epoch=0 born='' complete=yes
  [ -e "$PG_DIRECTORY.replica/state" ] || return 0
  # The parent directory may belong to postgres, which can then put links here.
  line=$(enter "$PG_DIRECTORY.replica"; dd if=state iflag=nofollow status=none)
  [ -n "$line" ] || fail postgresql-state "$PG_DIRECTORY.replica/state is empty or unreadable"
  read -r disk promised epoch complete data born <<<"$line"
}

save_state() (
  enter "$PG_DIRECTORY.replica"
  # Overwriting one short line in place is atomic, and works on a full disk.
  printf '%-200s\n' "$disk $promised $epoch $complete $data $born" | dd of=state oflag=nofollow conv=notrunc,fdatasync status=none
)

lock() {
  exec 9>>"$run/lock"
  flock 9
  load_state
}

birth() { stat -c %.9W "$PG_DIRECTORY/pgdata"; }

# Prints empty, foreign or own.
contents() {
  if [ ! -e "$PG_DIRECTORY/pgdata/PG_VERSION" ]; then echo empty
  elif [ -z "$data" ] || [ "$born" != "$(birth)" ]; then echo foreign
  elif [ "$complete" = no ]; then echo empty
  else echo own
  fi
}

as_postgres=(setpriv --reuid=postgres --regid=postgres --init-groups)

# postgresql_program NAME ARGUMENT...
postgresql_program() { (cd / && exec "${as_postgres[@]}" "$PG_PROGRAMS/$1" "${@:2}" 9>&-); }

# The user's settings for roles and databases must not affect these sessions.
session_options='-c search_path=pg_catalog -c statement_timeout=0 -c lock_timeout=0 -c synchronous_commit=local'

# sql CONNECTION STATEMENT...
sql() {
  local connection=$1 statement statements=()
  shift
  for statement; do statements+=(-c "$statement"); done
  PGOPTIONS=$session_options postgresql_program psql -XAtq -v ON_ERROR_STOP=1 -d "$connection" "${statements[@]}"
}

local_server() { echo "host=/run/postgresql port=$PG_PORT user=postgres dbname=postgres connect_timeout=5"; }

# primary_at HOST
primary_at() {
  echo "host=$1 port=$PG_PORT user=flotilla_replication dbname=postgres passfile=$run/pgpass connect_timeout=5" \
    "keepalives_idle=5 keepalives_interval=2 keepalives_count=3"
}

# standby_name EPOCH DISK names a standby and its replication slot. A standby that was not told of an epoch finds no slot in it.
standby_name() { echo "flotilla_$1_$2"; }

# write_role LINE... With a name that no standby has, a server that somebody promotes by hand acknowledges no write.
write_role() {
  printf '%s\n' "synchronous_standby_names = 'flotilla_none'" "primary_conninfo = ''" "primary_slot_name = ''" "$@" >"$run/role.new"
  mv "$run/role.new" "$run/role.conf"
}

# write_standby_role HOST
write_standby_role() {
  local name
  name=$(standby_name "$epoch" "$disk")
  write_role "primary_conninfo = '$(primary_at "$1") application_name=$name'" "primary_slot_name = '$name'"
}
