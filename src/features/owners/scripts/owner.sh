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

# other_ids OWN IDS prints those that differ from OWN, or none if the machine lacks the account.
other_ids() {
  for id in $2; do
    [ "$id" = "${1:-$id}" ] || printf '%s ' "$id"
  done
}

# common_ids IDS IDS
common_ids() {
  for id in $1; do
    case " $2 " in *" $id "*) printf '%s ' "$id" ;; esac
  done
}

# Prints the service's directories, relative to the dataset.
list_directories() {
  printf '%s\n' "${BACKUP_MOUNTS:-/}" | tr : '\n' | while IFS= read -r path; do
    [ ! -d ".$path" ] || printf '%s\n' ".$path"
  done
}

# Prints what changes when a restore replaces the data. A btrfs snapshot differs from its source only in the ID of the file system.
identify_data() {
  stat -f -c %T:%i . | sed -n /^btrfs/p
  list_directories | TZ=UTC xargs -rd '\n' stat -c %i:%w
}

# arrived_ids passwd|group FORMAT OWN OTHERS prints which of the OTHERS the service has in data that have just arrived. An ID that names
# another account here counts only if it is the service's topmost one in a directory. The restore may have created empty directories.
arrived_ids() {
  topmost=$(list_directories | while IFS= read -r path; do
    find "$path" -maxdepth 3 ! \( -type d -empty \) -printf "%d $2\n" | awk -v ids=" $3 $4 " '
      index(ids, " " $2 " ") { if (!($2 in depth) || $1 < depth[$2]) depth[$2] = $1; count[$2]++ }
      END { for (id in depth) print depth[id], -count[id], id }' | sort -k1,1n -k2,2n | awk 'NR == 1 { printf "%s ", $3 }'
  done)
  for id in $4; do
    if getent "$1" "$id" >/dev/null; then common_ids "$id" "${topmost:-$id}"; else printf '%s ' "$id"; fi
  done
}

# write_record UIDS GIDS notes the IDs that the service's files may have. A full disk must not keep the service from starting.
write_record() {
  rm -f "$record.new"
  if ! { echo "$identity:$1:$2" | dd of="$record.new" conv=excl,fsync status=none && mv -T "$record.new" "$record"; }; then
    echo "warning: cannot record the owner of $BACKUP_DIRECTORY, so the next start examines it again" >&2
    rm -f "$record"
  fi
  sync -d ..
}

# change_ids ARGUMENT... passes its arguments to chown.
change_ids() {
  for id in $uids; do chown --from="$id" "$uid" "$@"; done
  for id in $gids; do chown --from=":$id" ":$gid" "$@"; done
}

# Prints the files with a set-ID bit or a capability, which chown clears.
list_privileged() {
  find . -type f \( -perm /6000 -print -o -perm /111 -exec "$(command -v getcap || echo true)" {} + \) |
    sed -E 's, (= )?(cap_|=)[^/]*$,,'
}

# change_privileged PATH uses descriptors, because other users may be able to replace both files with links.
change_privileged() (
  [ -f "$1" ] || exit 0
  exec 6<"$1"
  [ "$(readlink /proc/self/fd/6)" = "$PWD${1#.}" ] || exit 0
  rm -f "$record.new"
  umask 077
  set -C
  exec 7>"$record.new"
  rm "$record.new"
  if cp --attributes-only --preserve=mode,xattr /proc/self/fd/6 /proc/self/fd/7; then
    change_ids /proc/self/fd/6
    cp --attributes-only --preserve=mode,xattr /proc/self/fd/7 /proc/self/fd/6
  else
    # The cp of uutils copies no attributes through a link.
    echo "warning: $PWD${1#.} loses any capabilities if its owner changes" >&2
    mode=$(stat -Lc %a /proc/self/fd/6)
    change_ids /proc/self/fd/6
    chmod "$mode" /proc/self/fd/6
  fi
)

# Runs in a mount namespace of its own. The bind mount hides any file system that is mounted within the data.
change_tree() {
  mount --no-canonicalize --bind . .
  enter "$BACKUP_DIRECTORY"
  list_privileged | while IFS= read -r path; do change_privileged "$path"; done
  change_ids -hR .
  sync -f .
}

# map_owner USER GROUP UIDS GIDS gives this machine's IDs to the service's files, which have some of the others. The record lies beside
# the data, so it moves with a synchronous volume.
map_owner() {
  [ -d "$BACKUP_DIRECTORY" ] || return 0
  look_up "$1" "$2"
  uids=$(other_ids "$uid" "$3")
  gids=$(other_ids "$gid" "$4")
  [ -n "$uids$gids" ] || return 0
  enter "$BACKUP_DIRECTORY"
  record=../.${PWD##*/}.flotilla-owner
  identity=$({ echo "${uid:+$1}:${gid:+group $2}" && identify_data; } | cksum)
  recorded=''
  # Without a time of birth, a new directory may look like the former. A mounted disk may have been elsewhere.
  if [ -f "$record" ] && [ "$(stat -c %w .)" != - ] && ! mountpoint -q .; then recorded=$(head -c 4096 "$record"); fi
  case $recorded in
    "$identity:$uid:$gid") return 0 ;;
    "$identity":*)
      uids=$(common_ids "$uids" "$(echo "$recorded" | cut -d: -f2)")
      gids=$(common_ids "$gids" "${recorded##*:}")
      ;;
    *)
      uids=$(arrived_ids passwd %U "$uid" "$uids")
      gids=$(arrived_ids group %G "$gid" "$gids")
      ;;
  esac
  if [ -n "$uids$gids" ]; then
    write_record "$uids$uid" "$gids$gid"
    export uid gid uids gids record
    unshare --mount sh -e "$0" change_tree ||
      fail restore-owner "cannot change the owner of the files in $BACKUP_DIRECTORY: give the service's user the same IDs on every machine"
  fi
  write_record "$uid" "$gid"
}

"$@"
