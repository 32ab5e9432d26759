#!/bin/bash
# Measures a dataset, and changes nothing.
#
#   measure.sh runs UNIT                         prints the recent journal of a backup unit
#   measure.sh room DIRECTORY                    prints the bytes that a full copy may take, or nothing if that is unknown
#   measure.sh size DIRECTORY ROOM [OPTION...]   prints the bytes of the directory, or nothing if it fits or du is too slow
set -euo pipefail
shopt -s nullglob

case $1 in
  runs) journalctl --quiet --boot --unit="$2" --lines=300 --output=json --output-fields=MESSAGE,JOB_TYPE,JOB_RESULT ;;
  room)
    # A btrfs replica shares its blocks with the restored directory.
    for _ in "$2".copies/*; do exit; done
    path=$2
    until [ -e "$path" ]; do path=$(dirname "$path"); done
    case $(findmnt -no FSTYPE,OPTIONS -T "$path") in zfs* | *compress*) exit ;; esac
    df -B1 --output=avail -- "$path" | tail -n 1
    ;;
  size)
    used=$(df -B1 --output=used -- "$2" | tail -n 1)
    ((used > $3)) || exit 0
    # du fails when files vanish under a running service, but still prints the total.
    { timeout 20 du -sxD -B1 "${@:4}" -- "$2" || true; } | cut -f1
    ;;
esac
