# shellcheck shell=sh
# Podman syncs its records, but not the files of the layers. After a power cut it would use damaged layers, even for a new pull.
# The directory $pulls in Podman's storage therefore has these files:
#
#   pending-BOOT  the reference that is being pulled, and the IDs of the images that existed before
#   layers-HASH   a pull from this repository may have left layers without an image

locate_pulls() {
  pulls=$(podman info --format '{{.Store.GraphRoot}}') && [ -d "$pulls" ] || return
  pulls=$pulls/flotilla-pulls
  pending=$pulls/pending-$(cat /proc/sys/kernel/random/boot_id)
  mkdir -p "$pulls"
}

# with_pull_lock COMMAND... Podman's helper processes must not inherit the lock.
with_pull_lock() { { flock 7 && "$@" 7<&-; } 7<"$pulls"; }

layers_marker() { echo "$pulls/layers-$(printf %s "${1%:*}" | sha256sum | cut -c1-16)"; }

has_suspect_layers() { [ -n "$(find "$pulls" -name 'layers-*')" ]; }

# discard_pull MARKER. Podman refuses to remove an image that a container uses, and the marker then stays for a later attempt.
discard_pull() (
  [ -e "$1" ] || exit 0
  read -r reference <"$1"
  if ! id=$(podman image inspect --format '{{.Id}}' -- "$reference" 2>/dev/null) || grep -qF "$id" "$1"; then
    # Podman records the name last, so the image may exist without it. Saving an image verifies its files.
    nameless=$(podman images --no-trunc --quiet --filter dangling=true) || exit
    for id in $nameless; do
      grep -qF "$id" "$1" || podman save --quiet "$id" >/dev/null 2>&1 || podman rmi --no-prune "$id" >&2 || exit 0
    done
    durable_rename "$1" "$(layers_marker "$reference")"
  elif podman rmi --no-prune -- "$reference" >&2; then
    rm "$1" && sync -d "$pulls"
  fi
)

# Removes the images whose pull a power cut has interrupted. Call it before the other functions, and before trusting an image.
recover_pulls() {
  locate_pulls || return
  for marker in "$pulls"/pending-*[0-9a-f]; do
    [ ! -e "$marker" ] || [ "$marker" = "$pending" ] || with_pull_lock discard_pull "$marker" || return
  done
}

pull_and_sync() (
  reference=$1 status=0
  shift
  # An earlier pull was killed before it could sync.
  [ ! -e "$pending" ] || sync -f "$pulls" || exit
  known=$(podman images --all --no-trunc --quiet) && durable_write "$pending" printf '%s\n' "$reference" "$known" || exit
  id=$(podman pull --quiet "$@" -- "$reference") || status=$?
  if [ $status != 0 ]; then
    sync -f "$pulls" || exit
  elif ! grep -qF "$id" "$pending"; then
    if has_suspect_layers; then
      # Layers can be removed only with an image.
      podman rmi --no-prune "sha256:$id" >/dev/null && rm -f "$(layers_marker "$reference")" &&
        id=$(podman pull --quiet "$@" -- "$reference") || status=$?
    fi
    sync -f "$pulls" || exit
  fi
  rm "$pending" && sync -d "$pulls" && echo "$id" && exit $status
)

# durable_pull REFERENCE OPTION... prints the ID of the image.
durable_pull() { with_pull_lock pull_and_sync "$@"; }
