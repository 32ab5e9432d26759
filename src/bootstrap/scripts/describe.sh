#!/bin/sh
# describe.sh EARLYOOM_OBSTACLE_SCRIPT: prints what init needs to write a cluster file, and changes nothing. Each line is "KEY VALUE...".
# It runs as the SSH user, because sudo removes SSH_CONNECTION.
set -eu
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
echo "host-name $(uname -n)"
echo "${SSH_CONNECTION:-}" | awk '{ print "reached-at", $3 }'
ssh_connection=${SSH_CONNECTION:-}
ss -Htln "sport = :${ssh_connection##* }" 2>/dev/null | awk '{ sub(/:[0-9]+$/, "", $4); print "ssh-listener", $4 }'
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

can_install() {
  if command -v apt-cache >/dev/null; then
    # A new machine has no package lists yet. Bootstrap then needs the distribution's packages anyway, for restic.
    apt-cache show "$1" || ! apt-cache show restic
  else dnf -q --cacheonly list "$1"
  fi >/dev/null 2>&1
}

df -B1 --output=fstype,size,avail /var/lib 2>/dev/null | awk 'NR == 2 { print "disk", $1, $2, $3 }'
for path in /var/lib/flotilla-pool.img '/etc/systemd/system/var-lib-flotilla\x2dpool.mount'; do
  [ ! -e "$path" ] || echo 'pool exists'
done
[ ! -f /var/lib/flotilla-pool.img ] || stat -Lc 'pool-bytes %s' /var/lib/flotilla-pool.img
grep -qw btrfs /proc/filesystems || modprobe -qn btrfs 2>/dev/null || echo 'pool-lacks a kernel with btrfs'
[ -c /dev/loop-control ] || echo 'pool-lacks loop devices'
command -v bash >/dev/null || echo 'pool-lacks bash'
command -v btrfs >/dev/null || can_install btrfs-progs || echo 'pool-lacks btrfs-progs in its package lists, which may need an update'

sh -c "${1:-}" | sed 's/^/earlyoom-obstacle /'
command -v earlyoom >/dev/null || can_install earlyoom || echo 'earlyoom-obstacle lacks it in its package lists, which may need an update'
systemctl list-units --type=service,scope --state=running --plain --no-legend 2>/dev/null | awk '{ print "running-unit", $1 }'
for path in /var/lib/systemd/linger/*; do
  [ ! -e "$path" ] || echo "lingering-user ${path##*/}"
done

for module in drbd loop xfs wireguard; do
  [ -d /sys/module/$module ] || modprobe -qn $module 2>/dev/null || echo "absent-module $module"
done
{ sed -n 's/^version: //p' /proc/drbd || modinfo -F version drbd; } 2>/dev/null | awk '{ print "drbd", $1 }'
! command -v wg-quick >/dev/null || echo 'mesh-tools installed'
echo "kernel $(uname -r)"
echo "kernel-build $(uname -v)"
