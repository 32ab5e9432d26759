#!/bin/bash
# The detector of two writers: `writer.sh NAME COMMAND...` runs the command as the one writer NAME of the cluster.
# As long as any process of it lives, it holds a lock on the shared directory, which no partition cuts off, and says so
# there five times a second: true time (all machines of a rig share it), machine, boot, generation, pid, uptime, event.
name=$1 nas=/srv/nas/chaos
shift
read -r boot </proc/sys/kernel/random/boot_id
read -r generation <"/run/flotilla/placed/chaos-$name.service"
exec 9>>"$nas/$name.lock" {quiet}<> <(:)
say() {
  local up
  read -r up _ </proc/uptime
  echo "$EPOCHREALTIME $HOSTNAME ${boot:0:8} ${generation:-0} $$ $up $1" >>"$nas/$name.log"
}
if flock --nonblock 9; then say start; else say second; fi
while :; do
  read -r -t 0.2 -u $quiet
  say beat
done &
exec "$@"
