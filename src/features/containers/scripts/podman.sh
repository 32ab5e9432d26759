#!/bin/sh
# podman.sh load|unload. It lies in an image directory of containers-transports(5), whose parent is named by the image's ID.
# Only an image that Flotilla has brought gets the tag, so no other image is ever removed.
set -eu
directory=${0%/*}
id=${directory%/*}
id=${id##*/}
tag=@REPOSITORY@:$id
marker=${directory%/*}/.loading

# Reading the index of the default storage is much faster than starting Podman.
has_image() {
  [ ! -e "${CONTAINERS_STORAGE_CONF:-/etc/containers/storage.conf}" ] &&
    grep -qsF "\"id\":\"$id\"" /var/lib/containers/storage/overlay-images/images.json && return
  podman image exists "sha256:$id"
}

# Podman syncs its records, but not the files of the layers. After a power cut it would use damaged layers, even for a new load.
load() {
  if [ -e "$marker" ]; then
    # Layers can be removed only with an image.
    podman pull --quiet "dir:$directory"
    podman rmi --no-prune "sha256:$id"
  elif has_image; then
    # Podman reads a HEALTHCHECK only with our manifest, and a pull of an OCI image replaces that.
    if grep -qs '"Healthcheck"' "$directory/$id" && [ "$(podman image inspect --format '{{json .HealthCheck}}' "sha256:$id")" = null ]; then
      podman pull --quiet "dir:$directory"
    fi
    return
  fi
  touch "$marker"
  sync -d "${marker%/*}"
  podman pull --quiet "dir:$directory"
  podman tag "sha256:$id" "$tag"
  sync -f "$(podman info --format '{{.Store.GraphRoot}}')"
  rm "$marker"
  sync -d "${marker%/*}"
}

# Podman 5 stores the environment of every container in a file that all users of the machine may read.
hide_database() {
  database=/var/lib/containers/storage/db.sql
  [ ! -O $database ] || chmod go= $database
}

case $1 in
  # Podman's helper processes must not inherit the lock.
  load)
    { flock 9; load >/dev/null 9<&-; } 9<"$directory"
    hide_database
    ;;
  # Podman refuses while a container uses the image, and keeps an image that has another name.
  unload) if podman image exists "$tag"; then podman rmi --no-prune "$tag" >/dev/null; fi ;;
esac
