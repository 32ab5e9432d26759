# shellcheck shell=sh
# The steps of a backup unit. The cluster sets BACKUP_STOPPED=yes for the last run of a planned move.

# may_save SERVICE
may_save() {
  [ "${BACKUP_STOPPED:-}" = yes ] || systemctl is-active --quiet "$1"
}

# before [COMMAND]. The user's command replaces the hook.
before() {
  need_restic
  rm -f "$BACKUP_LOCK.time"
  if [ "${BACKUP_STOPPED:-}" = yes ]; then hook "$BACKUP_KIND" stopped
  elif [ $# != 0 ]; then /bin/sh -ec "$1"
  else hook "$BACKUP_KIND" before
  fi
}

# after [COMMAND]
after() {
  [ "${BACKUP_STOPPED:-}" != yes ] || return 0
  if [ $# != 0 ]; then /bin/sh -ec "$1"; else hook "$BACKUP_KIND" after; fi
}

# The unit is exclusive, so every lock in its repository is stale, unless another service uses the same repository.
claim_repository() {
  [ -z "${BACKUP_COPY:-}" ] || query cat config --no-lock >/dev/null 2>&1 || query init --quiet
  [ -z "${BACKUP_INIT:-}" ] || create_repository
  all=$(query snapshots --no-lock --json)
  if printf '%s\n' "$all" | tr '{' '\n' | grep '"tree":' | grep -vF -m1 "\"tags\":[\"$BACKUP_TAG\""; then
    fail backup-repository-taken "the repository already contains snapshots of another service"
  fi
  restic unlock --remove-all --quiet
}

# Changes when the directory is replaced, or when Redis rewrites its append-only file. From 0.18 on, restic silently skips
# the files that such a rewrite removes.
fingerprint() {
  stat -Lc %d:%i "$BACKUP_DIRECTORY"
  find "$BACKUP_DIRECTORY/" -maxdepth 2 -name '*.aof.manifest' -exec cat {} + 2>&1 || echo unreadable
}

# discard MESSAGE
discard() {
  echo "$1" >&2
  restic forget --quiet --tag="$tag" latest
  exit 3
}

# save [--exclude=PATTERN...]
save() {
  use_restic
  has_data "$BACKUP_DIRECTORY" || fail backup-empty "$BACKUP_DIRECTORY is empty"
  [ ! -L "$BACKUP_DIRECTORY" ] || fail backup-link "$BACKUP_DIRECTORY is a symbolic link, which restic does not follow: specify its target instead"
  exec 9>>"$BACKUP_LOCK"
  flock -s -w 60 9
  # Each call of restic costs half a second of CPU, so this is skipped after a successful run.
  if [ ! -e "$BACKUP_LOCK.clean" ] || [ "$(cat "$BACKUP_LOCK.clean")" != "${BACKUP_COPY:-}" ]; then claim_repository; fi
  rm -f "$BACKUP_LOCK.clean"
  echo "${BACKUP_COPY:-}" >"$BACKUP_LOCK.begun"
  stay=$(sort -n "$(readlink -f "$BACKUP_DIRECTORY").flotilla-stay" 2>/dev/null | tail -n 1)
  tag=$BACKUP_TAG${stay:+,stay-$stay}${BACKUP_COPY:+,copy-$BACKUP_COPY}
  set -f
  for pattern in $(hook "$BACKUP_KIND" excluded); do set -- "$@" "--exclude=$pattern"; done
  # Patterns are anchored below the directory: "data" would otherwise exclude all of /mnt/data.
  for option; do
    shift
    case $option in --exclude=/*) ;; *) option="--exclude=$BACKUP_DIRECTORY/**/${option#--exclude=}" ;; esac
    set -- "$@" "$option"
  done
  # A hook may state until when the snapshot is complete. `backup restore --time` chooses the snapshot by that time.
  if [ -s "$BACKUP_LOCK.time" ]; then
    export TZ=UTC
    set -- "$@" --time="$(cat "$BACKUP_LOCK.time")"
    rm "$BACKUP_LOCK.time"
  fi
  status=0 original=$(fingerprint)
  restic backup --quiet --tag="$tag" --exclude='.flotilla-shared-*' "$@" "$BACKUP_DIRECTORY" || status=$?
  [ $status != 3 ] || discard "some files could not be read"
  [ $status = 0 ] || exit $status
  has_data "$BACKUP_DIRECTORY" || discard "backup-empty: $BACKUP_DIRECTORY became empty during the backup"
  [ "$(fingerprint)" = "$original" ] || discard "$BACKUP_DIRECTORY was restored or rewritten during the backup: the snapshot is inconsistent"
}

# expire MINUTES POLICY... forgets old snapshots, and prunes every MINUTES. It is skipped while a snapshot is being read.
expire() {
  use_restic
  exec 9>>"$BACKUP_LOCK"
  flock -x -n 9 || return 0
  prune=''
  [ -n "$(find "$BACKUP_LOCK.pruned" -mmin "-$1" 2>/dev/null)" ] || prune=--prune
  shift
  set -- forget --quiet --group-by= --tag="$BACKUP_TAG" $prune "$@"
  restic "$@" || { restic unlock --remove-all --quiet; restic "$@"; }
  [ -z "$prune" ] || : >"$BACKUP_LOCK.pruned"
}

finish() {
  cat "$BACKUP_LOCK.begun" >"$BACKUP_LOCK.clean"
}
