#!/bin/bash
# connect.sh PROTOCOL/HOST/PORT...: tries each connection once, all at the same time. The protocol is tcp; udp, which is tried with a
# DNS query; or ssh, which also sends full-sized packets. Prints "ARGUMENT SOURCE-ADDRESS RESULT" for each, where the result is "open" or
# the error. With ssh, "open" may be followed by the round trip in milliseconds, and then by the size of packets that do not arrive.
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"

# Sends an SSH message that means "ignore this". Prints the result so far until the peer's kernel has acknowledged it, so a slow sshd
# does not count as a slow network.
measure() {
  local socket state unacknowledged round_trip
  socket=$(readlink /proc/self/fd/3)
  printf 'SSH-2.0-flotilla_link_test\r\n\0\0\x4e\x24\4\2\0\0\x4e\x1a%19998s' '' >&3
  while state=$(ss -HOntie | grep -F " ino:${socket//[!0-9]/} ") && [[ $state =~ minrtt:([0-9.]+) ]]; do
    round_trip=${BASH_REMATCH[1]}
    read -r _ _ unacknowledged _ <<<"$state"
    if [[ $state =~ backoff:[2-9].*pmtu:([0-9]+) ]]; then echo "open $round_trip ${BASH_REMATCH[1]}"
    else echo "open $round_trip"
    fi
    ((unacknowledged > 0)) || break
    sleep 0.2
  done
}

attempt() {
  exec 3<>"/dev/${1/#ssh/tcp}" || exit
  if [[ $1 == udp/* ]]; then
    printf '\0\1\0\0\0\1\0\0\0\0\0\0\0\0\1\0\1' >&3
    head -c 1 <&3 >/dev/null || exit
  fi
  echo open
  [[ $1 != ssh/* ]] || measure 2>/dev/null
}
export -f attempt measure

try() {
  local host source result
  IFS=/ read -r _ host _ <<<"$1"
  [[ $host == *:* ]] || read -r host _ < <(getent ahosts "$host")
  source=$(ip -o route get "$host" 2>/dev/null | sed -n 's/.* src \([^ ]*\).*/\1/p')
  # shellcheck disable=SC2016 # The inner shell expands it.
  result=$(timeout @LIMIT_S@ bash -c 'attempt "$0"' "$1" 2>&1)
  case $?:${result##*$'\n'} in
    *:open*) result=${result##*$'\n'} ;;
    124:*) result='timed out' ;;
    *) result=${result%%$'\n'*} ;;
  esac
  echo "$1 ${source:--} ${result##*: }"
}

for connection; do try "$connection" & done
wait
