#!/bin/bash
# Flotilla's volume driver "loop": VOLUME.img in $LOOP_DIRECTORY (/srv/nas/volumes), which all machines share.
verb=$1 volume=$2 owner=$3
directory=${LOOP_DIRECTORY:-/srv/nas/volumes}
image=$directory/$volume.img record=$directory/$volume.owner
case $verb in owner | attach | detach) ;; *) exit 4 ;; esac
[ -f "$image" ] || { echo "$image does not exist" >&2; exit 2; }
exec 9>>"$directory/$volume.lock" && flock -w 20 9 || { echo "$image is locked by another process" >&2; exit 1; }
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
