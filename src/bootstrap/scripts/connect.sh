#!/bin/bash
# connect.sh PROTOCOL/HOST/PORT...: tries each connection once, all at the same time. UDP is tried with a DNS query.
# Prints "ARGUMENT SOURCE-ADDRESS RESULT" for each, where the result is "open" or the error.
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"

# shellcheck disable=SC2016 # The inner shell expands it.
attempt='exec 3<>"/dev/$0" || exit
[[ $0 == tcp/* ]] || { printf "\0\1\0\0\0\1\0\0\0\0\0\0\0\0\1\0\1" >&3; exec head -c 1 <&3 >/dev/null; }'

try() {
  local host source result
  IFS=/ read -r _ host _ <<<"$1"
  [[ $host == *:* ]] || read -r host _ < <(getent ahosts "$host")
  source=$(ip -o route get "$host" 2>/dev/null | sed -n 's/.* src \([^ ]*\).*/\1/p')
  result=$(timeout @LIMIT_S@ bash -c "$attempt" "$1" 2>&1)
  case $? in
    0) result=open ;;
    124) result='timed out' ;;
    *) result=${result%%$'\n'*} ;;
  esac
  echo "$1 ${source:--} ${result##*: }"
}

for connection; do try "$connection" & done
wait
