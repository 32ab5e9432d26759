# shellcheck shell=sh

# prepare DIRECTORY PROGRAMS [PASSWORD_FILE] runs as root before each start of the server.
prepare() {
  [ -x "$2/postgres" ] || fail postgresql-missing "$2/postgres not found on this machine: install PostgreSQL, or set the template's programs parameter"
  if [ -e "$1/pgdata/PG_VERSION" ]; then adopt "$1"; else create "$@"; fi
}

adopt() {
  cd "$1" || exit
  # A lost machine leaves its postmaster.pid, whose number may belong to any process here. The unit is exclusive, so only a
  # server on this machine can still have the database open.
  if [ -e pgdata/postmaster.pid ]; then
    for process in /proc/[0-9]*; do
      # shellcheck disable=SC3013 # dash and bash have -ef
      [ ! "$process/cwd" -ef pgdata ] || [ "$(cat "$process/comm")" != postgres ] ||
        fail postgresql-running "process ${process#/proc/} is still using the database in $PWD/pgdata: stop that process first"
    done
    rm pgdata/postmaster.pid
  fi
  # The uid of postgres differs between machines. The marker makes any machine repeat an interrupted change.
  if [ -e .chown ] || [ "$(stat -Lc %u pgdata)" != "$(id -u postgres)" ]; then
    mkdir -p .chown
    chown -R postgres: .
    rmdir .chown
  fi
}

create() {
  ! has_data "$1/pgdata" || fail postgresql-unknown "$1/pgdata is not empty but contains no database"
  [ ! -e "$1/copy/PG_VERSION" ] || fail postgresql-unknown "$1 contains a base backup but no database: recover it with kind=postgresql"
  version=$("$2/postgres" --version | grep -oE '[0-9]+' | head -n 1)
  [ "$version" -ge 14 ] || fail postgresql-version "PostgreSQL 14 or later is required, but $2 contains version $version"
  install -d -o postgres -m 700 "$1"
  cd "$1" || exit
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
  runuser -u postgres -- "$2/initdb" -D "$1/pgdata.new" --encoding=UTF8 --locale=C.UTF-8 --data-checksums \
    --auth-local=peer --auth-host=scram-sha-256 ${password:+"--pwfile=$password"}
  echo "host all all all scram-sha-256" >>pgdata.new/pg_hba.conf
  sync -f .
  mv -T pgdata.new pgdata
}
