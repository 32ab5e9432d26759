#!/bin/sh
# Prints the machine's addresses, and "private" if its network is declared to be.
set -eu
addresses=$(ip -o address show scope global)
printf '%s\n' "$addresses" | awk '$2 !~ /^(flsync|podman|docker)/ { sub("/.*", "", $4); print $4 }'
[ ! -e /etc/flotilla/private-network ] || echo private
