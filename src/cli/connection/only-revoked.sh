#!/bin/sh
# only-revoked.sh COMMAND...: runs a KnownHostsCommand, which may revoke the pinned key but must not add another.
lines=$("$@") || exit
printf '%s\n' "$lines" | sed -n '/^[[:space:]]*@revoked/p'
