#!/bin/bash
# activity.sh UNIT...: prints what the processes of these units have done so far. The counters include children that have ended.
#   unit NAME [CURSOR]                                the journal's cursor of the unit's last line
#   process PID:START STATE CPU_MS READ WRITTEN       a process of the preceding unit, with its bytes of storage I/O
set -eu
export LC_ALL=C
# sshd runs at a raised priority for the sake of the lease.
renice -n 0 -p $$ >/dev/null || :
[ -e /proc/self/io ] || { echo "the kernel does not account for the I/O of processes" >&2 && exit 1; }
ticks=$(getconf CLK_TCK)

# Any process may end while it is being read.
declare -A children=() summaries=() visited=() properties=()
for directory in /proc/[0-9]*; do
  stat=
  read -r -d '' stat 2>/dev/null <"$directory/stat" || [ "$stat" ] || continue
  # shellcheck disable=SC2206 # Only numbers and a letter follow the name.
  fields=(${stat##*) })
  pid=${directory#/proc/}
  # Field 0 is the state, 1 the parent, 11 to 14 are utime, stime, cutime and cstime, and 19 is the start time: see proc(5).
  children[${fields[1]}]+=" $pid"
  summaries[$pid]="$pid:${fields[19]} ${fields[0]} $(((fields[11] + fields[12] + fields[13] + fields[14]) * 1000 / ticks))"
done

# Descendants count even outside the cgroup, which su leaves.
print_tree() {
  local child io=
  [[ ${summaries[$1]:-} && ! ${visited[$1]:-} ]] || return 0
  visited[$1]=1
  read -r -d '' io 2>/dev/null <"/proc/$1/io" || :
  if [[ $io =~ read_bytes:\ ([0-9]+).write_bytes:\ ([0-9]+) ]]; then echo "process ${summaries[$1]} ${BASH_REMATCH[*]:1}"; fi
  for child in ${children[$1]:-}; do print_tree "$child"; done
}

for unit; do
  shown=$(systemctl show -p ControlGroup,ControlPID,MainPID -- "$unit")
  while IFS='=' read -r key value; do properties[$key]=$value; done <<<"$shown"
  last=$(journalctl -q -n 1 -o export --output-fields=_PID "_SYSTEMD_UNIT=$unit")
  echo "unit $unit ${last%%$'\n'*}"
  # A container is late if it has not become healthy in time: see await_health in containers/scripts/lifecycle.sh. Its control
  # process then only runs its checks. Marking that process as visited leaves it out.
  [ ! -e "/run/flotilla-compose/${unit%.service}/@late" ] || visited[${properties[ControlPID]}]=1
  print_tree "${properties[MainPID]}"
  [ -z "${properties[ControlGroup]}" ] || while IFS=/ read -r _ _ pid _; do
    print_tree "$pid"
  done < <(grep -slF ":${properties[ControlGroup]}" /proc/[0-9]*/cgroup)
done
