#!/bin/sh
# rescue.sh NODE: prints the member's state as a snapshot. It reads a copy of the data directory, so the member may be running.
set -eu
copy=$(mktemp -d @DATA_DIRECTORY@.rescue-XXXXXX)
trap 'rm -rf "$copy"' EXIT
cp -a @DATA_DIRECTORY@/. "$copy/data"
"$1" @RELEASES@/current/dist/flotillad.js --data-dir "$copy/data" rescue "$copy/snapshot" >/dev/null
cat "$copy/snapshot"
