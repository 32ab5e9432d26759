# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # the scripts of this folder share their variables
# Logical replication slots follow the primary. Nothing here has an effect unless wal_level is logical.
#
# The standbys copy the failover slots, and their consumers receive a change only when every streaming standby has it. One
# standby is enough for the change to survive an election, so the list of awaited standbys may change at any time.

logical_slots="FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary"
own_slots="$logical_slots AND to_jsonb(pg_replication_slots) ->> 'synced' IS DISTINCT FROM 'true'"
usable_slots="$logical_slots AND failover AND invalidation_reason IS NULL AND confirmed_flush_lsn IS NOT NULL"
streaming_slots="FROM pg_replication_slots s JOIN pg_stat_replication r ON r.pid = s.active_pid
  WHERE slot_name ~ '^flotilla_' AND state = 'streaming' AND sync_priority > 0 AND flush_lsn IS NOT NULL"
sync_worker="FROM pg_stat_activity WHERE backend_type = 'slotsync worker'"

# Versions before 17.7 and 18.1 reject an awaited slot that does not exist.
logical_query="SELECT current_setting('wal_level') = 'logical' AS is_logical,
  version >= 170007 AND version <> 180000 AS can_sync FROM CAST(current_setting('server_version_num') AS int) AS version \\gset
\\if :is_logical
SELECT 'own-slots' $own_slots LIMIT 1;
\\if :can_sync
  SELECT 'logical', (SELECT string_agg(slot_name, ',' ORDER BY slot_name) $streaming_slots),
    (SELECT json_agg(slot_name)::jsonb $usable_slots), (SELECT pid $sync_worker);
  SELECT 'warning', 'logical slot ' || slot_name || CASE WHEN failover THEN ' is invalid (' || invalidation_reason || '): drop it'
      ELSE ' was created without failover, so a switchover or failover loses it' END
    $logical_slots AND NOT pg_is_in_recovery() AND (NOT failover OR invalidation_reason IS NOT NULL) AND slot_name !~ '^pg_[0-9]+_sync_';
  SELECT 'risk', name || ' is overridden, so logical slots are not safe in a failover' FROM pg_settings
    WHERE (source = 'command line' OR sourcefile LIKE '%/postgresql.auto.conf') AND EXISTS (SELECT $usable_slots)
      AND (name = 'synchronized_standby_slots' OR name IN ('sync_replication_slots', 'hot_standby_feedback') AND setting = 'off');
  -- A worker that waits for a failed primary would hold up the promotion, and never turn to the next primary.
  SELECT pg_terminate_backend(pid) $sync_worker AND current_setting('primary_conninfo') = '';
  -- A copy becomes usable when the original has passed a snapshot that is newer than the copy.
  SELECT pg_log_standby_snapshot() WHERE EXISTS (SELECT $streaming_slots
    AND coalesce(age(catalog_xmin), -1) < (SELECT max(age(catalog_xmin)) $usable_slots));
  -- A former primary's own slot blocks the copy. For its physical slots, see prepare_logical_slots.
  SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots, pg_stat_activity
    WHERE backend_type = 'walreceiver' AND backend_start < now() - interval '20 s' AND NOT active
      AND (slot_name ~ '^flotilla_' OR failover AND NOT synced);
\\else
  SELECT 'warning', 'logical slot ' || slot_name || ' is lost in a switchover or failover: slots follow the primary only with PostgreSQL 17.7, 18.1 or later'
    $logical_slots AND NOT pg_is_in_recovery() AND slot_name !~ '^pg_[0-9]+_sync_';
\\endif
\\endif"

# write_logical_settings [SLOTS] fails if nothing has changed. Without a streaming standby, consumers wait for a slot that does
# not exist: the position of a new physical slot does not show what its standby has.
write_logical_settings() {
  local include="include_if_exists '$run/logical.conf'"
  printf '%s\n' 'sync_replication_slots = on' 'hot_standby_feedback = on' "synchronized_standby_slots = '${1:-flotilla_none}'" >"$run/logical.new"
  if [ -e "$run/logical.conf" ] && [ "$(<"$run/logical.new")" = "$(<"$run/logical.conf")" ]; then return 1; fi
  mv "$run/logical.new" "$run/logical.conf"
  grep -qxF "$include" "$run/postgresql.conf" || echo "$include" >>"$run/postgresql.conf"
}

# Before the server starts, because it may be promoted without answering a query. If this succeeds, the physical slots of a former
# primary stay for a moment: they hold back the horizon of its new copies, which are then usable at once.
prepare_logical_slots() {
  local version
  rm -f "$run/logical.conf"
  [[ $control =~ wal_level\ setting:\ *logical && -z ${PG_STANDALONE:-} ]] || return 1
  [[ $(postgresql_program postgres --version) =~ ([0-9]+)\.([0-9]+) ]] || return 1
  version=$((BASH_REMATCH[1] * 10000 + BASH_REMATCH[2]))
  ((version >= 170007 && version != 180000)) && write_logical_settings
}

# look_at_logical_slots ROW acts on the answer to $logical_query, and sets $slots.
look_at_logical_slots() {
  local awaited worker
  if [ -z "$1" ]; then
    [ ! -e "$run/logical.conf" ] || { rm "$run/logical.conf" && signal_server reload; }
    return
  fi
  IFS='|' read -r awaited slots worker <<<"$1"
  if write_logical_settings "$awaited"; then signal_server reload; fi
  # The worker sleeps for up to 30 s, and this signal only wakes it. It may have ended meanwhile.
  [ -z "$worker" ] || postgresql_program pg_ctl kill USR1 "$worker" 2>/dev/null || true
  if [ "$role" = primary ] && [ -e "$run/raised" ]; then
    warn "$(sed -n '1s/,.*//p' "$run/raised"): a limit cannot be lowered while logical slots exist"
  fi
}

# Whether the server would refuse to start without hot standby, which lowering a limit needs.
has_logical_slots() {
  read_control
  [[ $control =~ wal_level\ setting:\ *logical ]] && [ "$("${as_postgres[@]}" cat "$PG_DIRECTORY/pgdata/PG_VERSION")" -ge 16 ] &&
    [ -n "$("${as_postgres[@]}" env -C "$PG_DIRECTORY/pgdata" find pg_replslot -mindepth 1 ! -path '*/flotilla_*' -print -quit)" ]
}

# Before a former primary follows. Its slots would retain WAL, and block the copies of the same name. A copy from an earlier
# primary stays. A server without connections keeps them all, until $logical_query or wal_limit ends them.
drop_own_logical_slots() {
  [ -n "$has_own_slots" ] && [ "$(dd if="$PG_DIRECTORY.flotilla-stay" iflag=nofollow status=none 2>/dev/null)" = "$epoch" ] || return 0
  local_sql 3 "$(drop_slots "$own_slots")"
}
