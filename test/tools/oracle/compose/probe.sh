#!/bin/sh
# probe.sh PROJECT SERVICE REVISION KIND STATUS is the program of every container in the Compose oracle. It runs under
# BusyBox, and logs its start, its readiness and its end. It exits with STATUS on SIGTERM, with 1 on SIGUSR1, and with 0
# on SIGUSR2.
project=$1 service=$2 revision=$3 kind=$4 status=$5

note() {
  echo "$service $1" >>"/logs/$project"
}

finish() {
  note "exit $1"
  exit "$1"
}

trap 'finish "$status"' TERM
trap 'finish 1' USR1
trap 'finish 0' USR2
note "start $revision"

# A dependant that does not wait for this service then starts visibly too early.
sleep 1

if [ "$kind" = job ]; then
  note ready
  finish 0
fi

if [ "$kind" = server ]; then
  httpd -h /dev/shm
fi

# The health check looks for this file. Docker keeps a container's other directories over a restart.
note ready
echo "$project $service $revision" >/dev/shm/index.html

sleep 86400 &
wait
