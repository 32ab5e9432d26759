#!/bin/sh
# Flatcar rebuilds authorized_keys from authorized_keys.d, so the members' keys must be there as well.
set -eu
umask 077
[ -d ~/.ssh/authorized_keys.d ] || exit 0
cd ~/.ssh
LC_ALL=C sed -n '/^[^#].* flotilla [^ ][^ ]* [^ ][^ ]*[[:space:]]*$/p' authorized_keys >flotilla.new
durable_rename flotilla.new authorized_keys.d/flotilla
