# shellcheck shell=sh
# A restic lock names only a host and a process. The unit takes its locks under a host name of its own, the same on every machine,
# so that it can tell those of an interrupted run from those of an administrator.

# Sets $as_owner to the words that run a command under that host name; to nothing without the privileges for it.
prepare_locks() {
  as_owner=''
  printf 'hostname flotilla-%.16s && exec "$@"\n' "$(echo "$BACKUP_TAG" | sha256sum)" >"$BACKUP_LOCK.owner"
  if unshare --uts sh "$BACKUP_LOCK.owner" true 2>/dev/null; then as_owner="unshare --uts sh $BACKUP_LOCK.owner"; fi
  export BACKUP_LIMIT="$as_owner"
}

# restic probes the process of a local lock with SIGHUP. After a reboot, that would end an unrelated process with the same ID.
has_reused_process() {
  for lock; do
    details=$(query cat lock "$lock" --no-lock | tr -d ' \n')
    case $details in *"\"hostname\":\"$(uname -n)\""*) ;; *) continue ;; esac
    process=${details##*\"pid\":}
    case $(cat "/proc/${process%%[!0-9]*}/comm" 2>/dev/null) in '' | restic*) ;; *) return 0 ;; esac
  done
  return 1
}

# A power cut of the store can leave such a lock. It never becomes stale, and no process can take another beside it.
are_corrupt() {
  for lock; do
    case $(query cat lock "$lock" --no-lock 2>&1) in *'invalid data returned'*) ;; *) return 1 ;; esac
  done
}

# Removes the unit's own locks, and those that restic considers stale. A live prune whose lock is removed deletes later snapshots.
remove_locks() (
  locks=$(query list locks --no-lock --quiet) || exit
  [ -n "$locks" ] || exit 0
  # The unit is exclusive, so all of its locks are stale. In an empty PID namespace restic agrees.
  if [ -n "$as_owner" ]; then
    BACKUP_LIMIT="$as_owner timeout -k 1 60 unshare --pid --kill-child"
    restic unlock --quiet && locks=$(query list locks --no-lock --quiet) || exit
  fi
  BACKUP_LIMIT=''
  # shellcheck disable=SC2086 # IDs are words
  if [ -z "$locks" ]; then :
  elif are_corrupt $locks && [ "$(query list locks --no-lock --quiet)" = "$locks" ]; then restic unlock --remove-all --quiet
  else has_reused_process $locks || restic unlock --quiet
  fi
)

# with_exclusive_lock ARGUMENT... runs restic, and sets $output. It returns 1 if another process has a lock, and exits on other errors.
with_exclusive_lock() {
  if output=$(restic "$@" 2>&1) || output=$(remove_locks 2>&1 && restic "$@" 2>&1); then return; fi
  echo "$output" >&2
  case $output in
    *'repository is already locked'*) return 1 ;;
    # The snapshot is saved. Before 0.19, restic itself only warned of this.
    *'failed to remove one or more snapshots'*) output='warning: old snapshots cannot be deleted, as in an append-only repository; in a unit file, DataKeep=all ends the attempts' ;;
    *) exit 1 ;;
  esac
}
