#!/bin/bash
# Measures a dataset, and changes nothing.
#
#   measure.sh runs UNIT                         prints the recent journal of a backup unit
#   measure.sh room DIRECTORY                    prints the bytes that a full copy may take, or nothing if that is unknown
#   measure.sh size DIRECTORY ROOM [OPTION...]   prints the bytes of the directory, or nothing if it fits or du is too slow
#   measure.sh unarchived DIRECTORY              prints a WAL file that PostgreSQL fails to archive, or nothing
#   measure.sh snapshots COPIES                  prints the names of the complete btrfs snapshots, oldest first
#   measure.sh histories POOL DIRECTORY...       prints for each dataset its directory, when its history was shortened, and its snapshots' IDs
#   measure.sh progress UNIT                     prints the status that progress.sh has reported
set -euo pipefail
shopt -s nullglob

case $1 in
  runs) journalctl --quiet --boot --unit="$2" --lines=300 --output=json --output-fields=MESSAGE,JOB_TYPE,JOB_RESULT ;;
  snapshots) for path in "$2"/[0-9]*/data; do path=${path%/data} && echo "${path##*/}"; done ;;
  progress) systemctl show -P StatusText -- "$2" ;;
  histories)
    # A pool that is unmounted or unreadable must not pass for deleted snapshots.
    mountpoint "$2" >&2
    parents=("$2")
    for path in "${@:3}"; do [[ ${path%/*} = "$2" || ! -e ${path%/*} ]] || parents+=("${path%/*}"); done
    find -H "${parents[@]}" -maxdepth 2 -ignore_readdir_race -path '*.copies/*' -printf '%h\t%f\t%l\n' | awk -F'\t' '
      $2 == ".shortened" { shortened[$1] = $3 }
      { split($2, fields, "_"); ids[$1] = ids[$1] " " fields[5] }
      END { for (path in ids) print substr(path, 1, length(path) - length(".copies")), (path in shortened ? shortened[path] : 0) ids[path] }'
    ;;
  room)
    # A btrfs replica shares its blocks with the restored directory.
    for _ in "$2".copies/*; do exit; done
    path=$2
    until [ -e "$path" ]; do path=$(dirname "$path"); done
    case $(findmnt -no FSTYPE,OPTIONS -T "$path") in zfs* | *compress*) exit ;; esac
    df -B1 --output=avail -- "$path" | tail -n 1
    ;;
  unarchived)
    # pg_stat_archiver counts neither a command that hangs nor one that is not found. The status files show both.
    data=$2/pgdata limit='30 seconds ago'
    [[ -e $data/postmaster.pid && ! -e $data/standby.signal ]] || exit 0
    grep -qsE -D skip "^[^#]*archive_mode[ =']+(on|always)" "$data/postmaster.opts" "$data"/*.conf || exit 0
    first() { find "$data/pg_wal/archive_status" "$data/postmaster.opts" -ignore_readdir_race "$@" -print -quit; }
    # An archiver that has just started, or is catching up, is not failing.
    [ -n "$(first \( -name '*.done' -o -name '*.opts' \) -newerct "$limit")" ] || first -name '*.ready' ! -newermt "$limit"
    ;;
  size)
    used=$(df -B1 --output=used -- "$2" | tail -n 1)
    ((used > $3)) || exit 0
    # du -x would leave out nested subvolumes together with mounts. In the C locale, findmnt escapes characters outside ASCII.
    path=$(readlink -f -- "$2")
    mounts=$(LC_ALL=C.UTF-8 findmnt -ln -o TARGET | below=$path/ awk 'index($0, ENVIRON["below"]) == 1')
    # du fails when files vanish under a running service, but still prints the total.
    { timeout 20 du -s -B1 -X - "${@:4}" -- "$path" <<<"$mounts" || true; } | cut -f1
    ;;
esac
