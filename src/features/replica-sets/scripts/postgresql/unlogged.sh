# shellcheck shell=bash
# shellcheck disable=SC2154 # state.sh and serve.sh set the variables
# Recovery empties unlogged tables, and every start of an instance is a recovery. A single server's rows must survive its conversion.

# A table must become logged if it has rows, or if such a table refers to it. A sequence must not begin again either.
find_unlogged="SET search_path = pg_catalog; SET row_security = off;
CREATE TEMPORARY TABLE unlogged AS
  WITH RECURSIVE candidate AS MATERIALIZED (SELECT oid, relkind FROM pg_class WHERE relpersistence = 'u' AND relkind IN ('r', 'S')),
  needed AS (
    SELECT oid FROM candidate
      WHERE relkind = 'S' OR query_to_xml(format('SELECT 1 FROM ONLY %s LIMIT 1', oid::regclass), false, true, '')::text <> ''
    UNION SELECT confrelid FROM pg_constraint JOIN needed ON conrelid = needed.oid WHERE confrelid IN (SELECT oid FROM candidate))
  SELECT oid::regclass AS relation, relkind = 'r' AS is_table, oid IN (SELECT oid FROM needed) AS is_needed FROM candidate"

list_unlogged="COPY (SELECT format('flotilla %s %s %I.%s', CASE WHEN is_needed THEN 'needed' ELSE 'empty' END,
  pg_total_relation_size(relation) / 1024, current_database(), relation) FROM unlogged WHERE is_table ORDER BY relation::text) TO STDOUT"

# A logged table cannot refer to an unlogged one, so no order would do for foreign keys that form a cycle. They are added again.
make_logged="DO \$\$ DECLARE statement text; BEGIN FOR statement IN
  WITH needed AS (SELECT * FROM unlogged WHERE is_needed),
  key AS (SELECT conrelid::regclass AS owner, conname, pg_get_constraintdef(oid) AS definition, obj_description(oid, 'pg_constraint') AS note
    FROM pg_constraint WHERE conparentid = 0 AND conrelid IN (SELECT relation FROM needed) AND confrelid IN (SELECT relation FROM needed))
  SELECT command FROM (
    SELECT 1, format('ALTER TABLE %s DROP CONSTRAINT %I', owner, conname) FROM key
    UNION ALL SELECT 2, format('ALTER TABLE %s SET LOGGED', relation) FROM needed WHERE is_table
    UNION ALL SELECT 3, format('ALTER SEQUENCE %s SET LOGGED', relation) FROM needed WHERE NOT is_table
    UNION ALL SELECT 4, format('ALTER TABLE %s ADD CONSTRAINT %I %s', owner, conname, definition) FROM key
    UNION ALL SELECT 5, format('COMMENT ON CONSTRAINT %I ON %s IS %L', conname, owner, note) FROM key) AS commands (step, command) ORDER BY step
  LOOP EXECUTE statement; END LOOP; END \$\$"

# Runs while the server is stopped, before its first start as a standby.
preserve_unlogged() {
  local databases database converted='' remaining=''
  [ -n "$(cd / && "${as_postgres[@]}" find "$PG_DIRECTORY"/pgdata/{base,pg_tblspc} -follow -name '*_init' -print -quit)" ] || return 0
  # A name may contain any character. A connection limit of -2 marks a database that was partly dropped.
  databases=$(single_user "$PG_DIRECTORY" postgres "COPY (SELECT 'flotilla ' || encode(textsend(datname), 'hex') FROM pg_database WHERE datconnlimit <> -2) TO STDOUT")
  for database in $databases; do
    # shellcheck disable=SC2001 # an expansion can refer to the match only since bash 5.2
    printf -v database %b "$(sed 's/../\\x&/g' <<<"$database")"
    preserve_unlogged_in "$database"
  done
  [ -z "$converted" ] || echo "unlogged tables were made logged to keep their rows: $converted" | tee -a "$run/warnings"
  [ -z "$remaining" ] || echo "unlogged tables are emptied at every restart and failover: $remaining" | tee -a "$run/warnings"
}

# preserve_unlogged_in DATABASE adds the names of its tables to $converted and $remaining.
preserve_unlogged_in() {
  local tables state size name names='' needed_kb=0 error
  tables=$(single_user "$PG_DIRECTORY" "$1" "$find_unlogged" "$list_unlogged")
  while read -r state size name; do
    if [ "$state" = needed ] && [[ $size =~ ^[0-9]+$ ]]; then names+=${names:+, }$name needed_kb=$((needed_kb + 2 * size))
    elif [ -n "$state" ]; then remaining+=${remaining:+, }$name
    fi
  done <<<"$tables"
  # Each table is written again, and to the WAL. A full WAL would crash the server, and that empties the tables.
  [ "$needed_kb" = 0 ] || [ "$(df -k --output=avail "$PG_DIRECTORY" | tail -n 1)" -gt $((needed_kb + 65536)) ] ||
    fail postgresql-unlogged "free $((needed_kb / 1024 + 65)) MiB in $PG_DIRECTORY to keep the rows of the unlogged tables $names"
  [ -z "$names" ] || echo "making unlogged tables logged: $names"
  error=$(single_user "$PG_DIRECTORY" "$1" "$find_unlogged" "$make_logged" 2>&1) ||
    fail postgresql-unlogged "cannot make the unlogged tables $names logged (${error##*$'\n'}): make them logged or empty on the single server"
  converted+=${converted:+${names:+, }}$names
}

# The conversion is news for a day. The journal keeps the names.
expire_unlogged_warnings() {
  [ ! -s "$run/warnings" ] || [ -z "$(find "$run/warnings" -mmin +1440)" ] || sed -i '/^unlogged tables /d' "$run/warnings"
}
