#!/bin/bash
# Flotilla's volume driver "loop": VOLUME.img in $LOOP_DIRECTORY (/srv/nas/volumes), which all machines share.
verb=$1 volume=$2 owner=$3
directory=${LOOP_DIRECTORY:-/srv/nas/volumes}
image=$directory/$volume.img record=$directory/$volume.owner
lock() { exec 9>>"$directory/$volume.lock" && flock -w 20 9 || { echo "$image is locked by another process" >&2; exit 1; }; }

# An image below an unmounted share would land on this machine's own disk.
is_on_share() {
  local path
  path=$(readlink -e "$directory")
  while [ -n "${path#/}" ]; do
    mountpoint -q "$path" && return
    [ "$(systemctl show -P LoadState -- "$(systemd-escape --path --suffix=mount "$path")")" != loaded ] || break
    path=${path%/*}
  done
  return 1
}

# The image gets its name only when it is complete. Each attempt has its own file, because an isolated machine can lose its lock.
create() {
  local new
  [ -f "$image" ] && return
  if mountpoint -q "$(dirname "$directory")"; then mkdir -p "$directory" || return; fi
  is_on_share || { echo "$directory is missing or not on a mounted file system: mount the share, and create the directory" >&2; return 1; }
  lock
  [ -f "$image" ] && return
  if [ -e "$record" ] || [ -L "$image" ]; then echo "$image existed before, and is not created again" >&2; exit 2; fi
  rm -f "$image"+new.??????
  new=$(mktemp "$image+new.XXXXXX") || return
  truncate -c -s "$FLOTILLA_SIZE" "$new" && mkfs.ext4 -q "$new" >&2 && sync -d "$new" && mv -nT "$new" "$image" && [ ! -e "$new" ] &&
    echo created && return
  rm -f "$new"
  return 1
}

if [ "$verb" = create ]; then
  create && sync -d "$directory" "$directory/.." || exit 1
  exit 0
fi
case $verb in owner | attach | detach) ;; *) exit 4 ;; esac
[ -f "$image" ] || { echo "$image does not exist" >&2; exit 2; }
lock
who= boot= device=
{ read -r who boot device <"$record"; } 2>/dev/null

note() { echo "$*" >"$record.new" && sync -d "$record.new" && mv "$record.new" "$record" && sync -d "$directory"; }
is_ours() {                                # whether the recorded device is still this image on this machine
  [ "$who $boot" = "$FLOTILLA_MACHINE $FLOTILLA_BOOT" ] && [ -b "$device" ] &&
    [ "$(losetup -nO BACK-INO "$device" 2>/dev/null | tr -d ' ')" = "$(stat -c %i "$image")" ]
}
free_device() {                            # machines without udev have no device nodes but those that are made
  local n
  device=$(losetup -f --show "$image" 2>/dev/null) && return
  for ((n = 0; n < 256; n++)); do
    [ -e /sys/block/loop$n/loop/backing_file ] && continue
    device=/dev/loop$n
    [ -b $device ] || mknod -m 600 $device b 7 $n || return
    losetup $device "$image" 2>/dev/null && return
  done
  return 1
}

case $verb in
  owner) echo "$who" ;;
  attach)
    [ -z "$who" ] || [ "$who" = "$FLOTILLA_MACHINE" ] || { echo "the volume is attached to $who" >&2; exit 3; }
    is_ours && { echo "$device"; exit; }
    note "$FLOTILLA_MACHINE $FLOTILLA_BOOT -" && free_device || { echo "cannot set up a loop device for $image" >&2; exit 1; }
    note "$FLOTILLA_MACHINE $FLOTILLA_BOOT $device" || exit 1
    echo "$device"
    ;;
  detach)
    [ "$who" = "$owner" ] || exit 0
    if is_ours; then
      losetup -d "$device" || exit 1
      for _ in {1..20}; do is_ours || break; read -r -t 0.1 <> <(:); done # it goes when the last one closes it
      is_ours && { echo "$device is still open; it may be mounted in another mount namespace" >&2; exit 3; }
    fi
    note "" || exit 1
    ;;
esac
