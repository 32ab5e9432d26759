# shellcheck shell=sh
# Reads the snapshots of a unit, in that unit's environment.
# Readers take no restic lock, which would block backups. They hold $BACKUP_LOCK, which only delays pruning.

# method VERB ARGUMENT... Each file in methods/ defines these verbs:
#
#   open                  prepares this shell for the others
#   init                  creates the store
#   list                  prints the snapshots, in restic's JSON format; lines "ID ORIGIN" may follow, in the order of history.sh
#   check                 fails if the store is inconsistent
#   size ID               prints the bytes that `fetch` needs
#   fetch ID DIRECTORY    extracts each directory of the snapshot under its full path
#   uses_hooks            whether a snapshot holds the output of the kind's hooks, and not the database itself
method() {
  verb=$1
  shift
  if [ -n "${BACKUP_SCRIPT:-}" ]; then "btrfs_$verb" "$@"; else "restic_$verb" "$@"; fi
}

init() {
  method open
  method init
}

# from_machine HOST HOST_KEY COMMAND... reads the snapshots of that machine instead of the standby's.
from_machine() {
  use_standby "$1" "$2"
  shift 2
  "$@"
}

list() {
  method open
  method list
}

# expect_room CODE DIRECTORY BYTES fails unless a twentieth of the disk would remain free.
expect_room() {
  free=$(($(df -B1 --output=avail "$2" | tail -n 1) - $(df -B1 --output=size "$2" | tail -n 1) / 20))
  [ "$3" -lt "$free" ] || fail "$1" "$(($3 >> 20)) MiB required, $((free >> 20)) MiB available"
}

expect_room_for_snapshot() {
  need=$(method size "$id")
  expect_room backup-no-room "$SCRATCH" "$need"
}

check() {
  method open
  method check
  expect_room_for_snapshot
}

# Leaves the service's directories below $SCRATCH/copy, each under its full path, and changes to the first.
fetch() {
  cd "$SCRATCH" || exit
  rm -rf copy
  method fetch "$id" "$SCRATCH/copy"
  each_path expect_fetched
  echo "restored $(find copy -type f | wc -l) files, $(du -sk copy | cut -f1) KiB"
  cd "$SCRATCH/copy$(first_path)" || exit
}

expect_fetched() {
  # Following a link would run the hooks on the live data.
  [ "$(readlink -m "copy$1")" = "$(pwd -P)/copy$1" ] || fail backup-refuted "the snapshot contains only a symbolic link at $1"
  [ -d "copy$1" ] || fail backup-refuted "the snapshot does not contain $1"
}

# must COMMAND... `||` would turn -e off inside a function.
must() {
  set +e
  (set -e; "$@")
  result=$?
  set -e
  [ $result = 0 ] || fail backup-refuted "the check exited with status $result"
}

