# shellcheck shell=sh
# path_state PATH prints what this machine has there: `network` (a network file system), `contents`, `mounted` (nothing, on a disk of
# its own), `unmounted` (nothing, but /etc/fstab has such a disk) or `empty`.
path_state() (
  point=$(realpath -m -- "$1") state=empty names=''
  # This also triggers an automount.
  [ ! -e "$1" ] || names=$(find -H "$1" -maxdepth 1 ! \( -type d -samefile "$1" \) ! -name lost+found -print -quit) || exit
  while [ -n "$point" ] && [ $state = empty ]; do
    type=$(findmnt -no FSTYPE -M "$point" | tail -n 1)
    case $type:$point in
      nfs:* | nfs4:* | cifs:* | smb3:* | ceph:* | fuse.ceph*:* | *glusterfs:* | fuse.sshfs:* | fuse.rclone:*) echo network; exit ;;
      *:/ | *:/var | *:/var/lib | *:/srv | *:/opt | *:/home | *:/root | *:/usr) break ;;
      :*) ! findmnt --fstab -M "$point" >/dev/null 2>&1 || state=unmounted ;;
      *) state=mounted ;;
    esac
    point=${point%/*}
  done
  if [ -n "$names" ]; then echo contents; else echo $state; fi
)
