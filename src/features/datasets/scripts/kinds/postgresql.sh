# shellcheck shell=sh
# The directory holds pgdata/ (the database, not saved), copy/ (a base backup), wal/ (the compressed archive) and
# settings/ (the configuration files, which WAL does not cover).

postgresql_excluded() { echo 'pgdata pgdata.new copy.new wal/*.new'; }

# pg_locate DATA_DIRECTORY OPTIONS_FILE finds the programs. The server can write that file, so root never runs them.
pg_locate() {
  [ -e "$1/PG_VERSION" ] || fail postgresql-unknown "no database found in $PWD/$1: both the backup unit and the restore unit require kind=postgresql"
  version=$(confined postgres cat "$1/PG_VERSION") recorded=''
  [ ! -e "$2" ] || recorded=$(confined postgres sed -n '1s|/postgres ".*||p' "$2")
  pg_path=${recorded:+$recorded:}/usr/lib/postgresql/$version/bin:/usr/pgsql-$version/bin:$PATH
}

pg() (
  # shellcheck disable=SC2034 # for confined
  kept_variables='^(PG|LD_LIBRARY_PATH$)'
  confined postgres env PATH="$pg_path" "$@"
)

# Enters the directory of the running server, and finds its programs and its socket.
pg_connect() {
  enter "$BACKUP_DIRECTORY"
  pg_locate pgdata pgdata/postmaster.opts
  PGPORT=$(pg sed -n 4p pgdata/postmaster.pid)
  PGHOST=$(pg sed -n 5p pgdata/postmaster.pid)
  export PGPORT PGHOST
  [ ! -d wal ] || pg test -w wal || fail postgresql-archiver "the user postgres cannot write to $PWD/wal"
}

# pg_control DATA_DIRECTORY FIELD
pg_control() { pg pg_controldata "$1" | sed -n "s/^$2: *//p"; }

# pg_number FIELD DIGITS prints the number at the end of a field. The shell's arithmetic evaluates other text, and bash runs commands in it.
pg_number() {
  pg_control pgdata "$1" | sed 's|^[0-9A-F]*/||' | grep -axE -m1 "$2" || fail postgresql-control "pg_controldata reports no valid \"$1\" for $PWD/pgdata"
}

pg_segment_size() { pg_number 'Bytes per WAL segment' '[1-9][0-9]*'; }

pg_segments() { [ ! -d wal ] || pg find wal/ -type f -printf '%f\n' | grep -xE '[0-9A-F]{24}' | LC_ALL=C sort; }

pg_first_segment() { pg cat copy/backup_label | grep -aoE -m1 '[0-9A-F]{24}'; }

# pg_covers SEGMENT succeeds if the base backup is of this database, and the archive has no gap from it to just before SEGMENT.
pg_covers() {
  [ -e copy/backup_manifest ] || return 1
  [ "$(pg_control copy 'Database system identifier')" = "$(pg_control pgdata 'Database system identifier')" ] || return 1
  size=$(pg_segment_size) || return
  per_log=$((0x100000000 / size))
  read -r timeline log segment <<END
$(pg_first_segment | sed 's/......../0x& /g')
END
  number=$((log * per_log + segment))
  while printf '%08X%08X%08X\n' "$timeline" $((number / per_log)) $((number % per_log)); do number=$((number + 1)); done 2>/dev/null |
    while read -r name; do
      [ "$name" != "$1" ] || exit 0
      [ -s "wal/$name" ] || exit 1
    done
}

pg_base_backup() {
  rm -rf copy.new
  pg pg_basebackup --checkpoint=fast -D "$PWD/copy.new"
}

# The manifest goes first, so that a partly removed base backup never counts.
pg_drop_base() { pg rm -f copy/backup_manifest; rm -rf copy; }

pg_rotate() {
  pg_drop_base
  mv -T copy.new copy
  pg mkdir -p wal
  pg pg_archivecleanup wal "$(pg_first_segment)"
}

pg_note_time() { date -u '+%F %T.%N' >"$BACKUP_LOCK.time"; }

