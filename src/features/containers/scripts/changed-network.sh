# shellcheck shell=sh
# changed-network.sh start|stop NOTE VERSION [changed]. The file NOTE is named after a network, and has the version of the
# settings with which that was created. A start removes a network of another version, so that its unit creates it again.
# Without a note, the network has VERSION, unless the unit is known to have been changed.
set -eu
action=$1 note=$2 version=$3 history=${4:-}
network=${note##*/}

# A full disk must not keep the unit from starting. The shell reports the error.
record() { { mkdir -p "${note%/*}" && echo "$version" >"$note"; } || :; }

remove() {
  podman network exists "$network" || return 0

  # A power cut leaves the containers of units behind. Without --force, Podman removes none that runs.
  podman ps --all --quiet --filter "network=$network" --filter label=PODMAN_SYSTEMD_UNIT | xargs -r podman rm
  podman network rm "$network"
}

[ -s "$note" ] || [ "$history" = changed ] || record

if [ "$action" = stop ]; then
  [ "${SERVICE_RESULT:-}" != success ] || touch -c "$note"
  exit
fi

if [ -s "$note" ]; then
  [ "$(cat "$note")" != "$version" ] || exit 0
else
  [ "$history" = changed ] || exit 0
fi

if remove; then
  record
  exit
fi

echo "the network $network keeps its former settings; remove the containers that use it: podman ps --all --filter network=$network" >&2

# Only a release fails, which has just stopped the unit. After a failover, former settings are better than an outage.
[ -z "$(find "$note" -mmin -2 2>/dev/null)" ] || exit 1
rm -f "$note"
