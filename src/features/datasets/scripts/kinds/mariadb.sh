# shellcheck shell=sh
# The directory holds data/ (the database, not saved) and dump.sql.

mariadb_excluded() { echo 'data dump.sql.new'; }

# mariadb_as USER COMMAND... RHEL has mariadbd in /usr/libexec.
mariadb_as() (
  user=$1
  shift
  confined "$user" env PATH="$PATH:/usr/libexec" "$@"
)

# The server knows root by its socket, so the installed client runs as root.
mariadb_dump() (
  # shellcheck disable=SC2034 # for confined
  kept_variables='^(MYSQL|MARIADB)_|^HOME$'
  mariadb_as root mariadb-dump --all-databases --single-transaction --routines --events --triggers --flush-privileges
)

mariadb_before() {
  umask 077
  enter "$BACKUP_DIRECTORY"
  write_output dump.sql mariadb_dump
}

# mariadb_run CLIENT_WORDS [SERVER_OPTION] runs the client against a private server on data/, as the owner: a dump can run programs.
mariadb_run() {
  # shellcheck disable=SC2016
  mariadb_as "$(stat -c %U .)" sh -ec '
    mariadbd --datadir="$PWD/data" --skip-networking --socket="$PWD/s" --pid-file="$PWD/pid" $2 >.mariadbd.log 2>&1 &
    until mariadb-admin -S s ping >/dev/null 2>&1; do
      kill -0 $! 2>/dev/null || { tail -n 5 .mariadbd.log; exit 1; }
      sleep 0.2
    done
    eval "mariadb -S s -u mysql $1" || { kill $!; exit 1; }
    kill $!
    wait $!
    rm .mariadbd.log' mariadb "$@"
}

# mariadb_restore ROOT
mariadb_restore() {
  hand_over mysql: "$1"
  mariadb_check_profile "$PWD"
  mariadb_as mysql mariadb-install-db --auth-root-socket-user=mysql --datadir="$PWD/data" --skip-test-db >/dev/null
  mariadb_run '<dump.sql'
}

mariadb_inspect() {
  hand_over mysql: "$1"
  confined mysql tail -n 1 dump.sql | grep 'Dump completed'
  [ "$(df -k --output=avail . | tail -n 1)" -gt $((3 * $(du -sk dump.sql | cut -f1) + 500000)) ] || fail backup-no-room "not enough space to load the dump"
}

# The restored accounts need not include mysql.
mariadb_verify() {
  hand_over mysql: "$1"
  mariadb_run "-N -e \"SELECT COUNT(*), 'tables' FROM information_schema.tables\"" --skip-grant-tables
}
