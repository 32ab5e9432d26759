#!/bin/sh
# Makes a rig machine unfit for the database, or repairs it.
# usage: soak-defect add|remove program PATH | uid USER | full DIRECTORY
set -eu
target=$3

case "$1 $2" in
"add program") mv "$target" "$target.hidden" ;;
"remove program") mv "$target.hidden" "$target" ;;
"add uid")
  # As if the package had been installed in another order.
  usermod --uid $(($(id -u "$target") + 500)) "$target"
  ;;
"remove uid")
  # Another uid is no error of the operator, and the database may be running with it by now.
  ;;
"add full")
  # Any other directory is on the root disk.
  mountpoint "$target"
  # A tmpfs is filled with the host's memory, so it is shrunk first.
  [ "$target" != /run ] || mount -o "remount,size=$(($(df -k --output=used /run | tail -n 1) + 1024))k" /run
  mkdir "$target/filler"
  number=0
  for size in 1G 64M 1M 64K 4K; do
    while number=$((number + 1)) && fallocate -l $size "$target/filler/$number" 2>/dev/null; do :; done
  done
  ;;
"remove full")
  [ "$target" != /run ] || mount -o remount,size=20% /run
  rm -rf "$target/filler"
  ;;
*)
  echo "soak-defect: unknown action: $1 $2" >&2
  exit 2
  ;;
esac
# A power cut must undo neither a defect nor its repair.
if [ "$2" = full ]; then sync -f "$target"; else sync -f /; fi
