#!/bin/bash
# Reads lines of "KIND NAME". Prints each of them after "missing" or "dangling", or after "found", "full", a word of find_files, a number or a list of versions.
# Leaves nothing changed.
export LC_ALL=C
# systemd looks for programs only here.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

# Podman needs about 128 KiB to create a container. It may use the blocks that are reserved for root, so only a write can tell.
is_storage_full() {
  local path blocks size inodes free_inodes error
  path=$(sed -n 's/^ *graphroot *= *"\(.*\)".*/\1/p' "${CONTAINERS_STORAGE_CONF:-/etc/containers/storage.conf}" 2>/dev/null)
  path=${path:-/var/lib/containers/storage}
  until [ -e "$path" ]; do path=$(dirname "$path"); done
  read -r blocks size inodes free_inodes < <(stat -f -c '%a %S %c %d' -- "$path") || exit 1
  ((inodes > 0 && free_inodes < 16)) && return 0
  ((blocks * size < 64 << 20)) || return 1
  error=$(dd if=/dev/urandom of="$path/.flotilla-probe" bs=128K count=1 status=none 2>&1)
  rm -f -- "$path/.flotilla-probe"
  [[ $error == *"No space left"* ]]
}

# Whether a missing file is, or would be behind, a link without a target. The target may arrive with the service's data.
is_dangling() {
  local path paths=("$1")
  [[ $1 == /* ]] || paths=(/usr/{local/,}{s,}bin/"$1")
  for path in "${paths[@]}"; do
    until [[ -e $path || ! $path ]]; do
      [ -L "$path" ] && return 0
      path=${path%/*}
    done
  done
  return 1
}

# Packages create empty directories on every machine, so only files count. Those of a network file system belong to no machine.
find_files() {
  local first
  [ -e "$1" ] || { echo empty; return; }
  case $(findmnt -no FSTYPE -T "$1" | tail -n 1) in
    nfs | nfs4 | cifs | smb3 | ceph | fuse.ceph* | *glusterfs | fuse.sshfs | fuse.rclone) echo network; return ;;
  esac
  first=$(find -H "$1" \( -type f -o -type l \) -print -quit) || [ -n "$first" ] || return
  if [ -n "$first" ]; then echo present; else echo empty; fi
}

while read -r kind name; do
  result=missing
  case $kind in
    program) path=$(type -P -- "$name") && [ -x "$path" ] && result=found ;;
    file) [ -e "$name" ] && result=found ;;
    contents) [ -n "$(ls -A -- "$name" 2>/dev/null)" ] && result=found ;;
    files) result=$(find_files "$name") || result=unknown ;;
    runs)
      # The machine to which the cluster has handed a service counts too.
      path=$(systemctl show -p ActiveState,FragmentPath -- "$name") || result=unknown
      [[ $path == *ActiveState=@(activ|reloading)* && $path != *FragmentPath=/run/* || -e /etc/systemd/system/$name.d/zz-flotilla-kept.conf ]] && result=present
      ;;
    copy) compgen -G "/var/lib/flotilla-copies/$name.*/record" >/dev/null && result=present ;;
    user) result=$(id -u -- "$name" 2>/dev/null) || result=missing ;;
    group) getent group -- "$name" >/dev/null && result=found ;;
    pool) command -v btrfs >/dev/null && [ "$(findmnt -no FSTYPE -M "$name")" = btrfs ] && result=found ;;
    postgresql)
      # The version of the database, if it is here, and then ":VERSION" for each server that find_programs would consider.
      result=$(dd if="$name/pgdata/PG_VERSION" iflag=nofollow,nonblock count=1 status=none 2>/dev/null | grep -axE -m1 '[0-9]{1,3}')
      result=${result:-unknown}
      for path in /usr/lib/postgresql/*/bin/postgres /usr/pgsql-*/bin/postgres /usr/bin/postgres; do
        [[ -x $path && $("$path" --version) =~ [0-9]+ ]] && result+=:${BASH_REMATCH[0]}
      done
      ;;
    subvolume)
      # The directory is a btrfs subvolume, or one can be created in its place.
      path=$name
      until [ -e "$path" ]; do path=$(dirname "$path"); done
      command -v btrfs >/dev/null && [ "$(stat -f -c %T -- "$path")" = btrfs ] &&
        { [ -z "$(ls -A -- "$name" 2>/dev/null)" ] || [ "$(stat -c %i -- "$name")" = 256 ]; } && result=found
      ;;
    storage)
      result=found
      is_storage_full && result=full
      ;;
    space)
      read -r blocks size inodes free_inodes < <(stat -f -c '%a %S %c %d' -- "$name") || exit 1
      result=$((inodes > 0 && free_inodes < 16 ? 0 : blocks * size))
      ;;
  esac
  [[ $result == missing && $kind == @(program|file) ]] && is_dangling "$name" && result=dangling
  printf '%s %s %s\n' "$result" "$kind" "$name"
done
