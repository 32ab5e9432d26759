# shellcheck shell=sh

# Puts the latest dump.rdb of a Redis group into the working directory.
restore_dump() {
  use_restic
  find_latest "$BACKUP_TAG"
  if [ -z "${id:-}" ]; then echo "$BACKUP_TAG has no snapshot yet: starting with no data"; return; fi
  dump=$(restic ls "$id" --no-lock | grep -m1 '/dump\.rdb$') || fail restore-elsewhere "snapshot $id contains no dump.rdb"
  write_output dump.rdb restic dump "$id" "$dump" --no-lock
}
