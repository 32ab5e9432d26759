#!/bin/bash
# listeners.sh UNIT PORT...: prints the TCP sockets that listen on these ports, and the processes that hold them.
#   main START                     when the unit's main process started, in clock ticks since boot
#   socket PORT ADDRESS            the address as /proc/net/tcp writes it
#   holder PID START CGROUP NAME   a process that holds the preceding socket
set -eu
export LC_ALL=C
unit=$1
shift
# sshd runs at a raised priority for the sake of the lease.
renice -n 0 -p $$ >/dev/null || :
command -v find >/dev/null || { echo "find is not installed" >&2 && exit 1; }

# Sets start, cgroup and name; fails if the process has ended.
describe() {
  local stat fields
  stat=$(cat "/proc/$1/stat" 2>/dev/null) || return
  cgroup=$(sed -n 's/^0:://p; s/^[0-9]*:name=systemd://p' "/proc/$1/cgroup" 2>/dev/null) || return
  cgroup=${cgroup%%[[:space:]]*}
  read -ra fields <<<"${stat##*) }"
  start=${fields[19]}
  name=${stat#*(} name=${name%)*} name=${name//[^[:print:]]/?}
}

# Processes end during the search, so errors are expected.
holders() { find "${@:2}" -maxdepth 1 -lname "socket:\[$1\]" 2>/dev/null | cut -d/ -f3 | uniq | head -n 20; }

properties=$(systemctl show -p MainPID -p ControlGroup -- "$unit")
likely=(/proc/1/fd)
while IFS='=' read -r key value; do
  if [ "$key" = MainPID ] && describe "$value"; then echo "main $start"; fi
  if [ "$key" = ControlGroup ] && [ -n "$value" ]; then
    while read -r pid; do likely+=("/proc/$pid/fd"); done < <(head -n 20 "/sys/fs/cgroup$value/cgroup.procs" 2>/dev/null)
  fi
done <<<"$properties"

for table in /proc/net/tcp /proc/net/tcp6; do
  [ -e "$table" ] || continue
  # The kernel lists the listening sockets (state 0A) first, and a busy server has very many others.
  sed -n '1d; / 0A /!q; p' "$table"
done | while read -r _ address _ _ _ _ _ _ _ inode _; do
  port=$((16#${address#*:}))
  [[ " $* " = *" $port "* ]] || continue
  echo "socket $port ${address%:*}"
  pids=$(holders "$inode" "${likely[@]}")
  [ -n "$pids" ] || pids=$(holders "$inode" /proc/[0-9]*/fd)
  for pid in $pids; do
    if describe "$pid"; then echo "holder $pid $start ${cgroup:-/} $name"; fi
  done
done
