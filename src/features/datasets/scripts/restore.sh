# shellcheck shell=sh
# The work of a restore unit. Any error keeps the service from starting: it would start empty, and be backed up so.
# The file $RESTORE_REQUEST asks for a snapshot (line 1) and optionally a point in time (line 2), even if there are data.

restore() {
  ! is_mounted_early || return 0
  directory=$BACKUP_DIRECTORY staging=$BACKUP_DIRECTORY.restoring request=$RESTORE_REQUEST
  # Without .clean the next backup checks the repository, which may be a new one.
  rm -f "$request.problem" "$BACKUP_LOCK.clean"
  expect_no_link "$directory"
  choose_data latest_restic_stamp
  fill_directory
  accept_data
}

fill_directory() {
  if [ ! -s "$request" ]; then
    if holds_data "$directory"; then
      expect_known_data
      echo "$directory already contains data: skipping the restore"
      return
    fi
    ! is_emptied "$directory" || return 0
    # BACKUP_COPY is set but empty until the cluster has chosen a standby.
    if [ -z "${BACKUP_COPY-unset}" ]; then echo "no standby has a replica yet: skipping the restore"; return; fi
  fi
  watch_progress restic
  mkdir -p "${request%/*}"
  (umask 077; : >"$request.log")
  # sh has no pipefail, and `||` would turn -e off inside the function. The tee of uutils 0.8 would end at the first pause.
  exec 3>&1
  status=$({ { set +e; (set -e; replace_directory) 2>&1 4>&-; echo $? >&4; } | { sed -u "w $request.log" || cat; } >&3; } 4>&1)
  rm -rf "$staging"
  if [ "$status" != 0 ]; then report_problem
  elif is_in_volume "$directory"; then vacate_volume || echo "warning: the former data stay in the volume" >&2
  fi
  return "$status"
}

# A synchronous volume does not shrink. So former data that would make it grow go to the machine's own disk, if that has room.
vacate_volume() (
  [ $(($(stat -f -c '2 * %a / %b' "${directory%/*}"))) = 0 ] || exit 0
  outside=$(first_path).dataset
  expect_no_link "$outside" && mkdir -p "${outside%/*}/" || exit
  trap 'rm -rf "$outside.partial"' EXIT
  for former in "$directory".before-*; do
    # The cluster keeps track of a directory that has a marker.
    if [ ! -d "$former" ] || [ -e "$former.flotilla-stay" ]; then continue; fi
    kept=$outside${former#"$directory"}
    rm -rf "$outside.partial" && [ "$(du -sB1 "$former" | cut -f1)" -lt $(($(stat -f -c '(%a - %b / 10) * %S' "${outside%/*}/"))) ] &&
      mkdir -m 700 "$outside.partial" && cp -aT "$former" "$outside.partial" && sync -f "$outside.partial" &&
      mv -T "$outside.partial" "$kept" && sync -f "$kept" && mv -T "$former" "$staging" && rm -rf "$staging" || exit
    echo "the former data were moved to $kept"
    # The mirror of the last backup shares their blocks. A backup that is running needs it, and the next one replaces it.
    flock -n -E 0 "$BACKUP_LOCK" rm -rf "$directory.flotilla-snapshot"
  done
  sync -f "${directory%/*}"
)

# A new machine may have files in the directory, such as the empty database of a package. They would become the latest snapshot of
# a lost cluster's repository. They may also be data that an administrator has rescued, so only a person can choose.
expect_known_data() {
  read_placement "$directory"
  [ -n "${BACKUP_CLUSTER:-}" ] && [ -z "${FLOTILLA_NEWEST:-}${BACKUP_COPY+set}" ] && [ ! -e "${marker:?}" ] && ! mountpoint -q "$directory" || return 0
  if ! listing=$(use_restic && query snapshots --no-lock --json --tag="$BACKUP_TAG" 2>&1); then
    echo "the repository is new or cannot be read, so the first backup will compare the existing files with it"
    : >"$directory.flotilla-uncompared"
    sync -d "${directory%/*}/"
    return
  fi
  case $(printf '%s\n' "$listing" | order_snapshots | tail -n 1 | cut -d' ' -f5) in
    '' | "$BACKUP_CLUSTER") return ;;
    -) echo "warning: the existing files will supersede the snapshots in the repository" >&2; return ;;
  esac
  reason="$directory has files, but the repository has the data of another cluster: run flotillactl backup restore $BACKUP_TAG, or create $marker to keep the files"
  mkdir -p "${request%/*}"
  printf '%s\n' restore-failed "$reason" >"$request.problem"
  fail restore-failed "$reason"
}

