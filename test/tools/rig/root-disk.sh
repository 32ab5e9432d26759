#!/bin/bash
# root-disk.sh create|mount|discard|remove MACHINE_DIRECTORY [SIZE]: manages a machine's disk, a sparse ext4 image mounted at fs/.
set -eu
umask 022
directory=$2 image=$2/root.img

discard() { perl "${0%/*}/discard-unsynced.pl" "$image" -- "$directory/fs" >/dev/null; }

unmount() {
  local point
  while :; do
    for point in "$directory/root" "$directory/fs"; do
      if mountpoint -q "$point"; then umount --lazy --no-canonicalize "$point"; fi
      # Removing the mount point releases the copies of the mount in other namespaces.
      [ ! -e "$point" ] || rmdir "$point"
    done
    [ -n "$(losetup --associated "$image")" ] || return 0
    ((SECONDS < 15)) || { echo "$image is still in use: see losetup --list" >&2 && return 1; }
    sleep 0.02
  done
}

attach() {
  local device
  # A container's /dev does not get nodes for new devices.
  read -r device _ < <(losetup --find)
  [ -e "$device" ] || mknod -m 600 "$device" b 7 "${device#/dev/loop}"
  mkdir "$directory/root" "$directory/fs"
  mount -t ext4 -o loop,noinit_itable,no_prefetch_block_bitmaps "$image" "$directory/fs"
}

case $1 in
  create)
    truncate -s "$3" "$image"
    mke2fs -q -t ext4 -m 0 -O sparse_super2,^resize_inode -J size=64 -E nodiscard,lazy_itable_init=1,lazy_journal_init=1 "$image"
    attach
    mkdir "$directory"/fs/{upper,work}
    ln -s fs/upper fs/work "$directory"
    ;;
  mount)
    unmount
    attach
    ;;
  discard) discard ;;
  remove)
    discard
    unmount
    ;;
esac
