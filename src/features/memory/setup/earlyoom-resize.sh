#!/bin/sh
# Ends earlyoom, which systemd then restarts, when hot-plugging or a balloon has changed the size of the memory by a tenth.
meminfo=${FLOTILLA_PROC_ROOT:-/proc}/meminfo
read -r _ initial _ <"$meminfo"

{
  while sleep 2 && read -r _ total _ <"$meminfo"; do
    [ $(((total - initial) * 10 / initial)) = 0 ] || break
  done
  kill "$MAINPID"
} &
