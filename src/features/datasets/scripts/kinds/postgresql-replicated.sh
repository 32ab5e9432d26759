# shellcheck shell=sh
# The primary of a replica set, on top of postgresql.sh. A new primary begins with a base backup. Its first snapshot also holds
# bridge/, the WAL that it still has from before: with the previous snapshot, that covers the time around the failover.

postgresql_replicated_excluded() { postgresql_excluded; }
postgresql_replicated_inspect() { postgresql_inspect "$@"; }
postgresql_replicated_verify() { postgresql_verify "$@"; }

# Files with higher numbers than the current segment are only allocated for reuse.
pg_save_bridge() {
  current=$(pg psql -XAtc 'SELECT pg_walfile_name(pg_current_wal_lsn())')
  pg mkdir -p bridge
  for name in $(pg ls pgdata/pg_wal | awk -v current="${current#????????}" \
    '/^[0-9A-F]+\.history$/ || (length($0) == 24 && /^[0-9A-F]+$/ && substr($0, 9) "" < current "")'); do
    if [ -s "bridge/$name" ] || [ -e "wal/$name" ]; then continue; fi
    # A checkpoint may have removed the segment meanwhile.
    # shellcheck disable=SC2016
    pg sh -c 'gzip -1 <"pgdata/pg_wal/$1" >bridge/new && sync -d bridge/new && mv bridge/new "bridge/$1"' bridge "$name" || echo "$name is gone"
  done
}

# shellcheck disable=SC3013 # dash and bash have -nt
postgresql_replicated_before() {
  pg_connect
  timeline=$(pg psql -XAtc 'SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)')
  if [ -e copy/backup_manifest ] && [ "$(pg_first_segment | cut -c-8)" = "$timeline" ]; then
    [ ! "$BACKUP_LOCK.clean" -nt bridge ] || rm -rf bridge
    postgresql_before
    return
  fi
  pg_drop_base
  rm -rf bridge copy.new
  [ ! -d wal ] || pg find wal/ -type f ! -name '*.new' -delete
  pg_save_bridge
  postgresql_before
  pg_save_bridge
}

# postgresql_replicated_restore ROOT TIME. `stage` sets $id.
# shellcheck disable=SC2154
postgresql_replicated_restore() {
  if [ -n "$2" ] && [ -d bridge ] && [ "$(date -d "$2" +%s%N)" -le "$(date -r copy/backup_manifest +%s%N)" ]; then
    previous=$(restic snapshots --no-lock --json --tag="$BACKUP_TAG" | order_snapshots | grep ' own ' | cut -d' ' -f4 |
      grep -B1 -xF "$id" | grep -vxF "$id") || fail restore-time "the oldest base backup is newer than $2"
    restic restore "$previous" --quiet --no-lock --target="$1/previous"
    rm -rf previous
    mv -T "$1/previous$BACKUP_DIRECTORY" previous
    hand_over postgres: "$1"
    rm -rf copy
    confined postgres mv -T previous/copy copy
    # Both may have a segment. The archived copy is certain to be complete, so it goes last.
    for source in bridge previous/wal; do confined postgres find "$source" -type f -exec mv -ft wal {} +; done
  fi
  rm -rf bridge previous
  postgresql_restore "$@"
}
