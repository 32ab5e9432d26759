# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # state.sh sets the variables, and the other scripts use these
# What replication depends on, and how each item is enforced, repaired or reported.

# The command line overrides every file, and ALTER SYSTEM.
enforced_settings=(hot_standby=on wal_log_hints=on recovery_min_apply_delay=0 restore_command= recovery_target= recovery_target_lsn=
  recovery_target_name= recovery_target_time= recovery_target_xid= recovery_target_timeline=latest)

# These change while the server runs, so they are in role.conf. ALTER SYSTEM overrides that file, and is undone.
role_settings='primary_conninfo|primary_slot_name|synchronous_standby_names'
overrides="FROM pg_file_settings WHERE name ~* '^($role_settings)\$' AND sourcefile LIKE '%/postgresql.auto.conf'"
reset_overrides="SELECT DISTINCT 'ALTER SYSTEM RESET ' || name $overrides \\gexec"

refuse_role_settings() {
  local argument
  for argument; do
    argument=${argument,,}
    [[ ! ${argument//-/_} =~ ^(__|_c)?($role_settings)= ]] ||
      fail postgresql-arguments "the cluster sets ${BASH_REMATCH[2]}: remove it from the template's arguments parameter"
  done
}

standby_pattern="'^flotilla_[0-9]+_[0-9a-f]{8,32}\$'"

# A standby needs at least its primary's value of these. Each has its name in pg_controldata, and the least that the cluster needs.
limits=(max_connections:max_connections:0 max_worker_processes:max_worker_processes:0 max_wal_senders:max_wal_senders:5
  max_prepared_transactions:max_prepared_xacts:0 max_locks_per_transaction:max_locks_per_xact:0 max_replication_slots::3)

# choose_limits COMMAND... sets $limit_settings for the server that the command starts. $run/raised lists the limits that exceed
# the configured ones only because the primary's do. Without hot standby, PostgreSQL does not compare them.
choose_limits() {
  local limit name field least value recorded
  limit_settings=()
  rm -f "$run/raised"
  read_control
  for limit in "${limits[@]}"; do
    IFS=: read -r name field least <<<"$limit"
    value=$("$@" -C "$name")
    [[ $value =~ ^[0-9]+$ ]] || fail postgresql-settings "postgres reports no valid value of $name"
    [ "$value" -ge "$least" ] || value=$least
    recorded=0
    [ -z "$field" ] || [ -e "$run/lowered" ] || recorded=$(control_value "$field setting" '[0-9]+')
    if [ "$recorded" -gt "$value" ]; then
      echo "$name is $recorded instead of $value, because a standby needs the value of its primary" | tee -a "$run/raised"
      value=$recorded
    fi
    limit_settings+=("$name=$value")
  done
  [ ! -e "$run/lowered" ] || limit_settings+=(hot_standby=off)
}

# Whether replay has paused because the primary has a higher limit. Resuming it would shut the server down.
needs_higher_limits() {
  local limit name field conditions=false
  read_control
  for limit in "${limits[@]}"; do
    IFS=: read -r name field _ <<<"$limit"
    [ -z "$field" ] || conditions+=" OR current_setting('$name')::int < $(control_value "$field setting" '[0-9]+')"
  done
  [ "$(local_sql 3 "SELECT $conditions")" = t ]
}

rewind_functions=('pg_ls_dir(text, boolean, boolean)' 'pg_stat_file(text, boolean)' 'pg_read_binary_file(text)'
  'pg_read_binary_file(text, bigint, bigint, boolean)')

# Prints the statements that create or repair the role with which standbys connect.
replication_role_statements() {
  local IFS=, entry
  entry=$(<"$run/pgpass")
  cat <<END
DO \$\$ BEGIN IF to_regrole('flotilla_replication') IS NULL THEN CREATE ROLE flotilla_replication; END IF; END \$\$;
ALTER ROLE flotilla_replication LOGIN REPLICATION CONNECTION LIMIT -1 VALID UNTIL 'infinity' PASSWORD '${entry##*:}';
ALTER ROLE flotilla_replication RESET ALL;
GRANT pg_checkpoint TO flotilla_replication;
GRANT CONNECT ON DATABASE postgres TO flotilla_replication;
GRANT EXECUTE ON FUNCTION ${rewind_functions[*]} TO flotilla_replication;
END
}

# An expression that changes with anything that the statements above set.
replication_role_digest="(SELECT encode(sha256(convert_to(concat(a, pg_has_role(a.oid, 'pg_checkpoint', 'USAGE'),
    has_database_privilege(a.oid, 'postgres', 'CONNECT'), (SELECT setconfig FROM pg_db_role_setting WHERE setrole = a.oid AND setdatabase = 0)
    $(printf ", has_function_privilege(a.oid, '%s', 'EXECUTE')" "${rewind_functions[@]}")), 'UTF8')), 'hex')
  FROM pg_authid a WHERE rolname = 'flotilla_replication')"

