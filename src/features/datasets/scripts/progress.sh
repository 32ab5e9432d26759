# shellcheck shell=sh
# Tells systemd how a transfer proceeds. The leader shows the status, and the unit times out only after an hour without progress.

# read_counters PROGRAM sets $activity to the bytes that the copying programs of this step have read and written, and $written to
# the most that one process of PROGRAM has written. systemd runs each step in a session of its own.
read_counters() {
  activity=0 written=0
  read -r _ _ _ _ _ session _ </proc/self/stat
  while read -r process program _; do
    # The process may have ended.
    { read -r _ input && read -r _ output; } 2>/dev/null <"/proc/$process/io" || continue
    activity=$((activity + input + output))
    if [ "$program" = "($1)" ] && [ "$output" -gt "$written" ]; then written=$output; fi
  done <<END
$(grep -shE "^[0-9]+ \((btrfs|restic|ssh|cp)\) . [0-9]+ [0-9]+ $session " /proc/[0-9]*/stat)
END
}

# watch_progress PROGRAM [WRITES_PER_BYTE] reports until this shell ends. Call it before taking a lock, which it would inherit.
watch_progress() {
  [ -n "${BACKUP_NOTIFY:-}" ] || return 0
  (
    set +ef
    reported=0
    while sleep 2 && [ -d "/proc/$$" ]; do
      read_counters "$1"
      change=$((activity - reported)) extension=''
      # Keepalive messages and the renewal of a lock are no progress.
      [ "${change#-}" -lt 1048576 ] || reported=$activity extension=EXTEND_TIMEOUT_USEC=3600000000
      NOTIFY_SOCKET=$BACKUP_NOTIFY systemd-notify --status="copied $((written / ${2:-1})) bytes" ${extension:+"$extension"}
    done
  ) >/dev/null &
}
