# shellcheck shell=sh
# The verbs of store.sh for btrfs snapshots. $BACKUP_SCRIPT is the unit's btrfs-copy.sh.

btrfs_open() { :; }
btrfs_init() { fail backup-no-init "the first backup initializes the standby automatically"; }
# btrfs verifies a snapshot while it is fetched.
btrfs_check() { :; }
btrfs_fetch() { bash "$BACKUP_SCRIPT" fetch "$@"; }
btrfs_snapshot_here() { bash "$BACKUP_SCRIPT" snapshot; }
btrfs_uses_hooks() { false; }
btrfs_size() { bash "$BACKUP_SCRIPT" size "$1"; }

# The script lists them by their serial numbers.
btrfs_list() {
  listing=$(bash "$BACKUP_SCRIPT" list) || return
  printf '%s\n' "$listing"
  printf '%s\n' "$listing" | tr '{' '\n' | sed -n 's/^"short_id":"\([^"]*\)".*/\1 own/p'
}