# PostgreSQL counts the acknowledgements of any receiver that gives a standby's name. Only one of them can hold that standby's slot.
acknowledging="FROM pg_stat_replication WHERE application_name ~ $standby_pattern AND sync_priority > 0
  AND state IN ('catchup', 'streaming') AND flush_lsn IS NOT NULL"
holds_its_slot="EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = application_name AND active_pid = pid)"

# The settings that an administrator may have chosen on purpose are only reported. A valid change that needs a restart has the same
# error as an invalid one, but sets pending_restart once the session has read pg_file_settings.
risks_query="SELECT 'risk', regexp_replace(text, '[^ -~]', '?', 'g') FROM (
  SELECT name || ' is ' || reset_val || ', so a failure can lose commits' FROM pg_settings
    WHERE (name IN ('fsync', 'full_page_writes') AND reset_val = 'off')
      OR (name = 'synchronous_commit' AND reset_val NOT IN ('on', 'remote_apply') AND reset_val <> ALL (
        SELECT split_part(unnest(setconfig), 'synchronous_commit=', 2) FROM pg_db_role_setting))
  UNION ALL SELECT concat(setting, ' is set for', ' role ' || nullif(setrole, 0)::regrole, ' database ' || datname,
      CASE WHEN setrole = 0 AND setdatabase = 0 THEN ' all roles' END, ', so a failover can lose commits')
    FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) AS setting
    WHERE setting ~* '^synchronous_commit=(?!on|true|yes|1|remote_apply)' AND NOT pg_is_in_recovery()
  UNION ALL SELECT concat('another receiver', ' at ' || host(client_addr), ' acknowledges commits as ', application_name,
    ', so a failover can lose them: change its application_name') $acknowledging AND NOT $holds_its_slot
  UNION ALL SELECT 'listen_addresses admits no other machine' WHERE current_setting('listen_addresses') ~ '^(localhost|127[.0-9]+|::1|[, ])*\$'
  UNION ALL SELECT concat('the server would not start again: ', error, ' in ' || f.sourcefile, ', line ' || f.sourceline)
    FROM pg_file_settings f LEFT JOIN pg_settings s ON lower(s.name) = lower(f.name)
    WHERE error NOT LIKE '% without restarting the server'
      AND (error <> 'setting could not be applied' OR NOT pending_restart OR (s.name, f.setting) = ('wal_level', 'minimal'))
  UNION ALL SELECT 'the server would not start again: pg_hba.conf: ' || error FROM pg_hba_file_rules WHERE error IS NOT NULL
  UNION ALL SELECT 'tablespace ' || spcname || ' is outside the data directory, so standbys cannot be rebuilt' FROM pg_tablespace
    WHERE pg_tablespace_location(oid) LIKE '/%' AND NOT pg_is_in_recovery()
  UNION ALL SELECT 'replay waits for a query, and max_standby_streaming_delay sets no limit' FROM pg_stat_activity
    WHERE backend_type = 'startup' AND $is_conflict AND current_setting('max_standby_streaming_delay') = '-1'
) AS risks (text) LIMIT 8"
