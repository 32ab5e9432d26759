# shellcheck shell=sh disable=SC3067 # dash has -O
# Notices a disk that has gone back in time, as when a provider restores its backup.
#
# DIRECTORY.flotilla-stamp has the line "SERIES TIME UNTIL BOOT". A backup raises TIME and syncs the file before it takes a snapshot,
# which carries the stamp SERIES-TIME. Only this file issues stamps of its random series, so a snapshot with a later one proves that
# the disk has lost synced writes. Neither a power cut nor a wrong clock can cause that.
#
# TIME is a counter that keeps up with the clock, in milliseconds. The last successful backup did not begin after UNTIL. The data are
# known to be current in BOOT.

now_ms() { echo $(($(date +%s%N) / 1000000)); }

# Fails if there is no stamp.
read_stamp() {
  stamp_file=$BACKUP_DIRECTORY.flotilla-stamp
  read -r boot </proc/sys/kernel/random/boot_id
  # The service may be able to replace the file.
  if [ -f "$stamp_file" ] && [ -O "$stamp_file" ] && read -r series stamp_time stamp_until stamp_boot <"$stamp_file"; then
    case $series$stamp_time$stamp_until in *[!0-9]*) ;; *) [ -z "$stamp_boot" ] || return 0 ;; esac
  fi
  series='' stamp_time=0 stamp_until=0 stamp_boot=''
  return 1
}

# No stamp can be written between hooks that freeze the file system, so the one before them covers a whole day.
covers_hooks() { read_stamp && [ $((stamp_until - stamp_time)) = 86400000 ]; }

# advance_stamp MILLISECONDS, for which it also covers later runs.
advance_stamp() {
  ! covers_hooks || stamp_until=$stamp_time
  [ -n "$series" ] || series=$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')
  # A synchronous volume has a check of its own.
  case ${BACKUP_CLUSTER:-}:$stamp_file in :* | *:/var/lib/flotilla-sync/*) series='' && return ;; esac

  stamp_now=$(now_ms)
  # A late clock must not take back a backup that the cluster remembers.
  stamp_time=$((stamp_now > stamp_time ? stamp_now : (stamp_until > stamp_time ? stamp_until : stamp_time) + 1))
  [ "$stamp_time" -ge "${FLOTILLA_SAVED:-0}" ] || stamp_time=$FLOTILLA_SAVED
  write_stamp $((stamp_time + $1))
}

# settle_stamp MILLISECONDS ends a successful backup. An UNTIL from a clock that was ahead would hide a restored disk until that date.
settle_stamp() {
  ! covers_hooks && [ "$stamp_boot" = "$boot" ] && [ "$stamp_until" -gt $(($(now_ms) + $1 + 1000)) ] || return 0
  write_stamp $(($(now_ms) + $1))
}

# write_stamp UNTIL. It is one write in place, which a power cut cannot tear.
write_stamp() {
  printf '%-99s\n' "$series $stamp_time $1 $boot" |
    dd of="$stamp_file" oflag=nofollow,nonblock conv=notrunc,fsync status=none && return

  # The data on a full disk must still be saved.
  series=''
  rm -f "$stamp_file" || echo "warning: $stamp_file is out of date" >&2
}

# Whether the cluster remembers a backup that this disk does not. That depends on the clock, and so proves nothing.
is_stamp_doubtful() { [ "$stamp_until" -lt "${FLOTILLA_SAVED:-0}" ]; }

# has_gone_back FUNCTION asks once in each boot. The function prints the stamp of the latest snapshot, if any, or fails.
has_gone_back() {
  read_stamp && [ "$stamp_boot" != "$boot" ] || return 1
  if ! latest_stamp=$("$1"); then
    if is_stamp_doubtful || [ "${BACKUP_STOPPED:-}" = yes ]; then
      fail backup-unreachable "the latest snapshot cannot be read, and may be newer than this disk: to continue without it, remove $stamp_file"
    fi
    echo "warning: the latest snapshot cannot be read, so the data on this machine count as the newest" >&2
    return 1
  fi

  [ "${latest_stamp%-*}" = "$series" ] && [ "${latest_stamp#*-}" -gt "$stamp_time" ] && return
  advance_stamp 0
  return 1
}

# set_aside_if_older FUNCTION. The restore then continues as on a machine without data.
set_aside_if_older() {
  [ -n "${FLOTILLA_NEWEST:-}" ] && holds_data "$BACKUP_DIRECTORY" && has_gone_back "$1" || return 0
  echo "$BACKUP_DIRECTORY is older than its latest snapshot: this machine has gone back in time"
  set_aside "$BACKUP_DIRECTORY"
  # The cluster's record may have gone back too.
  FLOTILLA_NEWEST=0
}

# expect_not_older FUNCTION. No restore has preceded the final backup of a service that was stopped before this boot.
expect_not_older() {
  [ "${BACKUP_STOPPED:-}" = yes ] && has_gone_back "$1" || return 0
  fail backup-stale "$BACKUP_DIRECTORY is older than its latest snapshot: start the service, which restores that"
}

# Ends a restore. The service is about to write, so the snapshots of a series that was not compared must never replace its data.
accept_data() {
  if read_stamp && [ "$stamp_boot" = "$boot" ]; then return; fi
  [ -w "${stamp_file%/*}/" ] || return 0
  # The new series covers the backups of the former one, however late the clock is.
  is_stamp_doubtful || FLOTILLA_SAVED=$stamp_until
  rm -f "$stamp_file"
  advance_stamp 0
}

# Serves a request for the older data. They lose their marker last, because the cluster finds them by it.
restore_set_aside() {
  older=$(sed -n 4p "$RESTORE_REQUEST")
  if [ ! -d "$older" ] || [ -L "$older" ]; then fail restore-failed "$older no longer exists"; fi
  [ ! -e "$BACKUP_DIRECTORY" ] || set_aside "$BACKUP_DIRECTORY" keep-marker
  mv -T "$older" "$BACKUP_DIRECTORY"
  rm -f "$older.flotilla-stay"
  accept_data
  sync -f "$BACKUP_DIRECTORY"
  mv "$RESTORE_REQUEST" "$RESTORE_REQUEST.done"
}

# choose_data FUNCTION begins a restore.
choose_data() {
  if [ ! -s "$RESTORE_REQUEST" ]; then set_aside_if_older "$1"
  elif [ "$(sed 1q "$RESTORE_REQUEST")" = set-aside ]; then restore_set_aside
  fi
}
