# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # the scripts of this folder share their variables
# The main process of an instance. It runs the server, always as a standby, and stops it for the orders of the hook.

# serve ARGUMENT... passes the arguments to postgres.
serve() {
  server_arguments=("$@") child='' is_server='' is_stopping=''
  refuse_role_settings "$@"
  set_up
  # Job control gives each child a process group, and the default action for SIGINT.
  set -m
  trap 'is_stopping=yes; stop_child' INT TERM
  trap stop_child USR1
  trap reload HUP
  echo 2 >"$run/version"
  echo $$ >"$run/pid"
  while [ -z "$is_stopping" ]; do
    load_state
    [ -z "$data" ] || stop_other_server
    if [ -e "$run/order" ]; then obey
    elif (lock; prepare_start); then
      run_child server start_server
      [ -n "$is_stopping" ] || [ -e "$run/order" ] || keep_limits || exit $((status ? status : 1))
    else run_child task sleep 60
    fi
  done
}

set_up() {
  local version
  PG_PROGRAMS=${PG_PROGRAMS:-$(find_programs "$PG_DIRECTORY")}
  PG_DATABASE_FILES=${PG_DATABASE_FILES:-} PG_PASSWORD_FILE=${PG_PASSWORD_FILE:-}
  check_database_files
  [ -x "$PG_PROGRAMS/postgres" ] ||
    fail postgresql-missing "$PG_PROGRAMS/postgres not found on this machine: install PostgreSQL, or set the template's programs parameter"
  version=$(major_version "$PG_PROGRAMS")
  [ "$version" -ge 15 ] || fail postgresql-version "replication requires PostgreSQL 15 or later, but $PG_PROGRAMS contains version $version"
  copy_from_pool
  if [ -L "$PG_DIRECTORY" ] || mountpoint -q "$PG_DIRECTORY"; then
    fail postgresql-directory "$PG_DIRECTORY is a link or a mount point: use a subdirectory instead"
  fi
  install -d -o postgres -g postgres -m 2775 /run/postgresql
  mkdir -p "$PG_DIRECTORY.replica"
  load_state
  if [ -z "$disk" ]; then
    disk=$(od -An -N8 -tx1 /dev/urandom | tr -d ' ')
    save_state
    sync -f "$PG_DIRECTORY.replica"
  fi
  rm -rf "$PG_DIRECTORY.new"
  declare -p PG_DIRECTORY PG_PROGRAMS PG_PORT PG_DATABASE_FILES PG_PASSWORD_FILE >"$run/settings"
}

# Succeeds if the server has failed to start with lower limits, for example because of prepared transactions. It is then promoted
# with the present ones.
keep_limits() {
  [ -e "$run/lowered" ] && [ -e "$PG_DIRECTORY/pgdata/standby.signal" ] && touch "$run/not-lowered"
}

stop_child() {
  [ -n "$child" ] || return 0
  # A hung server would not shut down. When this process has ended, systemd kills the others.
  if [ -e "$run/hung" ] && [ $((EPOCHSECONDS - $(<"$run/hung"))) -ge 5 ]; then echo 'killing the server, which hangs' && exit 0; fi
  # SIGINT asks PostgreSQL for a fast shutdown. The child may have ended a moment ago.
  if [ "$is_server" = server ]; then kill -INT "$child"; else kill -TERM -- "-$child"; fi 2>/dev/null || true
}

reload() {
  [ "$is_server" = server ] && [ -n "$child" ] || return 0
  write_hba
  kill -HUP "$child"
}

# run_child server|task COMMAND... runs the command until it ends or an order arrives, and sets $status.
run_child() {
  is_server=$1
  "${@:2}" &
  child=$!
  if [ -n "$is_stopping" ] || [ -e "$run/order" ]; then stop_child; fi
  # A signal ends `wait` early.
  while status=0; wait "$child" || status=$?; kill -0 "$child" 2>/dev/null; do :; done
  child=''
}

