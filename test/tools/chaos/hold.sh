#!/bin/bash
# Writes to the exclusive disk: each line is synced before it is said, on the shared directory, to be there. It ends at
# SIGTERM, except while the file `deaf` is on the shared directory.
nas=/srv/nas/chaos
mountpoint -q /mnt/hold || exit 1
exec 8>>/mnt/hold/acks {quiet}<> <(:)
isAsked=0
trap isAsked=1 TERM
until ((isAsked)) && [ ! -e $nas/deaf ]; do
  id=$EPOCHREALTIME
  echo $id >&8 && sync --data /proc/self/fd/8 && echo $id >>$nas/hold.acks
  read -r -t 0.1 -u $quiet
done
exit 0
