# shellcheck shell=sh
# The steps of a backup unit. The cluster sets BACKUP_STOPPED=yes for a run that saves a stopped service.

# may_save SERVICE
may_save() {
  [ "${BACKUP_STOPPED:-}" = yes ] || systemctl is-active --quiet "$1"
}

# A snapshot of a subvolume makes it unnecessary to freeze its file system, which other services may share.
choose_kind() {
  choose_place
  if [ "$BACKUP_KIND" = freeze ] && is_atomic; then BACKUP_KIND=files; fi
}

# Hooks work on the service's first directory.
enter_hooks() {
  choose_kind
  BACKUP_DIRECTORY=$(first_path)
  expect_no_link "$BACKUP_DIRECTORY"
}

# Stamps belong to the unit from whose snapshots the service starts. That is neither an archive unit nor one of a replica set.
has_stamps() {
  read_placement "$BACKUP_DIRECTORY"
  [ "${placement:?}" != 0 ] && { [ -n "${BACKUP_COPY:-}" ] || [ -z "${BACKUP_TURN:-}" ]; }
}

# may_freeze [COMMAND]
may_freeze() { [ "${BACKUP_STOPPED:-}" != yes ] && { [ $# != 0 ] || [ "${BACKUP_KIND:-}" = freeze ]; } && has_stamps; }

stamp_snapshot() {
  if [ "${BACKUP_STOPPED:-}" = yes ] || ! covers_hooks; then advance_stamp 0; fi
  tag=$tag${series:+,stamp-$series-${stamp_time:?}}
}

# before [COMMAND]. The user's command replaces the hook.
before() {
  need_restic
  rm -f "$BACKUP_LOCK.time"
  expect_not_older latest_restic_stamp
  ! may_freeze "$@" || advance_stamp 86400000
  enter_hooks
  if [ "${BACKUP_STOPPED:-}" = yes ]; then hook "$BACKUP_KIND" stopped
  elif [ $# != 0 ]; then /bin/sh -ec "$1"
  else hook "$BACKUP_KIND" before
  fi
}

# after [COMMAND]
after() {
  [ "${BACKUP_STOPPED:-}" != yes ] || return 0
  (
    enter_hooks
    if [ $# != 0 ]; then /bin/sh -ec "$1"; else hook "$BACKUP_KIND" after; fi
  )
  covers_hooks && [ "${stamp_boot:?}" = "${boot:?}" ] && has_stamps || return 0
  advance_stamp 0
  [ "${SERVICE_RESULT:-}" != success ] || settle_stamp 0
}

claim_repository() {
  rm -f "$BACKUP_LOCK.timeline"
  repair_cache
  [ -z "${BACKUP_COPY:-}${BACKUP_INIT:-}" ] || create_repository
  expect_own_repository
  remove_locks
  # shellcheck disable=SC2154
  case $all in *'"unchecked/'*) forget_unchecked ;; esac
}

# on_standby REQUEST... see replica.sh. A key of the user may permit only SFTP, so the leader syncs such a replica instead.
on_standby() {
  [ -n "${BACKUP_RESTRICTED:-}" ] && [ -n "${BACKUP_HOST:-}" ] || return 0
  # shellcheck disable=SC2086 # $BACKUP_HOST is "-p PORT USER@ADDRESS"
  output=$(ssh -n -F none -i "$BACKUP_FILES/replication.key" -o BatchMode=yes -o HostKeyAlias=copy -o UserKnownHostsFile=none \
    -o "KnownHostsCommand=/bin/echo copy $BACKUP_HOST_KEY" -o ConnectTimeout=5 -o ServerAliveInterval=5 -o "ServerAliveCountMax=$(keepalive_count)" \
    $BACKUP_HOST restic "$@" 2>&1) && return
  case $output in
    *'this key only replicates'*) echo "warning: the standby cannot sync the replica: upgrade the cluster with flotillactl bootstrap" >&2 ;;
    *) echo "$output" >&2; exit 1 ;;
  esac
}

# `restic check` fails if a snapshot disappears. A long check must not delay the recovery point without limit.
await_check() {
  exec 7>>"$BACKUP_LOCK.check"
  flock -w 30 7 || echo "warning: not waiting any longer for the check of the repository" >&2
}

# Removes the snapshots of a directory that changed while it was read: see mirror.sh.
forget_unchecked() (
  await_check
  ids=$(query snapshots --no-lock --json --tag="unchecked/$BACKUP_TAG" | grep -oE '"short_id":"[0-9a-f]+"' | cut -d'"' -f4)
  # shellcheck disable=SC2086 # IDs are words
  [ -z "$ids" ] || restic forget --quiet $ids || echo "warning: the unchecked snapshots could not be removed" >&2
)

# Changes when the directory is replaced, or when Redis rewrites its append-only file. From 0.18 on, restic silently skips
# the files that such a rewrite removes.
fingerprint() {
  stat -Lc %d:%i "$BACKUP_DIRECTORY"
  find "$BACKUP_DIRECTORY${BACKUP_MOUNTS:+$(first_path)}/" -maxdepth 2 -name '*.aof.manifest' -printf '%i %C@\n' 2>&1 || echo unreadable
}

# discard MESSAGE
discard() {
  echo "$1" >&2
  restic forget --quiet --tag="$tag" latest
  exit 3
}

# call_restic SOURCE TAGS OPTION... saves SOURCE under the paths of the service's directories.
call_restic() {
  source=$1 tags=$2
  shift 2
  # A service that is stopped, paused or frozen waits for this upload.
  if [ -n "${BACKUP_RATE:-}" ] && [ "${BACKUP_STOPPED:-}" != yes ] && [ -z "${frozen:-}" ] && [ "$BACKUP_KIND" != freeze ]; then
    set -- "$@" --limit-upload=$((BACKUP_RATE / 1024))
  fi
  if [ -n "${timeline_time:-}" ]; then
    advance_timeline_time
    # The clock may be set before restic reads it. The time is local, because restic counts the days to keep in that zone.
    ! has_local_name "${timeline_time%.*}" || set -- "$@" --time="$(date -d "@$timeline_time" '+%F %T.%N')"
  fi
  while IFS= read -r path; do set -- "$@" "$path"; done <<END
$(data_paths)
END
  in_view "$source" restic backup --quiet --tag="$tags" --host="${RESTIC_HOST:-$(uname -n)}" --exclude='.flotilla-shared-*' "$@"
}

# store SOURCE OPTION... saves a directory that does not change, or whose kind tolerates changes.
store() {
  source=$1 status=0
  shift
  holds_data "$source" || fail backup-empty "$BACKUP_DIRECTORY is empty"
  call_restic "$source" "$tag" "$@" || status=$?
  [ $status != 3 ] || discard "some files could not be read"
  [ $status = 0 ] || exit $status
}

save_live() {
  original=$(fingerprint)
  store "$BACKUP_DIRECTORY" "$@"
  holds_data "$BACKUP_DIRECTORY" || discard "backup-empty: $BACKUP_DIRECTORY became empty during the backup"
  [ "$(fingerprint)" = "$original" ] || discard "$BACKUP_DIRECTORY was restored or rewritten during the backup: the snapshot is inconsistent"
}

# Completes expect_known_data of restore.sh, if that could not read the repository.
expect_related_data() {
  uncompared=$BACKUP_DIRECTORY.flotilla-uncompared
  [ -z "${BACKUP_COPY:-}" ] && [ -e "$uncompared" ] || return 0
  case $(printf '%s\n' "$listing" | order_snapshots | tail -n 1 | cut -d' ' -f5) in
    '' | - | "$BACKUP_CLUSTER") rm "$uncompared" ;;
    *) fail backup-unrelated "the present files would supersede the snapshots of another cluster: to allow that, remove $uncompared" ;;
  esac
}

