#!/bin/sh
# pool.sh DIRECTORY UNIT_FILE: prints "none", "unmounted", or the state and sizes of the pool. It needs no privileges.
set -eu
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
pool=$1 unit=$2
[ -e "$unit" ] || { echo none && exit; }
options=$(findmnt -n -t btrfs -o OPTIONS --mountpoint "$pool") || { echo unmounted && exit; }
case $options in ro,*) echo read-only ;; *) echo mounted ;; esac
stat -f -c '%S %b %a' "$pool"
btrfs filesystem df --raw "$pool"
