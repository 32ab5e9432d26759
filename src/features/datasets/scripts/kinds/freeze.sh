# shellcheck shell=sh
# Freezes the file system while restic reads it, which gives a crash-consistent snapshot.

freeze_before() {
  mount=$(findmnt -nro TARGET -T "$BACKUP_DIRECTORY")
  for path in "$RESTIC_CACHE_DIR" "${RESTIC_REPOSITORY:-}"; do
    case $path in /*) [ "$mount" != "$(findmnt -nro TARGET -T "$path")" ] || fail freeze-impossible "cannot freeze $mount because it also contains $path" ;; esac
  done
  # An attempt fails while a growing synchronous volume is frozen for a moment.
  for _ in 1 2; do
    if fsfreeze --freeze "$mount"; then return 0; fi
    sleep 1
  done
  fsfreeze --freeze "$mount"
}

freeze_after() {
  [ "${SERVICE_RESULT:-}" = exec-condition ] || fsfreeze --unfreeze "$(findmnt -nro TARGET -T "$BACKUP_DIRECTORY")"
}
