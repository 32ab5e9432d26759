#!/bin/bash
# Prints what the members hold on this machine: SSH connections, their sessions, other channels, and processes.
declare -A parents names
for file in /proc/[0-9]*/stat; do
  { read -r line <"$file"; } 2>/dev/null || continue
  [[ $line =~ ^([0-9]+)\ \((.*)\)\ [^Z]\ ([0-9]+) ]] || continue
  names[${BASH_REMATCH[1]}]=${BASH_REMATCH[2]} parents[${BASH_REMATCH[1]}]=${BASH_REMATCH[3]}
done
connections=0 sessions=0 channels=0 processes=0
for pid in "${!names[@]}"; do
  cgroups=
  { read -r -d '' cgroups <"/proc/$pid/cgroup"; } 2>/dev/null
  # A failover may add the guards of a delay class, so only what they start is counted.
  [[ $cgroups == */flotilla-guard@* && ${parents[$pid]} == 1 ]] && continue
  [[ $cgroups =~ /(ssh\.service|session-|flotilla-guard@|flotillad\.service) ]] && ((++processes))
  [[ ${names[${parents[$pid]}]} == sshd* ]] || continue
  if [[ ${names[$pid]} == sshd* ]]; then
    ((++connections))
    # Each forwarded channel is a socket, besides a constant number of them.
    for file in "/proc/$pid/fd/"*; do [ -S "$file" ] && ((++channels)); done
  else ((++sessions)); fi
done
echo "$connections $sessions $channels $processes"
