# shellcheck shell=sh
# Checks the SQLite databases of a snapshot in $SCRATCH/copy. They are recognized by their header, whatever their names.

# Prints the candidates, each followed by a null byte if $1 is -Z. grep is fast, but also finds the header in the middle of a file.
find_sqlite() { find "$SCRATCH/copy" -type f -size +15c -exec env LC_ALL=C grep -lzx "$@" 'SQLite format 3' {} + || true; }

# sqlite_query USER STATEMENT runs on the file `database`. Opening it applies its WAL, or rolls its journal back.
sqlite_query() {
  if command -v sqlite3 >/dev/null; then confined "$1" "$(command -v sqlite3)" -batch -init /dev/null database "$2"
  elif python3 -Ic 'import sqlite3' 2>/dev/null; then
    confined "$1" python3 -Ic 'import sqlite3, sys
for row in sqlite3.connect("database").execute(sys.argv[1]): print(row[0])' "$2"
  else echo no-program
  fi
}

check_database() (
  name=${1#"$SCRATCH/copy"} user=$(stat -c %u:%g "$1")
  [ "${user%:*}" != 0 ] || user=65534:65534
  mkdir -m 700 "$SCRATCH/sqlite"
  chmod a+x "$SCRATCH"
  cd "$SCRATCH/sqlite" || exit
  for suffix in '' -wal -journal; do [ ! -f "$1$suffix" ] || [ -L "$1$suffix" ] || mv "$1$suffix" "database$suffix"; done
  chmod u+rw database*
  [ "$(id -u)" != 0 ] || chown "$user" database* .
  answer=$(sqlite_query "$user" 'PRAGMA integrity_check(5)' 2>&1) || true
  cd "$SCRATCH" && rm -rf sqlite
  case $answer in
    ok) checked "the SQLite database $name" ;;
    no-program)
      echo "warning: install sqlite3 or python3 on this machine to check the SQLite database $name" >&2
      checked "only the bytes of $name, because sqlite3 is missing" ;;
    *'no such '[cfm]* | *'unknown function'* | *'no such tokenizer'*) checked "only the bytes of $name, which needs an extension of SQLite" ;;
    *'malformed database schema'*'syntax error'* | *'unknown table option'*) checked "only the bytes of $name, which needs a newer SQLite" ;;
    *) fail backup-refuted "the SQLite database $name is corrupt: $(echo "$answer" | tail -n 3 | tr '\n' ' ')" ;;
  esac
)

# check_headless FILE, which has a WAL or journal beside it. An encrypted database has no header either, but never zeros there.
check_headless() {
  [ -s "$1" ] && [ ! -L "$1" ] || return 0
  case $(head -c 15 "$1" | tr -d '\0') in
    'SQLite format 3') ;;
    '') fail backup-refuted "the SQLite database ${1#"$SCRATCH/copy"} is corrupt: its header is missing" ;;
    *) checked "only the bytes of ${1#"$SCRATCH/copy"}, which is encrypted or is not a SQLite database" ;;
  esac
}

check_sqlite() {
  find "$SCRATCH/copy" -type f \( -name '*-wal' -o -name '*-journal' \) >"$SCRATCH/journals"
  while IFS= read -r line; do [ ! -f "${line%-*}" ] || check_headless "${line%-*}"; done <"$SCRATCH/journals"
  # A name may contain a newline, for which the byte 1 stands in the list.
  find_sqlite -Z | tr '\n\0' '\1\n' >"$SCRATCH/databases"
  while IFS= read -r line <&5; do
    file=$(printf '%s.' "$line" | tr '\1' '\n')
    [ "$(head -c 15 "${file%.}" | tr -d '\0')" != 'SQLite format 3' ] || check_database "${file%.}"
  done 5<"$SCRATCH/databases"
}
