# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # the scripts of this folder share their variables
# The verbs of docs/reference/primary-hook.md. Each ends by printing the state of the instance.

# order METHOD [HOST] interrupts the server or the rebuild that `serve` runs.
order() {
  # A main process that has recorded no version lacks the present safeguards. The cluster repeats the call after the restart.
  if [ ! -e "$run/version" ]; then kill -TERM "$(<"$run/pid")" && role=starting && return; fi
  echo "$1 $FLOTILLA_EPOCH $FLOTILLA_DATA ${2:-}" >"$run/order"
  kill -USR1 "$(<"$run/pid")"
  role=rebuilding problem=''
}

store_secret() {
  local secret
  read -r secret
  secret="*:*:*:flotilla_replication:$secret"
  [ ! -e "$run/pgpass" ] || [ "$(<"$run/pgpass")" != "$secret" ] || return 0
  (umask 077; echo "$secret" >"$run/pgpass.new")
  chown postgres "$run/pgpass.new"
  mv "$run/pgpass.new" "$run/pgpass"
}

# until_sql CONDITION is a statement that waits for the condition.
until_sql() {
  echo "DO \$\$ BEGIN LOOP PERFORM pg_stat_clear_snapshot(); EXIT WHEN $1; PERFORM pg_sleep(0.005); END LOOP; END \$\$"
}

signal_server() { postgresql_program pg_ctl "$@" --silent -D "$PG_DIRECTORY/pgdata"; }

replay_is_complete="coalesce(pg_last_wal_replay_lsn() >= pg_last_wal_receive_lsn(), true)"

# The startup process also pauses before it turns from the stream to pg_wal, so idleness alone does not show the end of the WAL.
# If the WAL ends in a partial record, the positions never meet; only a restart then shows the end for certain.
await_replay="DO \$\$ DECLARE idle int := 0; replayed pg_lsn; BEGIN LOOP
  PERFORM pg_stat_clear_snapshot();
  IF $replay_is_idle AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver) THEN
    EXIT WHEN $replay_is_complete;
    idle := CASE WHEN replayed = pg_last_wal_replay_lsn() THEN idle + 1 ELSE 0 END;
    replayed := pg_last_wal_replay_lsn();
    IF idle > 40 THEN RAISE 'partial record'; END IF;
    PERFORM pg_reload_conf();
  ELSIF EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND $is_conflict) THEN
    PERFORM pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type IN ('client backend', 'walsender') AND pid <> pg_backend_pid();
  END IF;
  PERFORM pg_sleep(0.005);
END LOOP; END \$\$"

write_sealed_role() { write_role 'max_standby_streaming_delay = 0' 'max_standby_archive_delay = 0'; }

seal() {
  case $role in
    standby | detached) ;;
    # A rebuild may be waiting for the former primary, and would connect to it at its end.
    rebuilding) [ "$is_new_epoch" = no ] || order restart; return ;;
    *) return 0 ;;
  esac
  write_sealed_role
  if [ "$blocked_by" = server ]; then kill_unit
  elif [ -z "$is_closed" ] && { [ "$is_paused" != t ] || ! needs_higher_limits; }; then seal_by_sql
  # Only a server that has had no primary since its start is certain to receive nothing more.
  elif [ -n "$is_closed" ] && [ -e "$run/isolated" ]; then seal_by_files
  elif [ "$blocked_by" != load ]; then order restart
  fi
}

# Whether this is the first call of an election, and the files show a standby that accepts connections.
may_seal_at_once() {
  [ "$FLOTILLA_DISK" = "$disk" ] && [ "$FLOTILLA_EPOCH" -gt "$promised" ] && [ "$complete" = yes ] && [ ! -e "$run/order" ] &&
    [ ! -e "$run/rebuilding" ] && [ -e "$PG_DIRECTORY/pgdata/standby.signal" ] && is_ready
}

# Clients wait during an election, so a healthy standby is sealed in one session, without being examined first. In any other case
# the role does not become sealed, and `seal` continues.
seal_at_once() {
  local answer
  promised=$FLOTILLA_EPOCH
  save_state
  clear_report
  write_sealed_role
  answer=$(local_sql 1.5 "DO \$\$ BEGIN IF pg_is_wal_replay_paused() THEN RAISE 'paused'; END IF; END \$\$" "$logical_query" \
    "$reset_overrides" 'SELECT pg_reload_conf()' 'SET statement_timeout = 1000' "$await_replay" "$server_status" 2>&1) || return 0
  read_answer "$answer"
  look_at_logical_slots "$logical_row"
  if [ "$role" = detached ]; then role=sealed && remember_seal; fi
}

# A log that cannot be read counts in no election, and is kept when the instance is rebuilt.
seal_by_files() {
  local answer
  # In a condition, wal_end would go on after an error.
  mapfile -t answer < <(wal_end 2>&1)
  if [[ ${answer[*]} =~ ^[0-9]+$ ]]; then position=${answer[0]} role=sealed; else role=foreign problem=${answer[*]}; fi
}

