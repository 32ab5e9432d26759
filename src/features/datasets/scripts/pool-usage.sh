#!/bin/bash
# Reads a pool, and changes nothing. The functions of btrfs-subvolumes.sh precede this script.
#
#   pool-usage.sh usage DIRECTORY...       prints "dataset DIRECTORY" for each that exists, followed by "refused BYTES" if its
#                                          last stream did not fit, and by the output of measure_subvolumes or "unmeasured"
#   pool-usage.sh replica DIRECTORY NUMBER prints the snapshots of that standby assignment
set -euo pipefail
shopt -s nullglob
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"

case $1 in
  usage)
    renice -n 10 $$ >/dev/null
    for directory in "${@:2}"; do
      [ -d "$directory" ] || [ -d "$directory.copies" ] || continue
      echo "dataset $directory"
      [ ! -L "$directory.copies/refused" ] || echo "refused $(readlink "$directory.copies/refused")"
      measure_subvolumes "$directory" || echo unmeasured
    done
    ;;
  replica) for path in "$2".copies/[0-9]*_*_"$3"_????-*/data; do echo "$path"; done ;;
esac