# Adds the cluster and the timeline to $tag, and records which snapshots may expire: see history.sh.
choose_timeline() {
  rm -f "$BACKUP_LOCK.expiring"
  [ -n "${BACKUP_CLUSTER:-}" ] || return 0
  now=$(date -u -d "$(grep -s . "$BACKUP_LOCK.time" || echo now)" +%s.%N)
  timeline_time=$now
  scope='' writer=$BACKUP_CLUSTER/$stay
  # No other cluster writes to a standby, and the last run of a move must be short. Both reuse the result of the previous run.
  if [ -n "${BACKUP_COPY:-}" ] || [ "${BACKUP_STOPPED:-}" = yes ]; then
    [ ! -s "$BACKUP_LOCK.timeline" ] || read -r previous_time previous_writer timeline scope other <"$BACKUP_LOCK.timeline"
  fi
  if [ "$scope" != all ] || [ "$previous_writer" != "$writer" ] || [ "$previous_time" -ge "${now%.*}" ]; then
    listing=$(query snapshots --no-lock --json --tag="$BACKUP_TAG")
    expect_related_data
    next=$(printf '%s\n' "$listing" | order_snapshots | next_timeline "${stay:-0}" "$now")
    read -r timeline scope other <<END
$next
END
  fi
  echo "${now%.*} $writer $timeline $scope $other" >"$BACKUP_LOCK.timeline"
  tag=$tag,cluster-$BACKUP_CLUSTER,timeline-$timeline
  case $scope in
    placement) echo "$tag" >"$BACKUP_LOCK.expiring" ;;
    cluster) echo "$BACKUP_TAG,cluster-$BACKUP_CLUSTER" >"$BACKUP_LOCK.expiring" ;;
  esac
  [ -z "$other" ] || echo "backup-shared: the cluster $other also writes to this repository" >&2
}