# Archives all WAL so far, and sets $last to its last segment. Recovery to a point in time needs a later commit to stop at.
pg_switch() {
  pg_note_time
  last=$(pg psql -XAt -v ON_ERROR_STOP=1 -c 'SELECT txid_current()' -c 'SELECT pg_walfile_name(pg_switch_wal() - 1)')
  last=$(echo "$last" | tail -n 1)
  pg_await_archiver "$last"
}

# pg_await_archiver SEGMENT. Earlier failures do not count, because their cause may have been repaired. The archiver makes three
# attempts in a row. If it hangs or writes elsewhere, it reports no failure.
pg_await_archiver() {
  tenths=0 failed_before='' reached=''
  until [ -e "wal/$1" ]; do
    sleep 0.1
    tenths=$((tenths + 1))
    [ $((tenths % 10)) = 5 ] || continue
    archiver=$(pg psql -XAtc "SELECT failed_count, least(coalesce(last_archived_wal, '0'), '$1') FROM pg_stat_archiver")
    failed=$(echo "${archiver%%|*}" | grep -xE -m1 '[0-9]+')
    [ "${archiver#*|}" = "$reached" ] || reached=${archiver#*|} failed_before=$failed tenths=5
    [ $((failed - failed_before)) -lt 2 ] || fail postgresql-archiver "archive_command keeps failing, so $1 is not in $PWD/wal"
    [ "$tenths" -lt 900 ] || fail postgresql-archiver "the archiver has made no progress for 90 s, and $1 is not in $PWD/wal"
  done
}

pg_save_settings() {
  rm -rf settings
  pg mkdir settings
  pg sh -c 'cp -p pgdata/*.conf pgdata/postmaster.opts settings'
}

# shellcheck disable=SC3013 # dash and bash have -ef and -nt
postgresql_before() {
  pg_connect
  server=$(pg psql -XAtc "SELECT current_setting('archive_mode'), current_setting('data_directory')")
  [ "${server#*|}" -ef pgdata ] || fail postgresql-other-server "the server on port $PGPORT uses the data directory ${server#*|}, not $PWD/pgdata"
  [ "${server%%|*}" != off ] || fail postgresql-no-archive "WAL archiving is off: render postgresql.service with --set archive=yes"
  pg_save_settings
  if [ -e copy/backup_manifest ]; then
    # The daily base backup replaces the previous one only after a snapshot has the WAL between them: no moment is left out.
    if [ ! -e copy.new/backup_manifest ]; then [ -n "$(find copy -maxdepth 0 -mmin -1440 ! -newermt '1 day')" ] || pg_base_backup
    # With a date in the future, it would wait until then, and the WAL would grow.
    elif [ -n "$(find copy.new/backup_manifest -newermt '1 day')" ]; then pg_base_backup
    elif [ "${BACKUP_ARCHIVED:-$BACKUP_LOCK.clean}" -nt copy.new/backup_manifest ]; then pg_rotate
    fi
    pg_switch
    if pg_covers "$last"; then return; fi
    echo "the WAL archive has a gap after the base backup: taking a new base backup"
  fi
  pg_drop_base
  [ ! -d wal ] || pg find wal/ -type f ! -name '*.new' -delete
  pg_base_backup
  pg_rotate
  pg_switch
  pg_covers "$last" || fail postgresql-wal-gap "the server does not archive every WAL segment in $PWD/wal"
}

# A clean shutdown archives all WAL, and writes its checkpoint right after the 40-byte header of a new segment.
# Unlogged tables (*_init) are not in the WAL.
pg_is_archived() {
  [ "$(pg_control pgdata 'Database cluster state')" = 'shut down' ] || return 1
  checkpoint=$(pg_number 'Latest checkpoint location' '[0-9A-F]+') && size=$(pg_segment_size) &&
    [ $((0x$checkpoint % size)) = 40 ] &&
    [ -z "$(pg find pgdata/base -name '*_init' -print -quit)" ] &&
    pg_covers "$(pg_control pgdata "Latest checkpoint's REDO WAL file")"
}

postgresql_stopped() {
  enter "$BACKUP_DIRECTORY"
  pg_locate pgdata pgdata/postmaster.opts
  pg_save_settings
  pg_note_time
  pg touch settings/stopped
  if pg_is_archived; then return; fi
  echo "the WAL archive is incomplete: backing up the data directory of the stopped server instead"
  rm -rf copy.new
  pg rm -f pgdata/backup_manifest
  # Without the slash, uutils gives the copy of a linked directory the mode of the link.
  pg cp -aL --reflink=auto pgdata/ copy.new
  pg_drop_base
  rm -rf wal
  mv -T copy.new copy
}

# In single-user mode the server has no sockets and no replication workers, so it cannot disturb the live server.
pg_single() {
  [ -z "$(pg find pgdata/pg_wal pgdata/pg_tblspc -maxdepth 1 -type l)" ] || fail postgresql-links "the WAL or a tablespace is outside the backup directory"
  pg rm -f pgdata/postmaster.pid
  pg postgres --single -D "$PWD/pgdata" -c data_directory="$PWD/pgdata" -c archive_mode=off -c exit_on_error=on -c log_min_messages=fatal \
    -c max_prepared_transactions="$(pg_control pgdata 'max_prepared_xacts setting')" "$@" postgres
}

# pg_replay TIME
pg_replay() {
  pg touch pgdata/recovery.signal replayed
  pg_single -c restore_command='test -e ../wal/%f && gzip -dc <../wal/%f >%p && echo %f >>../replayed' \
    -c hot_standby=off -c recovery_target_time="$1" -c recovery_target_action=promote
}

# PostgreSQL takes a missing or unreadable segment for the end of the archive, and reports success.
pg_expect_end() {
  last=$(pg_segments | tail -n 1)
  pg grep -qxF "$last" replayed || fail postgresql-wal-gap "recovery ended before the last archived WAL segment $last: restore another snapshot, or an earlier --time"
}

# pg_replay_until TIME
pg_replay_until() {
  target=$(date -d "$1" +%s%N) || fail restore-time "$1 is not a valid timestamp"
  if [ ! -e pgdata/backup_manifest ] || [ "$target" -le "$(date -r pgdata/backup_manifest +%s%N)" ]; then
    fail restore-time "the base backup of this snapshot is newer than $1: choose an older snapshot with --snapshot"
  fi
  # PostgreSQL would round the nanoseconds, and uutils drops their leading zeros if the format has a width.
  moment=$(date -d "$1" '+%F %T.%N%:z' | sed -E 's/[0-9]{3}([+-][0-9:]+)$/\1/')
  if output=$(pg_replay "$moment" 2>&1); then return; fi
  echo "$output" >&2
  pg_expect_end
  # No commit follows a time shortly before a shutdown, and then the whole archive is the answer.
  if [ ! -e settings/stopped ] || [ "$target" -gt "$(date -r settings/stopped +%s%N)" ] ||
    ! echo "$output" | grep -q 'recovery ended before'; then
    fail restore-time "recovery did not reach $1: run a backup first, or choose a later snapshot"
  fi
  pg_replay ''
}

# postgresql_restore ROOT TIME
postgresql_restore() {
  hand_over postgres: "$1"
  pg_locate copy settings/postmaster.opts
  mv -T copy pgdata
  if [ -n "$2" ]; then pg_replay_until "$2"
  elif [ -e pgdata/backup_label ]; then
    pg_replay ''
    pg_expect_end
    [ ! -d settings ] || pg sh -c 'cp -p settings/*.conf pgdata'
    echo "replayed the WAL up to the last archived segment, $last"
  fi
  [ ! -d settings ] || pg cp -p settings/postmaster.opts pgdata
  rm -rf wal replayed settings
}

# postgresql_inspect ROOT
postgresql_inspect() {
  [ -e copy/backup_manifest ] || return 0
  hand_over postgres: "$1"
  pg_locate copy settings/postmaster.opts
  pg pg_verifybackup copy
}

# postgresql_verify ROOT
postgresql_verify() {
  hand_over postgres: "$1"
  pg_locate pgdata pgdata/postmaster.opts
  answer=$(echo "SELECT count(*) || ' databases' FROM pg_database" | pg_single)
  echo "$answer" | grep -oE '[0-9]+ databases'
}
