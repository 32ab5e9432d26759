# shellcheck shell=sh
# changed-network.sh ACTION NOTE VERSION. The file NOTE is named after a network, and has the version of the settings with
# which that was created. The actions:
#   note     records VERSION for a network that has no note
#   compare  also removes a network of another version, so that its unit creates it again
#   renew    also removes a network that has no note, unless it is in use
set -eu
action=$1 note=$2 version=$3
network=${note##*/}

remove() {
  podman network exists "$network" || return 0

  # A power cut leaves the containers of units behind. Without --force, Podman removes none that runs.
  podman ps --all --quiet --filter "network=$network" --filter label=PODMAN_SYSTEMD_UNIT | xargs -r podman rm
  podman network rm "$network" && return

  echo "the network $network keeps its former settings; remove the containers that use it: podman ps --all --filter network=$network" >&2
  return 1
}

if [ -s "$note" ]; then
  if [ "$action" = note ] || [ "$(cat "$note")" = "$version" ]; then exit 0; fi
  remove || exit 1
elif [ "$action" = renew ]; then
  # The change may be old, and must not keep a unit from starting that has run since.
  remove || exit 0
fi

# A full disk must not keep it from starting either. The shell reports the error.
{ mkdir -p "${note%/*}" && echo "$version" >"$note"; } || :