# A snapshot must not be dated before its contents, or a restore to the time before a mistake could bring the mistake back. A clock
# that has been set back since choose_timeline does not count.
advance_timeline_time() {
  timeline_time=$(printf '%s\n' "$timeline_time" "$(date +%s.%N)" | LC_ALL=C sort -n | tail -n 1)
  sed -i "s/^[0-9]*/${timeline_time%.*}/" "$BACKUP_LOCK.timeline"
}

# has_local_name SECONDS tests whether restic would read the local time of that moment correctly. An hour occurs twice when
# daylight saving time ends, and restic ignores a rule in $TZ, such as CET-1.
has_local_name() {
  case ${TZ:-} in *[0-9]*) return 1 ;; esac
  [ "$(date -d "@$(($1 - 3600))" +%z)" = "$(date -d "@$(($1 + 3600))" +%z)" ]
}

expiring_tags() { grep -s . "$BACKUP_LOCK.expiring" || echo "$BACKUP_TAG"; }

# restic writes all data to a temporary file before it uploads them.
watch_upload() { if [ -n "${BACKUP_HOST:-}" ]; then watch_progress ssh; else watch_progress restic 2; fi; }

# save [--exclude=PATTERN...]
save() {
  watch_upload
  use_restic
  prepare_locks
  expect_no_link "$BACKUP_DIRECTORY"
  holds_data "$BACKUP_DIRECTORY" || fail backup-empty "${BACKUP_MOUNTS:-$BACKUP_DIRECTORY} is empty"
  [ ! -L "$BACKUP_DIRECTORY" ] || fail backup-link "$BACKUP_DIRECTORY is a symbolic link, which restic does not follow: specify its target instead"
  expect_paths_mounted
  choose_kind
  exec 9>>"$BACKUP_LOCK"
  flock -s -w 60 9
  # Each call of restic costs half a second of CPU, so this is skipped after a successful run.
  if [ ! -e "$BACKUP_LOCK.clean" ] || [ "$(cat "$BACKUP_LOCK.clean")" != "${BACKUP_COPY:-}" ]; then claim_repository; fi
  rm -f "$BACKUP_LOCK.clean"
  echo "${BACKUP_COPY:-}" >"$BACKUP_LOCK.begun"
  read_placement "$BACKUP_DIRECTORY"
  stay=""
  [ "${placement:?}" = 0 ] || stay=$placement
  tag=$BACKUP_TAG${stay:+,stay-$stay}${BACKUP_COPY:+,copy-$BACKUP_COPY}
  choose_timeline
  ! has_stamps || stamp_snapshot
  set -f
  for pattern in $(hook "$BACKUP_KIND" excluded); do set -- "$@" "--exclude=$pattern"; done
  # Patterns are anchored below the directory: "data" would otherwise exclude all of /mnt/data.
  for option; do
    shift
    skipped=$(printf '%s\n%s' "${skipped:-}" "${option#--exclude=}")
    case $option in --exclude=/*) ;; *) option="--exclude=$(first_path)/**/${option#--exclude=}" ;; esac
    set -- "$@" "$option"
  done
  # A hook may state until when the snapshot is complete. `backup restore --time` chooses the snapshot by that time.
  if [ -s "$BACKUP_LOCK.time" ]; then
    export TZ=UTC
    set -- "$@" --time="$(cat "$BACKUP_LOCK.time")"
    rm "$BACKUP_LOCK.time"
    timeline_time=''
  fi
  # The hooks of a kind make only the first directory consistent.
  case $BACKUP_KIND:${BACKUP_MOUNTS:-} in freeze:*) needs_pause='' ;; files:* | *:*:*) needs_pause=yes ;; *) needs_pause='' ;; esac
  # shellcheck disable=SC2154 # see choose_place
  # With a mirror, the last backup of a move uses it too: restic would otherwise read every file again.
  if [ "${BACKUP_STOPPED:-}" = yes ] && [ ! -d "$place/data" ]; then save_live "$@"
  elif is_atomic; then save_atomic "$needs_pause" "$@"
  elif [ -n "$needs_pause" ]; then save_consistent "$@"
  else save_live "$@"
  fi
  on_standby commit snapshot
}

