#!/bin/sh
# Written by flotillactl bootstrap. qemu-guest-agent calls it with "freeze" or "thaw" around a hypervisor's backup.
# Before version 10.0, the agent can freeze a disk before a file system that is stored in a file on it. That file system then cannot
# be flushed, and the machine hangs. The agent skips a file system that is frozen already, and thaws it with the others.
PATH=$PATH:/usr/sbin:/sbin
[ "$1" = freeze ] || exit 0
findmnt -rn -o TARGET | grep -xE '@POOL_DIRECTORY@|/var/lib/flotilla-sync/[^/]+' | while read -r target; do
  # An attempt fails while a growing volume is frozen for a moment.
  # After a failure of its hook, the agent would thaw nothing. It tries this file system again, and reports the error itself.
  for _ in 1 2 3; do
    if fsfreeze --freeze "$(env printf %b "$target")"; then break; fi
    sleep 1
  done
done
