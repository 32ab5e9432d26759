# shellcheck shell=sh
# Freezes the file system while restic reads it, which gives a crash-consistent snapshot.

freeze_before() {
  mount=$(findmnt -nro TARGET -T "$BACKUP_DIRECTORY")
  for path in "$RESTIC_CACHE_DIR" "${RESTIC_REPOSITORY:-}"; do
    case $path in /*) [ "$mount" != "$(findmnt -nro TARGET -T "$path")" ] || fail freeze-impossible "cannot freeze $mount because it also contains $path" ;; esac
  done
  # The first attempt fails if a growing synchronous volume is frozen for a moment.
  fsfreeze --freeze "$mount" || fsfreeze --freeze "$mount"
}

freeze_after() {
  [ "${SERVICE_RESULT:-}" = exec-condition ] || fsfreeze --unfreeze "$(findmnt -nro TARGET -T "$BACKUP_DIRECTORY")"
}
