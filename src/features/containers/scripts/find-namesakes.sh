# shellcheck shell=sh
# find-namesakes.sh NAME...: prints the name and the ID of each container that namesake.sh would set aside.
set -eu
command -v podman >/dev/null || exit 0

names=$(podman ps --all --format '{{.Names}}')
for name; do
  echo "$names" | grep -qxF "$name" || continue
  podman container inspect --format '{{if not .HostConfig.AutoRemove}}{{.Name}} {{.Id}}{{end}}' "$name"
done
