#!/bin/sh
# private-network.sh COMMAND...: prepares a new network namespace as caddy.service prepares a machine, and runs the command.
set -eu
PATH=$PATH:/usr/sbin ip link set lo up
echo 1 >/proc/sys/net/ipv4/tcp_migrate_req
FLOTILLA_PRIVATE_NETWORK=1 exec "$@"