# The cluster shows this file. After a failover it writes the file itself, with the machine that has the newest data.
report_problem() {
  [ -s "$request" ] || [ -z "${FLOTILLA_NEWEST:-}" ] || return 0
  # The output of the user's hook may hold data, and a URL a password.
  reason=$(grep -E '^(Fatal|(backup|restore|restic|postgresql)-[a-z-]+):|wrong password' "$request.log" | tail -n 1 | sed 's|://[^ ]*@|://|g')
  printf '%s\n' restore-failed "${reason:-see the journal of this unit}" >"$request.problem"
}

# download SNAPSHOT TAGS
download() {
  rm -rf "$staging" && mkdir -p "${staging%/*}/" || return
  if is_in_volume "$directory"; then size=$(restic_size "$1" --tag="$2") && grow_volume_for "$size" || return; fi
  if [ -n "${BACKUP_MOUNTS:-}" ]; then make_dataset "$staging"; else mkdir -m 700 "$staging"; fi &&
    restore_snapshot "$1" --no-lock --tag="$2" --path="$(first_path)" --target="$staging"
}

# A marker file becomes part of the request: it holds for the retries of this request, and for no later request.
read_request() {
  use_requested_standby
  id=$(sed -n 1p "$request") time=$(sed -n 2p "$request")
  [ "$BACKUP_KIND" = postgresql ] && [ -z "${RESTORE_AFTER:-}" ] && [ -e "$directory.restore-time" ] || return 0
  [ -n "$time" ] || time=$(dd if="$directory.restore-time" iflag=nofollow status=none)
  printf '%s\n' "$id" "$time" >"$request"
  rm "$directory.restore-time"
}

replace_directory() {
  id='' time='' tags=$BACKUP_TAG${BACKUP_COPY:+,copy-$BACKUP_COPY}
  [ ! -s "$request" ] || read_request
  use_restic
  repair_cache
  # The standby may have lost power together with the service's machine.
  [ -z "${BACKUP_COPY:-}" ] || recover_replica "${RESTIC_REPOSITORY:-}"
  ! mountpoint -q "$directory" || fail restore-mount-point "$directory is a mount point: back up a subdirectory instead"
  exec 9>>"$BACKUP_LOCK"
  flock -s -w 60 9 || fail backup-locked "old snapshots are being pruned"
  # If the cluster knows of earlier data, a missing repository is an error.
  [ -z "${BACKUP_INIT:-}" ] || [ -n "$id${FLOTILLA_NEWEST:-}" ] || create_repository
  if [ -n "$id" ]; then download "$id" "$BACKUP_TAG"
  else
    # A standby without a cache must fetch the file of every snapshot, and there may be thousands. A first start
    # keeps the usual limit, so that it reports a silent store.
    find_latest "$tags" "${FLOTILLA_NEWEST:+3600}"
    if [ -z "$id" ]; then echo "$BACKUP_TAG has no snapshot yet: starting with no data"; return; fi
    download "$id" "$tags"
  fi
  # restic restores each directory under its full path, which is the mounted layout.
  restored=$staging$directory first=$(first_path)
  [ -z "${BACKUP_MOUNTS:-}" ] || restored=$staging
  if [ ! -d "$restored" ] || { [ -n "${BACKUP_MOUNTS:-}" ] && ! holds_data "$restored"; }; then
    fail restore-elsewhere "the snapshot does not contain ${BACKUP_MOUNTS:-$directory}"
  fi
  each_path complete_path "$restored"
  [ ! -L "$staging$first" ] || fail backup-link "the snapshot contains only a symbolic link at $first"
  if [ -n "${RESTORE_AFTER:-}" ] && is_in_volume "$directory"; then expect_more_data; fi
  (
    mkdir -p "$staging$first"
    cd "$staging$first" || exit
    BACKUP_DIRECTORY=$first
    if [ -n "${RESTORE_AFTER:-}" ]; then /bin/sh -ec "$RESTORE_AFTER"; else hook "$BACKUP_KIND" restore "$staging" "$time"; fi
  )
  [ -n "${BACKUP_MOUNTS:-}" ] || hook "${RESTORE_STAGED:-}" staged "$restored"
  sync -f "$staging"
  if [ -e "$directory" ] && { [ -s "$request" ] || has_data "$directory"; }; then set_aside "$directory" keep-marker; fi
  [ ! -e "$directory" ] || rmdir "$directory"
  durable_rename "$restored" "$directory"
  [ -n "${BACKUP_COPY:-}" ] || rm -f "$directory.flotilla-uncompared"
  [ ! -s "$request" ] || mv "$request" "$request.done"
}
