# shellcheck shell=bash
# The steps of `data import --from`: SCRIPT FUNCTION ARGUMENT...
set -euo pipefail
umask 022

fail() {
  echo "$1" >&2
  exit 1
}

# describe_docker PROJECT prints a line of JSON for each container and volume. With a project, Docker must answer if it has run that.
describe_docker() {
  if ! ids=$(docker ps --all --quiet 2>/dev/null); then
    [ -n "$1" ] && grep -qsF "\"com.docker.compose.project\":\"$1\"" /var/lib/docker/containers/*/config.v2.json || return 0
    fail "Docker does not answer: start it, and stop the project with docker compose stop"
  fi
  xargs -r docker container inspect \
    --format '{"container":{"Name":{{json .Name}},"Running":{{.State.Running}},"Restart":{{json .HostConfig.RestartPolicy.Name}},"Labels":{{json .Config.Labels}},"Mounts":{{json .Mounts}}}}' <<<"$ids"
  docker volume ls --quiet | xargs -r docker volume inspect --format '{"volume":{{json .}}}'
}

# measure PATH... prints the bytes of each, or - if it does not exist.
measure() {
  for path; do
    if [ -e "$path" ]; then du -sDB1 -- "$path" | cut -f1; else echo -; fi
  done
}

# checksums SOURCE... prints the checksums of the files and links that stdin names. Like copy, it follows a link that is a SOURCE.
checksums() {
  local -A sources=()
  local files=()
  for path; do sources[$path]=yes; done
  while IFS= read -r path; do
    if [ -L "$path" ] && [ -z "${sources[$path]:-}" ]; then
      echo "$(printf 'link %s' "$(readlink "$path")" | sha256sum | cut -c1-64)  $path"
    elif [ -f "$path" ]; then files+=("$path")
    fi
  done
  ((${#files[@]} == 0)) || printf '%s\0' "${files[@]}" | xargs -0 sha256sum -z -- | tr '\0' '\n'
}

free_bytes() { df -B1 --output=avail -- "$1" | tail -n 1; }

put_in_place() {
  if [ -e "$2" ]; then
    aside=$2.before-$(date +%Y%m%dT%H%M%S)
    mv -T -- "$2" "$aside"
    echo "aside $aside"
  fi
  mkdir -p -- "${2%/*}"
  durable_rename "$1" "$2"
}

# copy DATASET whole|parts BYTES [SOURCE RELATIVE-TARGET]... Nothing appears in the dataset before everything has been copied.
# Stdin has the lines to add to imported.sha256.
copy() {
  dataset=$1 extent=$2 staging=$1.importing targets=()
  # A later mount would hide the copy.
  [ "$extent" = whole ] || [ -d "$dataset" ] || fail "$dataset is missing, or its file system is not mounted"
  mkdir -p "${dataset%/*}"
  exec 9>"/run/flotilla-import-${dataset##*/}"
  flock -w 10 9 || fail "another import of this project is in progress"
  rm -rf --one-file-system "$staging"
  free=$(free_bytes "${dataset%/*}")
  ((free > $3)) || fail "${dataset%/*} has only $((free >> 20)) MiB free"
  shift 3
  trap 'jobs -p | xargs -r kill 2>/dev/null || true; wait; rm -rf --one-file-system "$staging"' EXIT
  trap 'exit 1' HUP PIPE TERM
  # Only a subvolume can be replicated with btrfs.
  if [ "$extent:$(stat -fc %T "${dataset%/*}")" = whole:btrfs ] && command -v btrfs >/dev/null; then btrfs -q subvolume create "$staging"; fi
  install -d -m 0700 "$staging" "$staging/volumes"
  cat >"$staging/imported.sha256"
  while (($#)); do
    mkdir -p "$(dirname "$staging/$2")"
    cp -aHT --reflink=auto -- "$1" "$staging/$2" &
    # The output also detects that the client has gone.
    while kill -0 $! 2>/dev/null; do echo "copied $((free - $(free_bytes "$staging")))"; sleep 0.3; done
    wait $!
    targets+=("$2")
    shift 2
  done
  if [ "$extent" = whole ]; then put_in_place "$staging" "$dataset"; return; fi
  cat "$staging/imported.sha256" >>"$dataset/imported.sha256"
  sync -d "$dataset/imported.sha256"
  for target in "${targets[@]}"; do
    [ "$(realpath -m "$dataset/$target")" = "$(realpath "$dataset")/$target" ] || fail "$dataset/$target is behind a symbolic link"
    put_in_place "$staging/$target" "$dataset/$target"
  done
}

"$@"
