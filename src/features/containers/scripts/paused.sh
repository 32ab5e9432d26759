# shellcheck shell=sh
# Prints the services whose containers somebody has paused with Podman.
set -eu

# This spares most runs the start of Podman. A cgroup may disappear meanwhile.
frozen=$(find /sys/fs/cgroup -path '*.service/libpod-*' -name cgroup.freeze -exec grep -lsx 1 {} + 2>/dev/null) || true
[ -n "$frozen" ] || exit 0

# A snapshot also freezes containers, but without Podman.
paused=$(podman ps --quiet --no-trunc --filter status=paused)
for id in $paused; do
  printf '%s\n' "$frozen" | sed -n "s|.*/\([^/]*\.service\)/libpod-[a-z-]*$id/.*|\1|p"
done
