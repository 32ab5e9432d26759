# shellcheck shell=sh

run_as_postgres() (
  # shellcheck disable=SC2034 # for confined
  kept_variables='^(PG|LD_LIBRARY_PATH$|TZ$)'
  confined postgres "$@"
)

# prepare DIRECTORY PROGRAMS [PASSWORD_FILE] runs as root before each start of the server.
prepare() {
  [ -x "$2/postgres" ] || fail postgresql-missing "$2/postgres not found on this machine: install PostgreSQL, or set the template's programs parameter"
  if [ -e "$1/pgdata/PG_VERSION" ]; then adopt "$1"; else create "$@"; fi
}

adopt() {
  enter "$1"
  # A lost machine leaves its postmaster.pid, whose number may belong to any process here. The unit is exclusive, so only a
  # server on this machine can still have the database open.
  if [ -e pgdata/postmaster.pid ]; then
    for process in /proc/[0-9]*; do
      # shellcheck disable=SC3013 # dash and bash have -ef
      [ ! "$process/cwd" -ef pgdata ] || [ "$(cat "$process/comm")" != postgres ] ||
        fail postgresql-running "process ${process#/proc/} is still using the database in $PWD/pgdata: stop that process first"
    done
  fi
  # The uid of postgres differs between machines. The marker makes any machine repeat an interrupted change.
  if [ -e .chown ] || [ "$(stat -Lc %u pgdata)" != "$(id -u postgres)" ]; then
    mkdir -p .chown
    chown -R postgres: .
    rmdir .chown
  fi
  [ ! -e pgdata/postmaster.pid ] || confined postgres rm pgdata/postmaster.pid
}

# enter_new DIRECTORY creates a directory for postgres. `install -d` would give away the target of a link.
enter_new() {
  mkdir -p "$1"
  enter "$1"
  chown postgres .
  chmod 700 .
}

create() {
  ! has_data "$1/pgdata" || fail postgresql-unknown "$1/pgdata is not empty but contains no database"
  [ ! -e "$1/copy/PG_VERSION" ] || fail postgresql-unknown "$1 contains a base backup but no database: recover it with kind=postgresql"
  version=$(run_as_postgres "$2/postgres" --version | grep -oE '[0-9]+' | head -n 1)
  [ "$version" -ge 14 ] || fail postgresql-version "PostgreSQL 14 or later is required, but $2 contains version $version"
  enter_new "$1"
  rm -rf pgdata.new
  # Before systemd 252, LoadCredential= does not reach ExecStartPre=.
  password=''
  if [ -n "${3:-}" ]; then
    password=$(mktemp -p /dev/shm)
    trap 'rm -f "$password"' EXIT
    cat "$3" >"$password"
    chown postgres "$password"
  fi
  # C.UTF-8 collates alike with every C library, so indexes stay valid after a move.
  run_as_postgres "$2/initdb" -D "$1/pgdata.new" --encoding=UTF8 --locale=C.UTF-8 --data-checksums \
    --auth-local=peer --auth-host=scram-sha-256 ${password:+"--pwfile=$password"}
  confined postgres sh -c 'echo "host all all all scram-sha-256" >>pgdata.new/pg_hba.conf'
  sync -f .
  mv -T pgdata.new pgdata
}
