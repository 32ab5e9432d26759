# shellcheck shell=sh

run_as_postgres() (
  # shellcheck disable=SC2034 # for confined
  kept_variables='^(PG|LD_LIBRARY_PATH$|TZ$)'
  confined postgres "$@"
)

# The layouts of Debian, of the PostgreSQL project's RPM packages, and of RHEL's own.
program_directories='/usr/lib/postgresql/*/bin /usr/pgsql-*/bin /usr/bin'

# major_version PROGRAMS
major_version() { run_as_postgres "$1/postgres" --version | grep -oE '[0-9]+' | sed -n 1p; }

# find_programs DIRECTORY prints the directory of the programs: those of the database's version, or else Debian's 15, or else the
# only ones installed.
find_programs() (
  wanted='' found='' count=0
  if [ -e "$1/pgdata/PG_VERSION" ]; then
    # The file may belong to another machine's uid of postgres, so root reads it, and accepts only a version.
    wanted=$(dd if="$1/pgdata/PG_VERSION" iflag=nofollow,nonblock count=1 status=none | grep -axE -m1 '[0-9.]{1,4}') ||
      fail postgresql-unknown "$1/pgdata/PG_VERSION contains no version"
  fi
  for programs in $program_directories; do
    [ -x "$programs/postgres" ] || continue
    if [ -n "$wanted" ] && [ "$(major_version "$programs")" = "$wanted" ]; then echo "$programs"; exit; fi
    # Earlier releases always used this directory.
    case $wanted$programs in /*/15/bin) echo "$programs"; exit ;; esac
    found=${found:+$found, }$programs count=$((count + 1))
  done
  [ -z "$wanted" ] ||
    fail postgresql-missing "$1/pgdata needs PostgreSQL $wanted, which was not found on this machine: install it, or set the template's programs parameter"
  [ "$count" != 0 ] || fail postgresql-missing "PostgreSQL was not found on this machine: install it, or set the template's programs parameter"
  [ "$count" = 1 ] || fail postgresql-ambiguous "several versions of PostgreSQL are installed: set the template's programs parameter to one of $found"
  echo "$found"
)

# exec_postgres DIRECTORY ARGUMENT... becomes the server. `flotillactl ready` recognizes this name.
exec_postgres() {
  programs=$(find_programs "$1")
  shift
  exec "$programs/postgres" "$@"
}

# prepare DIRECTORY PROGRAMS [PASSWORD_FILE] runs as root before each start of the server. PROGRAMS may be empty.
prepare() {
  programs=${2:-$(find_programs "$1")}
  set -- "$1" "$programs" "${3:-}"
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
    chown -R "postgres:$(id -g postgres)" .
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
  version=$(major_version "$2")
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
  durable_rename pgdata.new pgdata
}

# databases_script FILE... prints a script for psql's standard input. For each file NAME.password, the script creates the role and
# the database NAME if they are missing, and sets the role's password to the first line of the file.
databases_script() (
  # Nothing may record the statements. Terse errors do not quote them.
  cat <<'END'
\set ON_ERROR_STOP on
\set VERBOSITY terse
SET log_statement = none; SET log_min_error_statement = panic; SET log_error_verbosity = terse; SET track_activities = off;
SET log_min_duration_statement = -1; SET log_min_duration_sample = -1; SET log_transaction_sample_rate = 0;
SET debug_print_parse = off; SET debug_print_rewritten = off; SET debug_print_plan = off;
SELECT set_config(name, value, false)
  FROM (VALUES ('pg_stat_statements.track', 'none'), ('auto_explain.log_min_duration', '-1'), ('pgaudit.log', 'none')) AS quiet (name, value)
  JOIN pg_settings USING (name);
SET search_path = pg_catalog; SET default_transaction_read_only = off; SET statement_timeout = 0; SET lock_timeout = '1s';
END
  for file; do
    name=$(basename "$file" .password)
    [ -r "$file" ] || fail postgresql-password "cannot read $file"
    # Hexadecimal digits need no quoting.
    password=$(sed -n '1{s/\r$//;p}' "$file" | tr -d '\n' | od -An -v -tx1 | tr -d ' \n')
    [ -n "$password" ] || fail postgresql-password "the first line of $name.password is empty: write the password of the role $name there"
    # CREATE DATABASE cannot be part of a transaction, so the database stays closed until other roles have lost their access.
    cat <<END
SELECT 'CREATE ROLE "$name" LOGIN' WHERE to_regrole('"$name"') IS NULL \\gexec
SELECT format('ALTER ROLE "$name" PASSWORD %L', convert_from(decode('$password', 'hex'), 'UTF8')) \\gexec
SELECT 'CREATE DATABASE "$name" OWNER "$name" TEMPLATE template0 ALLOW_CONNECTIONS false'
  WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = '$name') \\gexec
SELECT 'REVOKE ALL ON DATABASE "$name" FROM PUBLIC; ALTER DATABASE "$name" ALLOW_CONNECTIONS true'
  FROM pg_database WHERE datname = '$name' AND datdba = to_regrole('"$name"') AND datacl IS NULL AND NOT datallowconn \\gexec
END
  done
)

# create_databases DIRECTORY PROGRAMS PORT FILE... runs as root after each start of a single server.
create_databases() {
  programs=${2:-$(find_programs "$1")} port=$3
  shift 3
  script=$(databases_script "$@")
  printf '%s\n' "$script" | run_as_postgres "$programs/psql" -Xq -h /run/postgresql -p "$port" -d postgres >/dev/null ||
    fail postgresql-databases "cannot create the databases or set their passwords; see the error above"
}
