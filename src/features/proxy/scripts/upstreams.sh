#!/bin/sh
# upstreams.sh UNIT FILE TEXT: gives a proxy its upstreams. FILE.loaded records what the running proxy has, for the next leader.
# Standard input has the shared CA, if the proxy uses it.
set -eu
unit=$1 file=$2
mkdir -p "${file%/*}"
pem=$(cat) authority=${file%.*}.authority
[ -z "$pem" ] || (umask 077 && printf '%s\n' "$pem" >"$authority.new" && mv "$authority.new" "$authority")
! printf %s "$3" | cmp -s - "$file.loaded" || exit 0
rm -f "$file.loaded"
printf %s "$3" >"$file.new"
mv "$file.new" "$file"
# A proxy that is starting may have read the former file.
while systemctl show --value -p SubState -- "$unit" | grep -q '^start'; do sleep 0.1; done
systemctl try-reload-or-restart -- "$unit" || ! systemctl -q is-active -- "$unit"
cp "$file" "$file.loaded"
