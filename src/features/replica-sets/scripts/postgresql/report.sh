# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # the scripts of this folder share their variables
# Examines an instance, and prints the report of docs/reference/primary-hook.md.

replay_is_idle="EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval')"
waiting_probe="FROM pg_stat_activity WHERE application_name = 'flotilla_probe' AND usename = 'postgres' AND pid <> pg_backend_pid()"

# A commit that needs no table. If it blocks, its session stays behind, and no other one is begun until it ends.
probe="SET application_name = flotilla_probe; SET synchronous_commit = on;
SELECT 'probe' FROM pg_is_in_recovery() AS is_standby WHERE CASE WHEN is_standby OR EXISTS (SELECT $waiting_probe) THEN false
  ELSE pg_logical_emit_message(true, 'flotilla', '') IS NOT NULL END"

# A standby is required only if it has both a slot and its place in synchronous_standby_names. Only the replayed position of a
# standby is exact after a restart.
server_status="SELECT 'status',
  CASE WHEN NOT pg_is_in_recovery() THEN 'primary' WHEN current_setting('primary_conninfo') = '' THEN 'detached' ELSE 'standby' END,
  CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0',
  to_json($replay_is_idle),
  coalesce((SELECT json_agg(split_part(slot_name, '_', 3)) FROM pg_replication_slots
    WHERE slot_name ~ $standby_pattern AND wal_status IS DISTINCT FROM 'lost'
    HAVING current_setting('synchronous_standby_names') = 'ANY 1 (' || string_agg(slot_name, ',' ORDER BY slot_name) || ')'), '[]'),
  coalesce((SELECT json_agg(json_build_object('disk', split_part(application_name, '_', 3), 'position', flush_lsn - '0/0',
    'replayed', coalesce(replay_lsn - '0/0', 0), 'isStreaming', state = 'streaming'))::jsonb $acknowledging AND $holds_its_slot), '[]'),
  (SELECT coalesce(wait_event, 'running') $waiting_probe LIMIT 1),
  CASE WHEN pg_is_in_recovery() THEN pg_get_wal_replay_pause_state() <> 'not paused' END,
  EXISTS (SELECT $overrides), $replication_role_digest"

risk() { risks+=("$1"); }
warn() { warnings+=("$1"); }

# read_answer TEXT sets the variables of the report from the rows of the queries above.
read_answer() {
  local kind row
  while IFS='|' read -r kind row; do
    case $kind in
      status) IFS='|' read -r role position is_idle required standbys probe_wait is_paused is_overridden role_digest <<<"$row" ;;
      logical) logical_row=$row ;;
      own-slots) has_own_slots=yes ;;
      risk) risk "$row" ;;
      warning) warn "$row" ;;
    esac
  done <<<"$1"
}

clear_report() {
  position=0 is_idle=false required='[]' standbys='[]' is_closed='' blocked_by='' problem='' risks=() warnings=()
  probe_wait='' is_paused='' is_overridden='' role_digest='' logical_row='' has_own_slots='' slots=''
}

is_ready() { find_postmaster && [[ $postmaster_status = ready* ]] && [ "$(contents)" = own ]; }

# A sealed server stays as it is until the next call, which therefore need not examine it again while clients wait.
remember_seal() { echo "$postmaster $promised $position ${has_own_slots:-no} $slots" >"$run/sealed"; }

