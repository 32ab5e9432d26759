#!/bin/bash
# visit.sh VALUE PROGRAM:PORT... writes VALUE to each of these servers that runs on this machine, and reads all its values
# back. It prints "PORT VALUE..." for each server that has done both. Redis is reached without a client, which is cheaper.
value=$1
shift

redis() {
  local reply
  exec 3<>"/dev/tcp/127.0.0.1/$1" || return
  printf 'APPEND writes " %s"\r\nGET writes\r\n' "$value" >&3

  read -r -t 10 reply <&3 && [[ $reply == :* ]] &&
    read -r -t 10 reply <&3 && [[ $reply == \$* ]] &&
    read -r -t 10 reply <&3 && echo "$1 ${reply%$'\r'}"
}

postgresql() {
  local reply
  reply=$(timeout 10 setpriv --reuid=postgres --regid=postgres --clear-groups /usr/lib/postgresql/*/bin/psql -XAtq -p "$1" \
    -c "CREATE TABLE IF NOT EXISTS writes (value text); INSERT INTO writes VALUES ('$value');
        SELECT string_agg(value, ' ') FROM writes") && echo "$1 $reply"
}

listening=$(ss -Hltn)

for server; do
  port=${server#*:}
  [[ $listening == *":$port "* ]] || continue

  case $server in
    redis:*) (redis "$port") ;;
    postgresql:*) postgresql "$port" ;;
  esac
done

exit 0
