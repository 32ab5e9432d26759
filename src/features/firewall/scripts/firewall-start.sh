#!/bin/sh
# firewall-start.sh SETTINGS BYTES <firewall.sh: starts or updates flotilla-firewall.service, and prints why its last repair failed.
set -eu
directory=/run/flotilla-firewall
install -d -m 0700 $directory
cd $directory
cat >script.$$
# A channel that opens too late, or a lost connection, looks like the end of the input.
[ "$(wc -c <script.$$)" -eq "$2" ] || { rm script.$$; echo 'the transfer was incomplete' >&2; exit 1; }
printf '%s\n' "$1" >settings.$$
mv settings.$$ settings
mv script.$$ firewall.sh
# A repair may start Podman's DNS server, which has to outlive this service.
systemctl -q is-active flotilla-firewall.service ||
  systemd-run --quiet --collect --unit=flotilla-firewall.service --description='Firewall rules of units' \
    -p Restart=on-failure -p KillMode=process /bin/bash $directory/firewall.sh
[ ! -e errors ] || grep . errors | tail -n 1 | grep . || echo 'a command failed without a message'
