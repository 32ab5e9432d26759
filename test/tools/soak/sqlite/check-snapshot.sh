#!/bin/sh
# Checks a copy of the latest snapshot, without Flotilla's scripts. Prints "ok", "none" or the damage, and fails only if the
# snapshot cannot be read.
# usage: soak-check-snapshot STORE PASSWORD [NAME_OF_UPLOADS]
set -eu
store=$1 uploads=${3:-}
copy=$(mktemp -d /var/tmp/soak-snapshot.XXXXXX)
trap 'rm -rf "$copy"' EXIT

finish() {
  echo "$1"
  exit
}

case $store in
*.copies)
  latest=$(find "$store" -mindepth 1 -maxdepth 1 -name '[0-9]*' | sort | tail -n 1)
  [ -n "$latest" ] || finish none
  cp -a "$latest" "$copy"
  ;;
*)
  [ -n "$(find "$store" -path '*/snapshots/*' -type f)" ] || finish none
  # A run that is under way may have a snapshot with the tag unchecked/db, which no restore selects.
  if ! output=$(RESTIC_PASSWORD=$2 restic --repo "$store" --no-lock --no-cache --quiet restore latest --tag db --target "$copy" 2>&1); then
    case $output in *'no snapshot found'*) finish none ;; esac
    echo "$output" >&2
    exit 1
  fi
  ;;
esac

# The paths in a snapshot depend on the method and on the number of directories.
database=$(find "$copy" -name soak.db)
[ -n "$database" ] || finish "the database is missing"
set -- "${database%/*}"
if [ -n "$uploads" ]; then
  set -- "$@" "$(find "$copy" -name "$uploads")"
  [ -n "$2" ] || finish "the uploads are missing"
fi
soak-check check "$@"
