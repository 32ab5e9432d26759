# shellcheck shell=bash
# Watches a mounted volume for writes that would fill it before the leader's next order. engine.sh starts it, and it ends with the
# mount. It follows common.sh, layout.sh and pause.sh of the datasets.
#   watch.sh NAME MINOR
name=$1 run=/run/flotilla-sync statistics=/sys/fs/xfs/drbd$2/stats/stats
state=$run/volumes/$name mount_point=/var/lib/flotilla-sync/$name
mib=$((1024 * 1024))

# Sets $now, in hundredths of a second, and $written. It starts no process, and does not keep the file system busy.
tick() {
  local lines
  read -r -t 0.1 <>"$run/silence" || :
  mapfile -t lines 2>/dev/null <"$statistics" && [[ ${lines[*]} =~ xpc\ [0-9]+\ ([0-9]+) ]] || exit 0
  written=${BASH_REMATCH[1]}
  read -r now _ </proc/uptime
  now=$((10#${now/./}))
}

measure() { # $size, $used and $available
  local block blocks free
  read -r block blocks free < <(stat -f -c '%S %b %a' "$mount_point") || exit
  size=$((blocks * block)) used=$(((blocks - free) * block)) available=$((free * block)) measured=$written
}

# XFS reserves up to a file's size behind an append, so only bytes that were also written count.
added_within() { # HUNDREDTHS: $added
  local at bytes
  added=0
  for at in "${!usage[@]}"; do
    bytes=$((used - usage[at] < written - writes[at] ? used - usage[at] : written - writes[at]))
    if ((at < now - 1000)); then unset "usage[at]" "writes[at]"
    elif ((at >= now - $1 && bytes > added)); then added=$bytes; fi
  done
}

# A load is expected to bring twice as much again as in the last ten seconds. The leader's threshold includes the log of 64 MiB.
request_growth() {
  added_within 1000
  ((10 * (used + 64 * mib + 2 * added) > 7 * (size + 64 * mib))) || return
  echo "$((2 * added)) $((now + 1000))" >"$state/incoming"
  ((size != requested_size || now > requested_at + 500)) || return 0
  requested_size=$size requested_at=$now
  systemctl start --no-block flotilla-sync-event.service &
}

# Unlike a frozen file system, a frozen cgroup lets the guard kill its processes, and lets the volume grow.
pause_until_grown() (
  set -e
  read -r _ _ unit <"$state/up"
  eval "export $(systemctl show -P Environment -- "flotilla-restore@$unit")"
  read -r incoming _ <"$state/incoming"
  deadline=$((now + 3000))
  # The watchdog keeps counting during the pause, and up to half of its time may have passed.
  watchdog=$(systemctl show -P WatchdogUSec -- "$unit")
  if [[ $watchdog == [1-9]* && $(LC_ALL=C systemd-analyze timespan "$watchdog") =~ s:\ ([0-9]+) ]]; then
    ((BASH_REMATCH[1] / 30000 > 3000)) || deadline=$((now + BASH_REMATCH[1] / 30000))
  fi
  echo "$incoming $deadline" >"$state/incoming"
  pause
  while measure && ((size == paused_size && now < deadline)) && [ ! -e "$state/full" ]; do tick; tick; done
  resume
)

usage=() writes=() requested_size=0 requested_at=0 paused_size=0
tick
measure
while :; do
  before=$now
  tick
  # An import or a restore announces its size itself.
  if read -r _ pid 2>/dev/null <"$run/$name.wanted" && [ -e "/proc/$pid" ]; then usage=() writes=() used=; continue; fi
  [ -n "$used" ] || measure
  ((written - measured >= 8 * mib || written < measured)) || continue
  usage[before]=$used writes[before]=$measured
  measure
  request_growth || continue
  added_within 200
  # Once for each size, so that a volume that cannot grow does not keep its service waiting.
  if ((available >= 3 * added || size == paused_size)) || [ -e "$state/full" ]; then continue; fi
  paused_size=$size
  pause_until_grown
  : >"$state/incoming"
done
