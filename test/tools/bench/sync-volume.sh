#!/bin/bash
# sync-volume.sh connect ADDRESS ADDRESS | format | rate DIRECTORY | remove: DRBD set up by hand, and SQLite's commit rate.
set -euo pipefail

loop_file() { fallocate -l "$2" "$1" && losetup --find --show --direct-io=on "$1"; }

# resource NAME MINOR DISK METADATA ADDRESS ADDRESS, with DRBD's default settings.
resource() {
  echo "resource $1 { device minor $2; disk $3; meta-disk $4; net { protocol C; } floating $5:780$2; floating $6:780$2; }" >>/run/manual.conf
  manual create-md --force "$1"
  manual up "$1"
}

manual() { drbdadm -c /run/manual.conf "$@"; }

connect() {
  echo 'global { usage-count no; }' >/run/manual.conf
  resource raw 1 /dev/ubdb internal "$@"
  resource loop 2 "$(loop_file /var/lib/data.img 1G)" "$(loop_file /var/lib/metadata.img 40M)" "$@"
}

format() {
  local name device
  for name in raw loop; do
    device=$(manual sh-dev $name)
    manual wait-connect $name
    manual new-current-uuid --clear-bitmap $name/0
    manual primary $name
    mkfs.xfs -qK "$device"
    mount --mkdir "$device" /mnt/$name
  done
}

rate() {
  local commits=1000 began
  cd "$1"
  sqlite3 rate.db 'PRAGMA journal_mode=WAL; CREATE TABLE t (x, y)' >/dev/null
  seq -f 'INSERT INTO t VALUES (%g, randomblob(200));' $commits >/run/rate.sql
  began=${EPOCHREALTIME/./}
  sqlite3 -bail -cmd 'PRAGMA synchronous=FULL' rate.db </run/rate.sql
  echo $((commits * 1000000 / (${EPOCHREALTIME/./} - began)))
  rm rate.db
}

remove() {
  [ ! -d /mnt/raw ] || umount /mnt/raw /mnt/loop
  manual down all
}

"$@"
