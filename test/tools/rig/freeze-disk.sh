#!/bin/bash
# freeze-disk.sh DIRECTORY: freezes the file system at DIRECTORY until standard input ends.
set -eu
# The path leads through the machine's init process, which may be gone before the thaw.
exec 3<"$1"
if [ "$(stat -L -c %d /proc/self/fd/3)" = "$(stat -c %d "$1/..")" ]; then
  echo "$1 is not a mount point" >&2
  exit 1
fi
trap 'fsfreeze --unfreeze /proc/self/fd/3' EXIT
fsfreeze --freeze /proc/self/fd/3
echo frozen
read -r _ || true
