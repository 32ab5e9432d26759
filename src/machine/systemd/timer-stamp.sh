#!/bin/bash
# Usage: timer-stamp.sh TIMER [MILLISECONDS]
# Advances systemd's stamp of a persistent timer to the given time, and prints the stamp's time, if there is a stamp.
set -eu
export LC_ALL=C
stamp=/var/lib/systemd/timers/stamp-$1 recorded=${2:-0} own=0

if [ -e "$stamp" ]; then
  # uutils does not cut nanoseconds to a given width.
  own=$(date -r "$stamp" +%s%N)
  own=$((10#$own / 1000000))
fi
if ((recorded > own)); then
  # systemd ignores a stamp in the future, so a clock that is slightly behind would repeat the last date.
  ahead=$((recorded / 1000 - $(date +%s)))
  if ((ahead >= 0 && ahead < 10)); then sleep $((ahead + 1)); fi
  mkdir -p "${stamp%/*}"
  touch -d "@${recorded%???}.${recorded: -3}" "$stamp"
  own=$recorded
fi
if ((own > 0)); then echo "$own"; fi
