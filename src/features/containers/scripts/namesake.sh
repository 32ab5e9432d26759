# shellcheck shell=sh
# namesake.sh NAME: stops and renames a container of that name, unless it would be removed at its end anyway, as those of units are.
set -eu

inspect() { podman container inspect --format "$1" "$2"; }

# podman-restart.service starts a container with a restart policy at boot, even a stopped one. It would take the service's port.
keep_stopped() {
  case $(inspect '{{.HostConfig.RestartPolicy.Name}}' "$1") in always | unless-stopped) ;; *) return ;; esac
  podman stop "$1" >/dev/null

  if podman update --help 2>&1 | grep -q -- --restart; then
    podman update --restart=no "$1" >/dev/null
  else
    # Before 5.1, Podman cannot change the policy. A copy gets the container's files, volumes, command and environment.
    copy=$(podman create --volumes-from="$1" "$(podman commit --quiet "$1")")
    podman rm "$1" >/dev/null
    podman rename "$copy" "$1"
  fi
}

names=$(podman ps --all --format '{{.Names}}')

# The container may be gone by now.
if echo "$names" | grep -qxF "$1" && [ "$(inspect '{{.HostConfig.AutoRemove}}' "$1")" = false ]; then
  aside=$1-replaced-$(inspect '{{.Id}}' "$1" | cut -c1-12)
  podman stop "$1" >/dev/null
  podman rename "$1" "$aside"
  echo "Another container had the name $1. It was stopped, and is kept as $aside."
  names="$names $aside"
fi

# This also finishes the work of a start that was interrupted.
for name in $names; do
  case $name in "$1"-replaced-????????????) keep_stopped "$name" ;; esac
done
