# shellcheck shell=bash
# shellcheck disable=SC2154 # state.sh sets the variables
# The verbs of docs/reference/primary-hook.md. Each ends by printing the state of the instance.

replay_is_idle="EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval')"

# The role, the position, whether replay is idle, the required standbys and the connected ones. A standby is required only if it
# has both a slot and its place in synchronous_standby_names. Only the replayed position is exact after a restart.
server_status="SELECT
  CASE WHEN NOT pg_is_in_recovery() THEN 'primary' WHEN current_setting('primary_conninfo') = '' THEN 'detached' ELSE 'standby' END,
  CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0',
  to_json($replay_is_idle),
  coalesce((SELECT json_agg(split_part(slot_name, '_', 3)) FROM pg_replication_slots
    WHERE slot_name ~ '^flotilla_' AND wal_status IS DISTINCT FROM 'lost'
    HAVING current_setting('synchronous_standby_names') = 'ANY 1 (' || string_agg(slot_name, ',' ORDER BY slot_name) || ')'), '[]'),
  coalesce((SELECT json_agg(json_build_object('disk', split_part(application_name, '_', 3), 'position', flush_lsn - '0/0',
    'isStreaming', state = 'streaming'))::jsonb FROM pg_stat_replication
    WHERE sync_priority > 0 AND state IN ('catchup', 'streaming') AND flush_lsn IS NOT NULL), '[]')"

# look [STATEMENT...] runs the statements, and sets the variables of the report.
look() {
  local answer
  role=$(contents) position=0 is_idle=false required='[]' standbys='[]'
  if [ -e "$run/order" ] || [ -e "$run/rebuilding" ]; then role=rebuilding; fi
  [ "$role" = own ] || return 0
  if [ $# != 0 ]; then answer=$(sql "$(local_server)" "$@" "$server_status")
  elif ! answer=$(sql "$(local_server)" "$server_status" 2>/dev/null); then
    if [ "$complete" = recovering ]; then role=rebuilding; else role=starting; fi
    return
  fi
  IFS='|' read -r role position is_idle required standbys <<<"${answer##*$'\n'}"
  # The server accepts connections only in a consistent state.
  [ "$complete" = yes ] || { complete=yes; save_state; }
}

report() {
  local problem=''
  [ ! -e "$run/problem" ] || problem=$(tr -cd '[:print:]' <"$run/problem" | tr '"\134' "'/" | head -c 400)
  printf '{"role":"%s","disk":"%s","promised":%s,"data":"%s","epoch":%s,"position":%s,"isIdle":%s,"required":%s,"standbys":%s%s}\n' \
    "$role" "$disk" "$promised" "$data" "$epoch" "$position" "$is_idle" "$required" "$standbys" "${problem:+,\"problem\":\"$problem\"}"
}

# order METHOD [HOST] interrupts the server or the rebuild that `serve` runs.
order() {
  echo "$1 $FLOTILLA_EPOCH $FLOTILLA_DATA ${2:-}" >"$run/order"
  kill -USR1 "$(<"$run/pid")"
  role=rebuilding
}

store_secret() {
  local secret
  read -r secret
  (umask 077; echo "*:*:*:flotilla_replication:$secret" >"$run/pgpass.new")
  chown postgres "$run/pgpass.new"
  mv "$run/pgpass.new" "$run/pgpass"
}

# until_sql CONDITION is a statement that waits for the condition.
until_sql() {
  echo "DO \$\$ BEGIN LOOP PERFORM pg_stat_clear_snapshot(); EXIT WHEN $1; PERFORM pg_sleep(0.005); END LOOP; END \$\$"
}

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
  END IF;
  PERFORM pg_sleep(0.005);
END LOOP; END \$\$"

seal() {
  local answer
  case $role in
    standby | detached) ;;
    # A rebuild may be waiting for the former primary, and would connect to it at its end.
    rebuilding) [ "$is_new_epoch" = no ] || order restart; return ;;
    *) return 0 ;;
  esac
  write_role 'max_standby_streaming_delay = 0' 'max_standby_archive_delay = 0' 'recovery_min_apply_delay = 0'
  if answer=$(sql "$(local_server)" 'SELECT pg_reload_conf(), pg_wal_replay_resume()' "$await_replay" "$server_status" 2>&1); then
    IFS='|' read -r role position _ <<<"${answer##*$'\n'}"
    # Otherwise ALTER SYSTEM has set primary_conninfo, or this session has not seen the reload.
    if [ "$role" = detached ]; then role=sealed; else order restart; fi
  elif [[ $answer = *'partial record'* ]]; then order restart
  else fail postgresql-seal "${answer##*$'\n'}"
  fi
}

