# shellcheck shell=sh
# The first step of the restore unit of a service with both a standby and a repository. The second step reads the standby.

# The repository is read only on request, or if the cluster knows of no data. It is older than the replica, so a failover that fell
# back on it would lose more than MaxDataLoss= allows.
restore_archive() {
  rm -f "$BACKUP_LOCK.clean"
  if [ -s "$RESTORE_REQUEST" ]; then [ "$(sed -n 3p "$RESTORE_REQUEST")" = archive ] || return 0
  else [ -z "${FLOTILLA_NEWEST:-}" ] || return 0
  fi
  unset BACKUP_COPY
  restore
}

# Makes DIRECTORY a subvolume, because btrfs replicates nothing else. restore.sh calls it for the staged copy.
btrfs_staged() {
  btrfs -q subvolume create "$1.subvolume"
  cp -a --reflink=always "$1/." "$1.subvolume"
  rm -rf "$1"
  mv -T "$1.subvolume" "$1"
}
