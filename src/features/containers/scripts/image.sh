#!/bin/bash
# The images of a machine: image.sh STORE VERB ARGUMENT... After a failure, the last line on stderr is "CODE: MESSAGE".
# The configuration and each layer are files of the artifact store. ID/@image has hard links to them, in a form that Podman loads.
set -euo pipefail
export LC_ALL=C
umask 022
root=$1 verb=$2 repository=@REPOSITORY@ scratch='' auth=''
shift 2
trap 'rm -rf "$scratch" "$auth"' EXIT

fail() {
  echo "$1: $2" >&2
  exit 1
}

# Podman logs its retries before the error, which may have several lines.
message_of() { sed -n '/^Error: /,$p' <<<"$1" | tr -s '\n\t ' ' ' | sed 's/^Error: //; s/ $//' | grep . || tail -n 1 <<<"$1"; }

inspect() { podman image inspect --format "$2" -- "$1"; }

storage() { podman info --format '{{.Store.GraphRoot}}'; }

# expect_room PATH BYTES, with the reserve of the artifact store.
expect_room() {
  local free
  free=$(($(stat -f -c '%a * %S' "$1")))
  ((free >= $2 + (256 << 20))) ||
    fail artifact-no-space "$1 has $((free >> 20)) MiB free, but needs $(($2 >> 20)) MiB and a reserve of 256 MiB"
}