# unpinned POLICY... prints the expired snapshots that are not in $BACKUP_PINNED. restic can spare only tags, and a new tag changes
# the ID. Its JSON output has no IDs before 0.17.
unpinned() {
  plan=$(query forget --dry-run --no-lock --compact --group-by= --tag="$(expiring_tags)" "$@") || return
  printf '%s\n' "$plan" | sed -nE '/^remove [0-9]+ snapshots/,$ s/^([0-9a-f]{8}) .*/\1/p' | without "$(echo "$BACKUP_PINNED" | tr : '\n')"
}

# expire MINUTES POLICY... forgets old snapshots, and prunes every MINUTES. It is skipped while a snapshot is being read.
expire() {
  # The service is down until this run ends.
  [ "${BACKUP_STOPPED:-}" != yes ] || return 0
  watch_upload
  use_restic
  prepare_locks
  exec 9>>"$BACKUP_LOCK"
  flock -x -n 9 || return 0
  prune=''
  [ -n "$(find "$BACKUP_LOCK.pruned" -mmin "-$1" ! -newermt '1 minute' 2>/dev/null)" ] || prune=--prune
  shift
  if [ -n "${BACKUP_PINNED:-}" ]; then
    ids=$(unpinned "$@")
    [ -n "$ids" ] || return 0
    # shellcheck disable=SC2086 # IDs are words
    set -- $ids
  else set -- --group-by= --tag="$(expiring_tags)" "$@"
  fi
  [ -z "$prune" ] || on_standby retain
  if ! with_exclusive_lock forget --quiet $prune "$@"; then
    echo "warning: old snapshots are kept until the other process has released its lock" >&2
    return
  fi
  [ -z "$output" ] || echo "$output"
  [ -n "$prune" ] || return 0
  on_standby commit prune
  : >"$BACKUP_LOCK.pruned"
}

finish() {
  cat "$BACKUP_LOCK.begun" >"$BACKUP_LOCK.clean"
  ! has_stamps || settle_stamp 0
}