# Sets the variables of the report, if the last call has sealed this server for this epoch.
recall_seal() {
  local pid sealed_epoch
  clear_report
  [ -s "$run/sealed" ] && read -r pid sealed_epoch position has_own_slots slots <"$run/sealed" && is_ready &&
    [ "$pid $sealed_epoch" = "$postmaster $FLOTILLA_EPOCH" ] && role=detached has_own_slots=${has_own_slots#no}
}

# look [STATEMENT] runs the statement, which may block, and sets the variables of the report.
look() {
  local answer status=0 queries=("$server_status" "$risks_query" "$logical_query")
  clear_report
  role=$(contents)
  if [ -e "$run/order" ] || [ -e "$run/rebuilding" ]; then look_at_rebuild; fi
  [ "$role" = own ] || return 0
  role=starting
  if find_postmaster; then
    if [ $# != 0 ] && [ ! -e "$PG_DIRECTORY/pgdata/standby.signal" ]; then answer=$(local_sql 1.5 "$1" "${queries[@]}" 2>&1) || status=$?; fi
    [ "$status" != 3 ] || risk "the server refuses a commit: $(grep -m1 ^psql: <<<"$answer")"
    if [ -z "${answer+set}" ] || [ "$status" != 0 ]; then status=0 && answer=$(local_sql 3 "${queries[@]}" 2>&1) || status=$?; fi
    if [ "$status" = 0 ]; then look_at_answer "$answer"; else look_without_sql "$status" "$answer"; fi
  fi
  [ "$complete" = recovering ] || return 0
  # The server accepts connections only in a consistent state.
  if [ "$role" != starting ] && { [ -z "$is_closed" ] || is_consistent; }; then complete=yes && save_state; else role=rebuilding; fi
}

look_at_rebuild() {
  role=rebuilding
  [ -e "$run/order" ] && find_postmaster || return 0
  # The server is shutting down for the order.
  if is_recovering; then blocked_by=load
  elif [ -n "$(find "$run/order" -mmin +1)" ]; then kill_unit
  fi
}

look_at_answer() {
  read_answer "$1"
  look_at_logical_slots "$logical_row"
  if [ "$probe_wait" = SyncRep ]; then blocked_by=standbys; elif [ -n "$probe_wait" ]; then blame_server; fi
  # The cluster answers these reports with `require` and `seal`, which repair the instance.
  if [ "$role" = primary ]; then
    [ "$is_overridden" = f ] && grep -qsxF "digest $role_digest" "$run/replication-role" || required='[]'
  elif [ "$is_overridden" = t ] || { [ "$is_paused" = t ] && needs_higher_limits; }; then role=detached
  elif [ "$is_paused" = t ]; then risk 'replay is paused: run SELECT pg_wal_replay_resume()'
  fi
}

blame_server() { if is_working; then blocked_by=load; else blocked_by=server; fi; }

# look_without_sql STATUS OUTPUT. Messages may be in any language, so pg_isready tells why the connection failed.
look_without_sql() {
  local ping=hung
  [ "$1" = 124 ] || { ping=0 && postgresql_program pg_isready -q -t 2 -d "$(local_server)" || ping=$?; }
  problem=$(sed -n '/./ { s/^psql: error: //; s/^.* failed: //; p; q }' <<<"$2")
  if [ "$ping" = 0 ]; then risk "the cluster cannot examine the server: $problem"
  elif [ "$ping" != 1 ] && [[ $postmaster_status = ready* ]]; then problem='the server does not answer' && blame_server
  elif is_recovering; then blocked_by=load
  fi
  is_closed=yes
  if [ ! -e "$PG_DIRECTORY/pgdata/standby.signal" ]; then
    [ "$ping" = 1 ] || [[ $postmaster_status != ready* ]] || role=primary
  elif [[ $postmaster_status = stopping* ]]; then :
  elif grep -q '^primary_conninfo.*host=' "$run/role.conf"; then
    role=standby
    [ "$ping" != 1 ] || [ -n "$blocked_by" ] || is_idle=true
  # With unfinished subtransactions, a standby accepts no connection even after it has replayed all its WAL.
  elif [ "$blocked_by" != load ]; then role=detached
  fi
}

# json_text TEXT
json_text() {
  local text=${1//[^[:print:]]/}
  text=${text//\"/\'}
  text=${text//\\//}
  printf '"%s"' "${text:0:400}"
}

# json_texts KEY TEXT...
json_texts() {
  local text separator=",\"$1\":["
  [ $# != 1 ] || return 0
  for text in "${@:2:10}"; do printf %s "$separator" && json_text "$text" && separator=,; done
  printf ']'
}

report() {
  local timeline=''
  case $role in sealed | primary) identify_timeline ;; esac
  [ ! -e "$run/problem" ] || problem=$(<"$run/problem")
  [ ! -e "$run/warnings" ] || mapfile -t -O "${#warnings[@]}" warnings <"$run/warnings"
  [ ! -e "$run/not-lowered" ] || warn 'the server does not start with its configured limits, and keeps higher ones: see its journal'
  # `serve` does not wait for a hung server to shut down.
  if [ "$blocked_by" != server ]; then [ ! -e "$run/hung" ] || rm "$run/hung"; elif [ ! -e "$run/hung" ]; then echo "$began" >"$run/hung"; fi
  printf '{"role":"%s","disk":"%s","promised":%s,"data":"%s","epoch":%s,"position":%s,"isIdle":%s,"required":%s,"standbys":%s' \
    "$role" "$disk" "$promised" "$data" "$epoch" "$position" "$is_idle" "$required" "$standbys"
  printf %s "${timeline:+,\"timeline\":\"$timeline\"}" "${is_closed:+,\"isClosed\":true}" "${blocked_by:+,\"blockedBy\":\"$blocked_by\"}"
  printf %s "${slots:+,\"slots\":$slots}"
  [ -z "$problem" ] || { printf ',"problem":' && json_text "$problem"; }
  json_texts risks "${risks[@]}"
  json_texts warnings "${warnings[@]}"
  echo '}'
}
