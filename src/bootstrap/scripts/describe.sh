#!/bin/sh
# Prints what init needs to write a cluster file, and changes nothing. Each line is "KEY VALUE...".
# It runs as the SSH user, because sudo removes SSH_CONNECTION.
set -eu
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
echo "host-name $(uname -n)"
echo "${SSH_CONNECTION:-}" | awk '{ print "reached-at", $3 }'
ip -o address show scope global 2>/dev/null | awk '!/ (temporary|deprecated) / { print $4, $2 }' | while read -r network device; do
  # Some providers give a machine a /32, and a route to the rest of its network.
  case $network in *.*/32)
    routed=$(ip route show match "${network%/32}" dev "$device" 2>/dev/null | sed -n 's|^[0-9.]*\(/[0-9]*\) .*|\1|p' | head -n 1)
    network=${network%/32}${routed:-/32}
    ;;
  esac
  echo "address $network $device"
done
{ ip route show default; ip -6 route show default; } 2>/dev/null | sed -n 's/.* dev \([^ ]*\).*/default-route \1/p'
# shellcheck source=/dev/null
[ ! -r /etc/os-release ] || (. /etc/os-release && echo "system ${ID:-linux} ${VERSION_ID:-}")
for manager in apt-get dnf; do
  ! command -v $manager >/dev/null || echo "package-manager $manager"
done
# The version that is installed, or else the one that apt would install.
{ podman --version || apt-cache policy podman | grep Candidate:; } 2>/dev/null | awk '{ print "podman", $NF }'
! systemctl -q is-active docker.service 2>/dev/null || echo 'docker active'
