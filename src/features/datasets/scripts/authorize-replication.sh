#!/bin/sh
# Replaces the replication keys in the login user's authorized_keys by the arguments. All other lines stay as they are.
set -eu
umask 077
mkdir -p ~/.ssh
file=$(readlink -f ~/.ssh/authorized_keys)
ours=' flotilla-replication$'
exec 9<"${file%/*}"
flock -w 10 9
[ "$(grep -s "$ours" "$file")" != "$(printf '%s\n' "$@")" ] || exit 0
[ -e "$file" ] || : >"$file"
# The cluster's own keys are in this file, so a full disk or a power cut must not truncate it.
cp -p "$file" "$file.replication"
awk -v ours="$ours" '$0 !~ ours' "$file" >"$file.replication"
[ $# = 0 ] || printf '%s\n' "$@" >>"$file.replication"
durable_rename "$file.replication" "$file"