# seal_by_sql [again]
seal_by_sql() {
  local answer before=$position
  if answer=$(local_sql 4 "$reset_overrides" 'SELECT pg_reload_conf(), pg_wal_replay_resume()' 'SET statement_timeout = 2000' \
    "$await_replay" 'RESET statement_timeout' "$server_status" 2>&1); then
    read_answer "$answer"
    if [ "$role" = detached ]; then role=sealed && remember_seal
    # The session has ended before the reload reached it. A restart would cost a switchover its target.
    elif [ $# = 0 ]; then seal_by_sql again
    else order restart
    fi
  elif [[ $answer = *'partial record'* ]]; then order restart
  else
    # A long replay goes on until the next call. One that does not advance has a hung process.
    look
    [ "$position" != "$before" ] || is_recovering || kill_unit
  fi
}

init() {
  [ "$role" != rebuilding ] && [ "$role" != primary ] && { [ "$data" != "$FLOTILLA_DATA" ] || [ "$(contents)" != own ]; } || return 0
  store_secret
  order "$1"
}

# standby_names DISK DISK
standby_names() {
  [[ $1 < $2 ]] || set -- "$2" "$1"
  standby_name "$epoch" "$1"
  printf ,
  standby_name "$epoch" "$2"
}

# require_standbys DISK DISK STATEMENT... admits exactly these two standbys, runs the statements, and repairs the standbys' role.
require_standbys() {
  local names others answer
  names=$(standby_names "$1" "$2")
  others="FROM pg_replication_slots WHERE slot_name ~ '^flotilla_' AND (slot_name <> ALL ('{$names}') OR wal_status = 'lost')"
  write_role "synchronous_standby_names = 'ANY 1 ($names)'"
  if answer=$(local_sql "$verb_limit" "$reset_overrides" 'SELECT pg_reload_conf()' "$(drop_slots "$others")" \
    "SELECT pg_create_physical_replication_slot(name, true) FROM unnest('{$names}'::name[]) AS name
      WHERE name NOT IN (SELECT slot_name FROM pg_replication_slots)" "${@:3}" 'SET lock_timeout = 1000' BEGIN \
    "$(replication_role_statements)" COMMIT "$server_status" 2>&1); then
    read_answer "$answer"
    echo "digest $role_digest" >"$run/replication-role"
  else
    # A primary that serves its clients must not be replaced for this.
    required='[]'
    risk "the cluster cannot admit the standbys: $(grep -m1 ^psql: <<<"$answer" || echo timeout)"
  fi
}

promote() {
  [ "$data" = "$FLOTILLA_DATA" ] && { [ "$role" = detached ] || [ "$role" = standby ]; } || return 0
  # A primary passes its limits on to the standbys, so they could never be lowered.
  if [ -e "$run/raised" ] && [ ! -e "$run/not-lowered" ] && ! has_logical_slots; then touch "$run/lower" && order restart && return; fi
  store_secret
  epoch=$FLOTILLA_EPOCH ran_outside=no
  save_state
  # Backups are ordered by this number before their time, because the clocks of machines differ.
  echo "$epoch" | dd of="$PG_DIRECTORY.flotilla-stay" oflag=nofollow status=none
  remove_marker problem
  if [ -z "$is_closed" ]; then
    verb_limit=50 require_standbys "$1" "$2" 'SELECT pg_promote(false)' "$(until_sql 'NOT pg_is_in_recovery()')"
    provision 8
  else
    # No standby has a slot until `require`.
    write_role "synchronous_standby_names = 'ANY 1 ($(standby_names "$1" "$2"))'"
    signal_server reload
    signal_server promote --no-wait
    role=starting
  fi
}

require() {
  [ "$role" = primary ] && [ "$epoch" = "$FLOTILLA_EPOCH" ] && [ -z "$is_closed" ] || return 0
  store_secret
  verb_limit=4 require_standbys "$1" "$2"
  provision 2
}

follow() {
  [ "$role" != primary ] && [ "$role" != rebuilding ] || return 0
  store_secret
  if [ "$2" != stream ]; then order "$2" "$1"; return; fi
  [ "$role" = detached ] && [ "$data" = "$FLOTILLA_DATA" ] || return 0
  # It was started for a promotion that did not come, and would never accept connections.
  if [ -e "$run/lowered" ]; then order restart; return; fi
  drop_own_logical_slots
  epoch=$FLOTILLA_EPOCH standby_epoch=$FLOTILLA_EPOCH ran_outside=no
  save_state
  remove_marker problem
  write_standby_role "$1"
  signal_server reload
  role=standby
}

flush() {
  # Other calls would take a long checkpoint for a hung disk.
  exec 9>&-
  [ "$role" != primary ] || local_sql 55 CHECKPOINT
}

run_verb() {
  local role='' is_new_epoch=no began=$EPOCHSECONDS
  # `serve` writes the file first, within moments of its start.
  for _ in {1..50}; do [ -s "$run/pid" ] || sleep 0.02; done
  # shellcheck source=/dev/null
  source "$run/settings"
  lock 5
  if [ "$1" = seal ] && may_seal_at_once; then seal_at_once; fi
  if [ "$role" = sealed ]; then
    report
    return
  fi
  if [[ $1 != @(promote|follow) ]] || ! recall_seal; then look "$probe"; fi
  : >"$run/sealed"
  if [ "$1" != status ] && [ "$FLOTILLA_DISK" = "$disk" ] && [ "$FLOTILLA_EPOCH" -ge "$promised" ]; then
    if [ "$FLOTILLA_EPOCH" != "$promised" ]; then
      promised=$FLOTILLA_EPOCH is_new_epoch=yes
      save_state
    fi
    "$@"
  fi
  retry_provision
  expire_unlogged_warnings
  report
}

case $1 in
  serve) "$@" ;;
  status | seal | init | promote | require | follow | flush) run_verb "$@" ;;
  *) fail usage "unknown verb: $1" ;;
esac
