# shellcheck shell=sh
# This follows common.sh and ownership.sh of the datasets. Its first argument names the function to call.

# look_up USER GROUP sets $uid and $gid. Each is empty if this machine has no such account.
look_up() {
  IFS=: read -r _ _ uid gid _ <<END
$([ -z "$1" ] || getent passwd "$1")
END
  [ -z "$2" ] || gid=$(getent group "$2" | cut -d: -f3)
}

print_ids() {
  look_up "$@"
  echo "$uid:$gid"
}

# change_owner FROM TO takes both in the form of chown. The bind mount hides any file system that is mounted within the data.
change_owner() {
  enter "$BACKUP_DIRECTORY"
  # shellcheck disable=SC2016 # for the inner shell
  unshare --mount sh -ec 'mount --no-canonicalize --bind . /tmp; chown -hR --from="$1" "$2" /tmp' sh "$@" ||
    fail restore-owner "cannot change the owner $1 to $2 in $BACKUP_DIRECTORY: give the service's user the same IDs on every machine"
  sync -f .
}

# map_owner USER GROUP UIDS GIDS gives this machine's IDs to the files that have one of the others. It keeps no record of its progress,
# so any machine completes an interrupted run.
map_owner() {
  [ -d "$BACKUP_DIRECTORY" ] || return 0
  look_up "$1" "$2"
  for other in $3; do
    [ "$other" = "${uid:-$other}" ] || change_owner "$other" "$uid"
  done
  for other in $4; do
    [ "$other" = "${gid:-$other}" ] || change_owner ":$other" ":$gid"
  done
}

"$@"