init() {
  [ "$role" != rebuilding ] && [ "$role" != primary ] && { [ "$data" != "$FLOTILLA_DATA" ] || [ "$(contents)" != own ]; } || return 0
  store_secret
  order "$1"
}

# require_standbys DISK DISK STATEMENT... admits exactly these two standbys, and then runs the statements.
require_standbys() {
  local names others
  names=$(for other in "$1" "$2"; do standby_name "$epoch" "$other"; done | sort | paste -sd,)
  others="FROM pg_replication_slots WHERE slot_name ~ '^flotilla_' AND (slot_name <> ALL ('{$names}') OR wal_status = 'lost')"
  write_role "synchronous_standby_names = 'ANY 1 ($names)'"
  look "${resets[@]}" 'SELECT pg_reload_conf()' "SELECT pg_terminate_backend(active_pid, 5000) $others AND active" \
    "SELECT pg_drop_replication_slot(slot_name) $others" \
    "SELECT pg_create_physical_replication_slot(name, true) FROM unnest('{$names}'::name[]) AS name
      WHERE name NOT IN (SELECT slot_name FROM pg_replication_slots)" "${@:3}"
}

promote() {
  [ "$data" = "$FLOTILLA_DATA" ] && { [ "$role" = detached ] || [ "$role" = standby ]; } || return 0
  epoch=$FLOTILLA_EPOCH resets=()
  save_state
  # Backups are ordered by this number before their time, because the clocks of machines differ.
  echo "$epoch" | dd of="$PG_DIRECTORY.flotilla-stay" oflag=nofollow status=none
  rm -f "$run/problem"
  require_standbys "$1" "$2" 'SELECT pg_promote(false)' "$(until_sql 'NOT pg_is_in_recovery()')"
}

require() {
  [ "$role" = primary ] && [ "$epoch" = "$FLOTILLA_EPOCH" ] || return 0
  resets=('ALTER SYSTEM RESET synchronous_standby_names')
  require_standbys "$1" "$2"
}

follow() {
  [ "$role" != primary ] && [ "$role" != rebuilding ] || return 0
  store_secret
  if [ "$2" != stream ]; then order "$2" "$1"; return; fi
  [ "$role" = detached ] && [ "$data" = "$FLOTILLA_DATA" ] || return 0
  epoch=$FLOTILLA_EPOCH
  save_state
  write_standby_role "$1"
  postgresql_program pg_ctl reload --silent -D "$PG_DIRECTORY/pgdata"
  role=standby
}

flush() { [ "$role" != primary ] || look CHECKPOINT; }

run_verb() {
  local is_new_epoch=no
  # `serve` writes the file first, within moments of its start.
  for _ in {1..50}; do [ -s "$run/pid" ] || sleep 0.02; done
  # shellcheck source=/dev/null
  source "$run/settings"
  lock
  look
  if [ "$1" != status ] && [ "$FLOTILLA_DISK" = "$disk" ] && [ "$FLOTILLA_EPOCH" -ge "$promised" ]; then
    if [ "$FLOTILLA_EPOCH" != "$promised" ]; then
      promised=$FLOTILLA_EPOCH is_new_epoch=yes
      save_state
    fi
    "$@"
  fi
  report
}

case $1 in
  serve) "$@" ;;
  status | seal | init | promote | require | follow | flush) run_verb "$@" ;;
  *) fail usage "unknown verb: $1" ;;
esac
