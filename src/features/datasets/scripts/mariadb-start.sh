# shellcheck shell=sh

# prepare DIRECTORY [SERVER_OPTION...] runs as root before each start of the server.
prepare() {
  mkdir -p "$1"
  enter "$1"
  mariadb_check_profile "$PWD"
  shift
  if [ -d data/mysql ]; then adopt; else create "$@"; fi
}

# The uid of mysql differs between machines. The marker makes any machine repeat an interrupted change.
adopt() {
  [ -e .chown ] || [ "$(stat -Lc %u . data | uniq)" != "$(id -u mysql)" ] || return 0
  mkdir -p .chown
  chown -R mysql: .
  rmdir .chown
}

# The database gets its name only when it is complete, so an interrupted initialization is repeated from the beginning.
create() {
  ! has_data data || fail mariadb-unknown "$PWD/data is not empty but has no system tables: restore a backup, or move the directory away"
  [ ! -e ibdata1 ] || fail mariadb-unknown "$PWD contains a database: move its files to $PWD/data"
  [ ! -e dump.sql ] || fail mariadb-unknown "$PWD contains a dump but no database: restore it with kind=mariadb"
  # Only the options that cannot be changed later apply to the initialization.
  for option; do
    shift
    case $option in --innodb?page?size=* | --innodb?data?file?path=* | --lower?case?table?names=*) set -- "$@" "$option" ;; esac
  done
  chown mysql: .
  chmod 700 .
  rm -rf data.new
  echo "creating a database in $PWD/data"
  output=$(confined mysql mariadb-install-db --no-defaults --datadir="$PWD/data.new" --skip-test-db --skip-name-resolve \
    --auth-root-authentication-method=socket --auth-root-socket-user=mysql "$@" 2>&1) || {
    printf '%s\n' "$output" >&2
    # Again, because the client shows only the last lines.
    mariadb_check_profile "$PWD"
    fail mariadb-install "cannot create the database; see the error above"
  }
  # A FUSE file system, such as Gluster, does not pass on the syncfs of durable_rename.
  confined mysql find data.new -exec sync -d {} +
  durable_rename data.new data
  sync -d ..
}
