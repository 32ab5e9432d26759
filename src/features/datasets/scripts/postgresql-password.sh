# shellcheck shell=sh
# The password parameter of the PostgreSQL templates. A unit without that parameter does not embed these functions.

# password_script FILE prints a script for psql's standard input, which sets the password of postgres to the file's first line.
password_script() (
  [ -r "$1" ] || fail postgresql-password "cannot read $1"
  password=$(sed -n '1{s/\r$//;p}' "$1" | tr -d '\n' | od -An -v -tx1 | tr -d ' \n')
  [ -n "$password" ] || fail postgresql-password "the first line of ${1##*/} is empty: write the password of the role postgres there"
  # Without files, this prints only the settings that keep statements out of the logs.
  databases_script
  cat <<END
SELECT format('ALTER ROLE postgres PASSWORD %L', convert_from(decode('$password', 'hex'), 'UTF8')) WHERE NOT pg_is_in_recovery() \\gexec
END
)

# set_password DIRECTORY PROGRAMS PORT FILE runs as root after each start of a single server.
set_password() {
  programs=${2:-$(find_programs "$1")}
  script=$(password_script "$4")
  printf '%s\n' "$script" | run_as_postgres "$programs/psql" -Xqw -h /run/postgresql -p "$3" -d postgres >/dev/null ||
    fail postgresql-password "cannot set the password of postgres; see the error above"
}
