#!/bin/sh
# make-ssh-key.sh COMMENT FILE: creates a key, and prints the public key once both are on the disk.
(umask 022 && mkdir -p "${2%/*}")
umask 077
rm -f "$2.new" "$2.new.pub"
ssh-keygen -q -t ed25519 -N '' -C "$1" -f "$2.new"
durable_rename "$2.new.pub" "$2.pub"
durable_rename "$2.new" "$2"
cut -d' ' -f1,2 "$2.pub"
