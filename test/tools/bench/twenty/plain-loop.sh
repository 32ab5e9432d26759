#!/bin/bash
# plain-loop.sh SUBVOLUME DIRECTORY KEY HOST
#
# The floor for copies every second: snapshots in DIRECTORY, sent to the same path on HOST over one lasting connection. It has no
# pause, stamp or history, and HOST does not sync.
set -euo pipefail
subvolume=$1 directory=$2

prune() { find "$directory" -mindepth 1 -maxdepth 1 | sort | head -n -2 | xargs -r btrfs -q subvolume delete; }

send_snapshots() {
  local count parent=() snapshot leftUs began=${EPOCHREALTIME/./}
  for ((count = 1; ; count++)); do
    printf -v snapshot '%s/%06d' "$directory" $count
    btrfs -q subvolume snapshot -r "$subvolume" "$snapshot"
    btrfs -q send "${parent[@]}" "$snapshot"
    parent=(-p "$snapshot")
    ((count % 10)) || prune >&2
    leftUs=$((began + count * 1000000 - ${EPOCHREALTIME/./}))
    ((leftUs <= 0)) || sleep "${leftUs}e-6"
  done
}

receive_snapshots() {
  mkdir -p "$directory"
  while sleep 10; do prune; done >&2 &
  trap 'kill $!' EXIT
  btrfs -q receive "$directory"
}

mkdir -p "$directory"
send_snapshots | ssh -i "$3" -o BatchMode=yes -o "UserKnownHostsFile=$3.hosts" "root@$4" \
  "$(declare -p directory; declare -f prune receive_snapshots); receive_snapshots"
