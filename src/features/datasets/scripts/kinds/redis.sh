# shellcheck shell=sh
# The kinds redis (append-only file) and redis-rdb (dumps only), for Redis and Valkey.

redis_program() { command -v "redis-$1" || command -v "valkey-$1" || fail redis-missing "redis-$1 is not installed on this machine"; }

# Finds the server that works in the directory. Its process title has its address; without that, the client's default is used.
# The server chooses that title, so the client runs as the server's user.
redis_locate() {
  cli=$(redis_program cli)
  address='' account=$(stat -Lc %u:%g "$BACKUP_DIRECTORY")
  # shellcheck disable=SC2013 # process IDs are words
  for process in $(grep -lsE '^(redis|valkey)' /proc/[0-9]*/comm | cut -d/ -f3); do
    # shellcheck disable=SC3013 # dash and bash have -ef
    [ "/proc/$process/cwd" -ef "$BACKUP_DIRECTORY" ] || continue
    ids=$(awk '/^Uid:/ { uid = $2 } /^Gid:/ { print uid ":" $2 }' "/proc/$process/status") || continue
    account=$ids
    address=$(tr '\0' ' ' <"/proc/$process/cmdline" | sed -nE 's/^[^ ]+ (unixsocket:[^ ]+|[^ ]+:[0-9]+)( .*)?$/\1/p')
    [ -z "$address" ] || break
  done
}

# redis-cli 6.0 exits with 0 after an error, so callers check the answer.
redis_ask() (
  case $address in
    '') ;;
    unixsocket:*) set -- -s "${address#*:}" "$@" ;;
    '*':* | 0.0.0.0:*) set -- -p "${address##*:}" "$@" ;;
    :::* | '::*':*) set -- -h ::1 -p "${address##*:}" "$@" ;;
    *) set -- -h "${address%:*}" -p "${address##*:}" "$@" ;;
  esac
  # shellcheck disable=SC2034 # for confined
  kept_variables='^(REDIS|VALKEY)CLI_'
  confined "$account" "$cli" "$@"
)

# redis_expect PATTERN COMMAND...
redis_expect() {
  pattern=$1
  shift
  answer=$(redis_ask "$@")
  echo "$answer" | grep -q "$pattern" || fail redis-refused "$*: $answer"
}

redis_await() { while redis_ask INFO persistence | grep -q "$1_in_progress:1"; do sleep 0.1; done; }

# A copy of the append-only file may end anywhere, but the file must not be rewritten meanwhile.
redis_before() {
  redis_locate
  redis_expect ^OK CONFIG SET auto-aof-rewrite-percentage 0
  redis_await aof_rewrite
}

redis_after() {
  # systemd also calls this after a run that it skipped because the server is down.
  [ "${SERVICE_RESULT:-}" != exec-condition ] || return 0
  redis_locate
  redis_expect ^OK CONFIG SET auto-aof-rewrite-percentage 100
}

redis_rdb_excluded() { echo 'temp-*.rdb'; }

redis_rdb_before() {
  redis_locate
  redis_await bgsave
  redis_expect '^Background saving' BGSAVE
  redis_await bgsave
  redis_expect last_bgsave_status:ok INFO persistence
}

# redis_load ROOT APPEND_ONLY. The snapshot's uid may be another machine's, so the owner of the live directory loads it.
redis_load() {
  cli=$(redis_program cli)
  server=$(redis_program server)
  account=$(stat -Lc %u:%g "$BACKUP_DIRECTORY" 2>/dev/null | grep -v ^0:) || account=65534:65534
  hand_over "$account" "$1"
  # shellcheck disable=SC2016
  confined "$account" sh -ec '
    "$1" --port 0 --unixsocket s --dir "$PWD" --appendonly "$2" >log &
    until "$0" -s s PING 2>/dev/null | grep -q PONG; do
      kill -0 $! 2>/dev/null || { tail -n 5 log; exit 1; }
      sleep 0.1
    done
    echo "$("$0" -s s DBSIZE) keys"
    "$0" -s s SHUTDOWN NOSAVE' "$cli" "$server" "$2"
}

redis_verify() { redis_load "$1" yes; }
redis_rdb_verify() { redis_load "$1" no; }
