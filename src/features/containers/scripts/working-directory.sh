# shellcheck shell=sh
# This function is part of compose.sh.

# working_directory --image=IMAGE PATH MOUNTED... Docker creates a working directory that the image lacks, and Podman refuses to start.
# The container therefore gets a volume there, which is removed with it. That must never hide a part of another mount.
working_directory() {
  image=${1#--image=} path=$2
  : >"$RUNTIME_DIRECTORY/@workdir"
  fetch "$image"
  root=$(podman image mount "$image")
  trap 'podman image unmount "$image" >/dev/null' EXIT
  wanted=$(in_image "$root" "$path")
  [ ! -e "$wanted" ] || return 0
  shift 2
  # shellcheck disable=SC2016 # a Go template
  mounts=$(printf '%s\n' /dev /proc /sys "$@" && podman image inspect --format '{{range $path, $_ := .Config.Volumes}}{{println $path}}{{end}}' "$image")
  while IFS= read -r mounted; do
    case $wanted/ in "$(in_image "$root" "$mounted")"/*) return 0 ;; esac
  done <<EOF
$mounts
EOF
  echo "WORKDIR_VOLUME=--volume=$path" >"$RUNTIME_DIRECTORY/@workdir"
}