obey() {
  local order
  (flock 9; mv "$run/order" "$run/rebuilding") 9>>"$run/lock"
  read -ra order <"$run/rebuilding"
  rm -f "$run/recover-from"
  if [ "${order[0]}" != restart ]; then
    echo "rebuilding the database: ${order[0]}"
    run_child task rebuild_and_log "${order[@]}"
    if [ "$status" = 0 ]; then rm -f "$run/problem"
    elif [ ! -e "$run/order" ]; then
      echo "${order[0]} failed: $(grep -v -e '^pg_basebackup: removing' "$run/rebuild.log" | tail -n 1)" >"$run/problem"
      rm -rf "$PG_DIRECTORY.new"
      run_child task sleep 3
    fi
  fi
  rm "$run/rebuilding"
}

# The tee of uutils 0.8 would end at the first pause, and the rebuild with it.
rebuild_and_log() { rebuild "$@" 2>&1 | { sed -u "w $run/rebuild.log" || cat; }; }

# Fails if there is nothing to start. It runs in a condition, where a failing command does not end the script.
prepare_start() {
  if [ "$complete" = recovering ] && [ ! -e "$run/recover-from" ]; then
    complete=no
    save_state
  fi
  [ "$(contents)" = own ] && notice_outside_run && [ "$(contents)" = own ] || return 1
  if [ -e "$run/recover-from" ]; then write_standby_role "$(<"$run/recover-from")"; else write_role && touch "$run/isolated"; fi
  rm -f "$run/recover-from" "$run/lowered" "$run/hung"
  [ ! -e "$run/lower" ] || mv "$run/lower" "$run/lowered"
  [ -z "${PG_STANDALONE:-}" ] || write_role "synchronous_standby_names = ''"
}

# Records what somebody has done with the data while the unit did not run the server.
notice_outside_run() {
  local pgdata=$PG_DIRECTORY/pgdata
  [ "$complete" = yes ] || return 0
  if [ "$standby_epoch" = "$epoch" ]; then
    # The standby has run as a primary, or its WAL was reset. Without the file, its data are foreign.
    read_control
    [[ ! $control =~ cluster\ state:\ *(shut\ down|shutting\ down|in\ production)$'\n' ]] || "${as_postgres[@]}" rm "$pgdata/standby.signal"
  elif [ -s "$pgdata/postmaster.opts" ] && ! "${as_postgres[@]}" grep -qF "config_file=$run/" "$pgdata/postmaster.opts"; then
    ran_outside=yes
    save_state
  fi
}

write_hba() {
  {
    echo 'local all,replication postgres peer'
    echo 'host postgres,replication flotilla_replication all scram-sha-256'
    if [ -n "${PG_HBA_FILE:-}" ]; then cat "$PG_HBA_FILE"; else "${as_postgres[@]}" cat "$PG_DIRECTORY/pgdata/pg_hba.conf"; fi
  } >"$run/hba.new"
  mv "$run/hba.new" "$run/pg_hba.conf"
}

start_server() {
  local pgdata=$PG_DIRECTORY/pgdata owned="^\\s*($role_settings)\\b" command settings
  adopt "$PG_DIRECTORY"
  # ALTER SYSTEM overrides role.conf.
  if "${as_postgres[@]}" grep -qsiE "$owned" "$pgdata/postgresql.auto.conf"; then "${as_postgres[@]}" sed -i -E "/$owned/Id" "$pgdata/postgresql.auto.conf"; fi
  "${as_postgres[@]}" touch "$pgdata/standby.signal"
  # `flotillactl uninstall` leaves the primary as a single server, whose archived WAL nothing would remove.
  if [ -n "${PG_STANDALONE:-}" ]; then
    "${as_postgres[@]}" rm "$pgdata/standby.signal"
    server_arguments+=(-c archive_mode=off)
  fi
  write_hba
  printf "include '%s'\n" "${pgdata//\'/\'\'}/postgresql.conf" "$run/role.conf" >"$run/postgresql.conf"
  command=("${as_postgres[@]}" "$PG_PROGRAMS/postgres" -D "$pgdata" -k /run/postgresql "${server_arguments[@]}" -p "$PG_PORT"
    -c config_file="$run/postgresql.conf" -c hba_file="$run/pg_hba.conf" -c data_directory="$pgdata")
  choose_limits "${command[@]}"
  # The slots of a former primary would retain WAL for good.
  prepare_logical_slots || "${as_postgres[@]}" rm -rf "$pgdata"/pg_replslot/flotilla_*
  settings=("${enforced_settings[@]}" "${limit_settings[@]}")
  exec "${command[@]}" "${settings[@]/#/--}"
}
