# shellcheck shell=sh
# The verbs of store.sh for a restic repository.

restic_open() { use_restic; repair_cache; }
restic_init() { restic init; }
restic_check() { (flock 7; restic check --no-lock --quiet) 7>>"$BACKUP_LOCK.check"; }
restic_fetch() { restore_snapshot "$1" --no-lock --target="$2"; }
restic_uses_hooks() { true; }

restic_list() {
  listing=$(restic_until_refused snapshots --no-lock --json --tag="$BACKUP_TAG") || return
  printf '%s\n' "$listing"
  printf '%s\n' "$listing" | order_snapshots | cut -d' ' -f4,6
}
