#!/bin/bash
# Usage: read-memory.sh KNOWN_KILLS [UNIT...]
# Prints the machine's memory and what the units use of it, as lines of the form KEY VALUE. The journal is searched only if the
# count of kills differs from KNOWN_KILLS, so a reading without units usually starts no other process.
set -u
export LC_ALL=C
shopt -s globstar nullglob
proc=${FLOTILLA_PROC_ROOT:-/proc}
root=${FLOTILLA_CGROUP_ROOT:-/sys/fs/cgroup}
if [ -d "$root/unified" ]; then root+=/unified; fi
known_kills=$1
shift

# Prints what the cgroup $2 of unit $1 uses. Its file cache does not count, because it shrinks to fit any machine.
measure_unit() {
  local bytes=0 files=() key value list pid
  if [ -e "$2/memory.stat" ]; then
    while read -r key value; do
      if [[ $key == anon || $key == shmem ]]; then bytes=$((bytes + value)); fi
    done <<<"$(<"$2/memory.stat")"
  else
    # Without the memory controller, the processes' shares are added up.
    for list in "$2"/**/cgroup.procs; do
      for pid in $(<"$list"); do files+=("/proc/$pid/smaps_rollup"); done
    done
    while read -r _ value _; do
      bytes=$((bytes + value * 1024))
    done < <(grep -hE '^Pss_(Anon|Shmem):' /dev/null "${files[@]}")
  fi
  if ((bytes > 0)); then echo "unit $bytes $1"; fi
}

while read -r key value _; do
  if [[ $key == MemTotal: || $key == MemAvailable: ]]; then echo "${key%:} $((value * 1024))"; fi
done <"$proc/meminfo" || exit

# add_kills FILE KEY. The file is read at once, because bash seeks back after each line, and its counters change meanwhile.
add_kills() {
  local counters=''
  read -r -d '' counters 2>/dev/null <"$1"
  if [[ $counters =~ $2\ ([0-9]+) ]]; then kills=$((kills + BASH_REMATCH[1])); fi
}

kills=0
add_kills "$proc/vmstat" oom_kill

# earlyoom keeps no count, but it writes only when it kills, and the kernel counts its writes.
if read -r pid 2>/dev/null <"$root/system.slice/@EARLYOOM_UNIT@/cgroup.procs"; then
  add_kills "$proc/$pid/io" syscw:
fi
echo "kills $kills"

if (($# > 0)); then
  shown=$(systemctl show --property=Id,ControlGroup -- "$@") || exit
  unit='' cgroup=''
  while IFS='=' read -r key value; do
    case $key in
      Id) unit=$value ;;
      ControlGroup) cgroup=$value ;;
      *)
        # A service may end at any moment, and its files with it.
        if [ -n "$cgroup" ]; then measure_unit "$unit" "$root$cgroup" 2>/dev/null; fi
        cgroup=''
        ;;
    esac
  done <<<"$shown"$'\n'
fi

if [ "$kills" != "$known_kills" ]; then
  recent=(--quiet --since=-@RECENT_SECONDS@s)
  echo "now ${EPOCHREALTIME/./}"
  journalctl "${recent[@]}" --reverse --lines=1000 --output=json --output-fields=@KILL_FIELDS@ @KILL_MATCHES@ || exit
  # A kill at the limit of a cgroup is logged as "Memory cgroup out of memory".
  if journalctl "${recent[@]}" --dmesg --output=cat | grep -q '^Out of memory: Kill'; then echo "exhausted 1"; fi
fi
