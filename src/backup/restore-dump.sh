# shellcheck shell=sh

# Puts the latest dump.rdb of a Redis group into the working directory.
restore_dump() {
  use_restic
  find_latest "$BACKUP_TAG"
  if [ -z "${id:-}" ]; then echo "$BACKUP_TAG has no snapshot yet: starting with no data"; return; fi
  rm -rf restoring
  restic restore "$id" --no-lock --target="$PWD/restoring"
  dump=$(find restoring -name dump.rdb | head -n 1)
  chown -h --reference=. "$dump"
  sync -f "$dump"
  mv -T "$dump" dump.rdb
  rm -rf restoring
}
