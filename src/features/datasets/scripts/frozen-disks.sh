#!/bin/sh
# frozen-disks.sh STATE_DIRECTORY SECONDS DIRECTORY...: probes each directory, and prints those whose probe has waited that long.
# rmdir waits for a frozen file system before it finds that there is nothing to remove, so a probe writes nothing.
# A waiting probe cannot be killed. It is therefore detached from the connection, and no second one is started.
state=$1 limit=$2 number=0
shift 2
IFS=. read -r now _ </proc/uptime
for directory; do
  number=$((number + 1))
  probe=$state/disk-probe-$number
  [ -d "$directory" ] || continue
  exec 9>>"$probe"
  if flock -n 9; then
    echo "$now" >"$probe"
    rmdir "$directory/.flotilla-probe" >/dev/null 2>&1 &
  elif read -r since <"$probe" && [ $((now - since)) -ge "$limit" ]; then
    echo "$directory"
  fi
done
