# shellcheck shell=sh
# Dumps a stopped MariaDB through a private server, which runs neither events nor replication. systemd ends it after a failure.

mariadb_dump_private() (
  # shellcheck disable=SC2034 # for confined
  kept_variables='^(MYSQL|MARIADB)_|^HOME$'
  mariadb_as root mariadb-dump --host=localhost --protocol=socket --socket=s \
    --all-databases --single-transaction --routines --events --triggers --flush-privileges
)

mariadb_stopped() {
  umask 077
  enter "$BACKUP_DIRECTORY"
  owner=$(stat -c %U data)
  mariadb_as "$owner" mariadbd --datadir="$PWD/data" --socket="$PWD/s" --pid-file="$PWD/pid" --skip-networking --skip-slave-start \
    --event-scheduler=OFF --log-warnings=1 &
  until mariadb_as "$owner" mariadb-admin -S s ping >/dev/null 2>&1; do
    kill -0 $! 2>/dev/null || fail backup-not-running "cannot open $PWD/data with the options in this machine's configuration files"
    sleep 0.2
  done
  write_output dump.sql mariadb_dump_private
  # shellcheck disable=SC2016
  mariadb_as "$owner" sh -c 'kill "$(cat pid)"'
  wait $!
}