# A snapshot has only the link itself, so the directory behind it is neither restored nor moved.
warn_of_links() {
  find "$SCRATCH/copy" -type l | while IFS= read -r link; do
    link=${link#"$SCRATCH/copy"}
    if ! target=$(readlink -e "$link") || [ ! -d "$target" ]; then continue; fi
    case $target in /usr/* | /etc/* | /run/* | /tmp/* | /var/cache/* | /var/log/* | /proc/* | /dev/*) continue ;; esac
    [ -d "$SCRATCH/copy$target" ] || echo "warning: $link is a link to $target, which is not saved: declare it with Data="
  done | sed 10q
}

checked() { echo "checked: $1" | tee -a "$SCRATCH/checked"; }

# Does with the snapshot what the restore unit would do, and starts the database on the result.
# $SAVED_KIND and $SAVED_CHECK are BACKUP_KIND and BACKUP_VERIFY of the backup unit.
rehearse() {
  saved=$SAVED_KIND restored=${BACKUP_KIND:-files} own_check=$SAVED_CHECK own_hook=${RESTORE_AFTER:-}
  # Stored units may have the PostgreSQL hooks as text, and those do not notice a gap in the WAL.
  case $own_check in *'pg_verifybackup copy; gzip -t <wal/'*'tail -n 1)')
    saved=postgresql own_check=''
    [ -n "${RESTORE_REQUEST:-}" ] || restored=postgresql ;;
  esac
  case $own_hook in *'mv copy pgdata; touch pgdata/recovery.signal;'*) restored=postgresql own_hook='' ;; esac
  if [ -n "$own_hook" ] && [ "${RESTORE_VERIFY:-}" != yes ]; then
    echo "skipping the restore unit's after command: set verify_after=yes if the command changes nothing outside its working directory"
    own_hook='' restored=$saved
  fi
  method uses_hooks || restored=files
  fetch
  warn_of_links
  if [ -n "$own_check" ]; then
    BACKUP_DIRECTORY=$(first_path) /bin/sh -ec "$own_check" || fail backup-refuted "the check exited with status $?"
    checked "the verify hook"
    [ -n "$own_hook$(find_sqlite)" ] || command -v "${restored}_restore" >/dev/null || return 0
    # The check may have changed the copy.
    fetch
  fi
  ! method uses_hooks || must hook "$saved" inspect "$SCRATCH"
  if [ -n "$own_hook" ]; then must env BACKUP_DIRECTORY="$PWD" RESTORE_REQUEST=/dev/null /bin/sh -ec "$own_hook"
  else must hook "$restored" restore "$SCRATCH" ''
  fi
  if [ -z "$own_check" ]; then
    must hook "$saved" verify "$SCRATCH"
    case $saved in
      redis*) checked "the Redis database" ;;
      postgresql*) checked "the PostgreSQL database" ;;
      mariadb) checked "the MariaDB database" ;;
    esac
  fi
  check_sqlite
}

# stage SNAPSHOT TIME restores a snapshot beside the directory of a running replica set, whose hook then swaps it in.
stage() {
  id=$1 staging=$BACKUP_DIRECTORY.restoring
  use_restic
  exec 9>>"$BACKUP_LOCK"
  flock -s 9
  trap 'fail backup-interrupted "stopped by systemd"' TERM
  trap 'rm -rf "$staging"' EXIT
  rm -rf "$staging" "$BACKUP_DIRECTORY.staged"
  mkdir -m 700 "$staging"
  restore_snapshot "$id" --quiet --no-lock --target="$staging"
  [ -d "$staging$BACKUP_DIRECTORY" ] || fail restore-elsewhere "the snapshot does not contain $BACKUP_DIRECTORY"
  (
    cd "$staging$BACKUP_DIRECTORY" || exit
    if [ -n "${RESTORE_AFTER:-}" ]; then /bin/sh -ec "$RESTORE_AFTER"; else hook "$BACKUP_KIND" restore "$staging" "$2"; fi
  )
  durable_rename "$staging$BACKUP_DIRECTORY" "$BACKUP_DIRECTORY.staged"
}

# Stages the first data of a replica set. Only a repository that answers counts as empty.
stage_latest() {
  use_restic
  create_repository
  find_latest "$BACKUP_TAG"
  [ -z "$id" ] || (stage "$id" '')
  echo "staged: ${id:-empty}"
}

# Opens the repository with the password on descriptor 5.
try_password() {
  unset RESTIC_PASSWORD_FILE RESTIC_PASSWORD_COMMAND
  RESTIC_PASSWORD=$(cat <&5)
  export RESTIC_PASSWORD
  use_restic
  restic cat config --no-lock >/dev/null
}

# verify ATTEMPT SNAPSHOT, one at a time on a machine. The output goes to a file first, so that the verification finishes even
# if the leader that asked for it is gone. The next leader repeats the ATTEMPT, and gets the stored result.
verify() {
  attempt=$1 id=$2 good=$BACKUP_LOCK.good
  mkdir -m 700 "$SCRATCH"
  exec 3>&1 >"$SCRATCH/output" 2>&1
  trap 'tail -c 100000 "$SCRATCH/output" >&3' EXIT
  exec 8>>/run/flotilla-verify
  flock 8
  if [ -n "$attempt" ] && [ "$(sed 1q "$good" 2>/dev/null)" = "$attempt" ]; then sed 1d "$good"; return; fi
  exec 9>>"$BACKUP_LOCK"
  flock -s 9
  check
  rehearse
  [ -s "$SCRATCH/checked" ] || checked "bytes only"
  echo "snapshot $id is good"
  [ -z "$attempt" ] || printf '%s\n' "$attempt" "$(cat "$SCRATCH/checked")" "snapshot $id is good" >"$good"
}
