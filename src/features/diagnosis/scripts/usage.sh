#!/bin/bash
# Usage: usage.sh UNIT...
# Prints lines of the form UNIT KEY VALUE. A service may end at any moment, so a file that cannot be read only omits a value.
set -u
export LC_ALL=C TZ=UTC
shopt -s globstar nullglob
root=${FLOTILLA_CGROUP_ROOT:-/sys/fs/cgroup}
if [ -d "$root/unified" ]; then root+=/unified; fi
shown=$(systemctl show --property=Id,ControlGroup,NRestarts,ExecMainStartTimestamp -- "$@") || exit

declare -A cgroups=() properties=()
while IFS='=' read -r key value; do
  if [ -n "$key" ]; then
    properties[$key]=$value
    continue
  fi
  unit=${properties[Id]}
  echo "$unit restarts ${properties[NRestarts]:-}"
  echo "$unit started ${properties[ExecMainStartTimestamp]:-}"
  if [ -n "${properties[ControlGroup]:-}" ]; then cgroups[$unit]=$root${properties[ControlGroup]}; fi
  properties=()
done <<<"$shown"$'\n'

sample_cpu() {
  for unit in "${!cgroups[@]}"; do
    if read -r _ value <"${cgroups[$unit]}/cpu.stat"; then echo "$unit $1 $value ${EPOCHREALTIME/./}"; fi
  done
}

measure_memory() {
  local bytes=0 files=()
  if read -r value <"$2/memory.current"; then
    bytes=$value
    while read -r key value; do
      if [ "$key" = inactive_file ] && ((value < bytes)); then bytes=$((bytes - value)); fi
    done <<<"$(<"$2/memory.stat")"
  else
    # Without the memory controller, the processes' shares of resident memory are added up.
    for list in "$2"/**/cgroup.procs; do
      for pid in $(<"$list"); do files+=("/proc/$pid/smaps_rollup"); done
    done
    while read -r _ value _; do bytes=$((bytes + value * 1024)); done < <(grep -h '^Pss:' /dev/null "${files[@]}")
  fi
  if ((bytes > 0)); then echo "$1 memory $bytes"; fi
}

exec 2>/dev/null
sample_cpu before
sleep 0.3 &
pause=$!
for unit in "${!cgroups[@]}"; do measure_memory "$unit" "${cgroups[$unit]}"; done
wait "$pause"
sample_cpu after
