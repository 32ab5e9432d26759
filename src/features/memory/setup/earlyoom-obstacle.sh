#!/bin/sh
# Prints why Flotilla should not start earlyoom on this machine, or nothing. It changes nothing, and needs no root.

if [ -e @DROP_IN@ ]; then
  :
elif systemd-detect-virt --quiet --container; then
  # It may see the memory figures of its host.
  echo 'is a container'
elif [ -d /sys/module/zfs ]; then
  # Its cache counts as used, although it shrinks on demand.
  echo 'uses ZFS'
elif systemctl -q is-active earlyoom.service 2>/dev/null; then
  echo 'already runs it with its own settings'
elif awk -v percent=@AVAILABLE_PERCENT@ -v kilobytes=@AVAILABLE_KILOBYTES@ -v swap=@SWAP_PERCENT@ '
  { size[$1] = $2 }
  END {
    available = size["MemAvailable:"]
    exit !(available <= kilobytes && available * 100 <= size["MemTotal:"] * percent && size["SwapFree:"] * 100 <= size["SwapTotal:"] * swap)
  }' "${FLOTILLA_PROC_ROOT:-/proc}/meminfo"; then
  echo 'is so full that a process would be killed at once'
fi
