# shellcheck shell=sh
# stale-networks.sh NETWORK...: removes these networks, unless a container still needs them.
set -eu
for network; do
  podman network exists "$network" || continue
  # A power cut also leaves the containers of units behind. Without --force, Podman removes none that runs.
  podman ps --all --quiet --filter "network=$network" --filter label=PODMAN_SYSTEMD_UNIT | xargs -r podman rm
  podman network rm "$network"
done