# A pull gives the image the names by which other containers of the machine find theirs. restore_names ID LISTING undoes that.
restore_names() {
  local name former ours=$repository:${1#sha256:}
  for name in $(inspect "$1" '{{range .RepoTags}}{{.}} {{end}}'); do
    former=$(awk -v name="$name" '$2 == name { print $1; exit }' <<<"$2")
    if [ -z "$former" ]; then podman untag "$1" "$name"
    elif [ "$former" != "$1" ]; then podman tag "$former" "$name"; fi
  done
  # Unless the machine had the image by other means, it is ours. This also removes the name that a pull by digest leaves.
  if [ -z "$(awk -v id="$1" -v ours="$ours" '$1 == id && $2 != ours' <<<"$2")" ]; then
    podman untag "$1"
    podman tag "$1" "$ours"
  fi
}

# pull REFERENCE DOCKER-NAME PLATFORM, with credentials on stdin. Prints "pulled ID LAYER..." and "volumes JSON"; or "present" or
# "absent" and why the pull failed, depending on whether the machine has an image of that name.
pull() {
  local options=(${3:+--platform "$3"}) credentials before id log
  if [ "$1" != "$2" ] && podman image exists -- "localhost/$1"; then
    echo "present the name means localhost/$1" && return
  fi
  credentials=$(cat)
  if [ -n "$credentials" ]; then
    auth=$(mktemp -p "${XDG_RUNTIME_DIR:-/run}" flotilla-auth.XXXXXX)
    printf '%s' "$credentials" >"$auth"
    options+=(--authfile "$auth")
  fi
  scratch=$(mktemp)
  recover_pulls
  before=$(podman images --all --no-trunc --format 'sha256:{{.Id}} {{.Repository}}:{{.Tag}}')
  if id=$(durable_pull "$1" "${options[@]}" 2>"$scratch") ||
    { [ "$1" != "$2" ] && grep -q short-name "$scratch" && id=$(durable_pull "$2" "${options[@]}" 2>"$scratch"); }; then
    restore_names "sha256:$id" "$before" >&2
    echo "pulled sha256:$id $(inspect "sha256:$id" '{{range .RootFS.Layers}}{{.}} {{end}}')"
    inspect "sha256:$id" 'volumes {{json .Config.Volumes}}'
  else
    log=$(message_of "$(<"$scratch")")
    if podman image exists -- "$1"; then echo "present $log"; else echo "absent $log"; fi
  fi
}

# save ID LAYER... puts the files of an image of Podman into the store.
save() {
  local hash file found missing=()
  for hash; do [ -e "$root/$hash/.file" ] || missing+=("$hash"); done
  [ ${#missing[@]} != 0 ] || return 0
  expect_room "$root" "$(inspect "sha256:$1" '{{.Size}}')"
  scratch=$root/.saved
  rm -rf "$scratch" && mkdir -m 700 "$scratch"
  podman save --quiet --format docker-archive "sha256:$1" | tar -x -i -C "$scratch" --no-same-owner
  for hash in "${missing[@]}"; do
    [ ! -e "$root/$hash/.file" ] || continue
    file=$scratch/$hash.tar
    [ "$hash" != "$1" ] || file=$scratch/$hash.json
    found=$(sha256sum <"$file") || fail artifact-failed "podman save did not write sha256:$hash; the image's format may be obsolete"
    [ "${found%% *}" = "$hash" ] || fail artifact-checksum "podman save wrote sha256:${found%% *} instead of sha256:$hash"
    chmod 600 "$file"
    mkdir -p "$root/$hash" && durable_rename "$file" "$root/$hash/.file"
  done
}

# descriptor TYPE HASH
descriptor() {
  printf '{"mediaType":"application/vnd.docker.%s","size":%s,"digest":"sha256:%s"}' "$1" "$(stat -c %s "$root/$2/.file")" "$2"
}

# manifest ID LAYER... Only in Docker's format does Podman read the health check of an image.
manifest() {
  local layer separator=''
  printf '{"schemaVersion":2,"mediaType":"application/vnd.docker.distribution.manifest.v2+json","config":'
  descriptor container.image.v1+json "$1"
  printf ',"layers":['
  for layer in "${@:2}"; do
    printf %s "$separator" && descriptor image.rootfs.diff.tar.gzip "$layer"
    separator=,
  done
  echo ']}'
}

expect_processor() {
  local built own
  built=$(inspect "sha256:$1" '{{.Architecture}}')
  own=$(podman version --format '{{.Client.OsArch}}')
  case ${own#*/}:$built in
    "$built:$built" | *: | amd64:386 | arm64:arm) ;;
    *) fail artifact-architecture "it is built for $built, but the machine is ${own#*/}" ;;
  esac
}

# install_image native|any ID LAYER..., with podman.sh on stdin.
install_image() {
  local processor=$1 hash log graph
  shift
  [ ! -e "$root/$1/@image" ] || return 0
  scratch=$root/$1/.image
  rm -rf "$scratch" && mkdir -m 700 "$scratch"
  cat >"$scratch/podman.sh"
  # A channel that opens too late has no input, and an empty script would succeed.
  [ -s "$scratch/podman.sh" ] || fail artifact-failed "the transfer was incomplete"
  for hash; do [ -e "$scratch/$hash" ] || ln "$root/$hash/.file" "$scratch/$hash"; done
  manifest "$@" >"$scratch/manifest.json"
  recover_pulls
  if ! podman image exists "sha256:$1"; then
    graph=$(storage)
    expect_room "$graph" "$(du -sb "$scratch" | cut -f 1)"
    if has_suspect_layers; then touch "$root/$1/.loading"; fi
  fi
  log=$(sh "$scratch/podman.sh" load 2>&1) || fail artifact-failed "Podman cannot load it: $(message_of "$log")"
  [ "$processor" = any ] || (expect_processor "$1") || { sh "$scratch/podman.sh" unload && exit 1; }
  durable_rename "$scratch" "$root/$1/@image"
}

unload() {
  local log
  podman image exists "$repository:$1" || return 0
  log=$(podman rmi --no-prune "$repository:$1" 2>&1) || fail artifact-failed "$(message_of "$log")"
}

if ! command -v podman >/dev/null; then
  [ "$verb" = unload ] || fail artifact-no-installer "Podman is not installed"
  exit 0
fi
mkdir -p "$root"
case $verb in
  # Podman's helper processes must not inherit a lock.
  pull) { flock 9 && pull "$@" 9>&-; } 9<"$root" ;;
  save) { flock 9 && save "$@" 9>&-; } 9<"$root" ;;
  install) { flock 9 && install_image "$@" 9>&-; } 9>"$root/$2/.lock" ;;
  unload) unload "$1" ;;
esac
