# shellcheck shell=sh
# The directory holds data/ (the database, not saved) and dump.sql.

mariadb_excluded() { echo 'data dump.sql.new'; }

mariadb_before() {
  umask 077
  mariadb-dump --all-databases --single-transaction --routines --events --triggers --flush-privileges >"$BACKUP_DIRECTORY/dump.sql.new"
  mv "$BACKUP_DIRECTORY/dump.sql.new" "$BACKUP_DIRECTORY/dump.sql"
}

# mariadb_run [OPTION...] runs the client against a private server on data/. RHEL has mariadbd in /usr/libexec.
mariadb_run() {
  PATH=$PATH:/usr/libexec mariadbd --user=root --datadir="$PWD/data" --skip-networking --socket="$PWD/s" --pid-file="$PWD/pid" >.mariadbd.log 2>&1 &
  until mariadb-admin -S s ping >/dev/null 2>&1; do
    kill -0 $! 2>/dev/null || { tail -n 5 .mariadbd.log; exit 1; }
    sleep 0.2
  done
  mariadb -S s "$@" || { kill $!; exit 1; }
  kill $!
  wait $!
  rm .mariadbd.log
}

mariadb_restore() {
  PATH=$PATH:/usr/libexec mariadb-install-db --user=root --datadir="$PWD/data" --skip-test-db >/dev/null
  mariadb_run <dump.sql
  chown -R mysql: .
}

mariadb_inspect() {
  tail -n 1 dump.sql | grep 'Dump completed'
  [ "$(df -k --output=avail . | tail -n 1)" -gt $((3 * $(du -k dump.sql | cut -f1) + 500000)) ] || fail backup-no-room "not enough space to load the dump"
}

mariadb_verify() { mariadb_run -N -e "SELECT COUNT(*), 'tables' FROM information_schema.tables"; }
