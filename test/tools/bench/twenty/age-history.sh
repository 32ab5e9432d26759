#!/bin/bash
# age-history.sh POOL: gives each dataset with snapshots on this machine the history of a week, as snapshots of its oldest one.
set -euo pipefail
shopt -s nullglob
export TZ=UTC

extend() { # DIRECTORY OLDEST
  local stay copy host age name
  IFS=_ read -r _ stay copy _ _ host _ <<<"${2##*/}"
  for age in $(seq 691200 -86400 172800) $(seq 90000 -3600 3600) $(seq 1140 -60 60); do
    printf -v name '%s/%012d_%s_%s_%(%FT%T)T.000Z_%08x_%s' "$1" 0 "$stay" "$copy" $((EPOCHSECONDS - age)) "$age" "$host"
    mkdir "$1/week"
    btrfs -q subvolume snapshot -r "$1/oldest" "$1/week/data"
    mv -T "$1/week" "$name"
  done
  btrfs -q subvolume delete "$1/oldest"
}

# Snapshots that are taken at the same time share a commit.
workers=()
for directory in "$1"/*.copies; do
  snapshots=("$directory"/[0-9]*)
  ((${#snapshots[@]} > 0)) || continue
  # The product may prune it meanwhile.
  btrfs -q subvolume snapshot -r "${snapshots[0]}/data" "$directory/oldest"
  extend "$directory" "${snapshots[0]}" &
  workers+=($!)
done
for worker in "${workers[@]}"; do wait "$worker"; done
