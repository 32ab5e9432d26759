#!/bin/sh
# ssh-master.sh ARGUMENT...: runs ssh until standard input ends, so that neither it nor its proxy outlives flotillactl.
# The script must lead its process group.
exec 3<&0
{
  read -r _ <&3
  kill 0
} >/dev/null 2>&1 &
exec ssh "$@" </dev/null 3<&-
