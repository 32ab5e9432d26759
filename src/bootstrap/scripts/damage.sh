# shellcheck shell=sh
# Functions of the survey that find damage to an installation.

# is_node_intact PATH. Earlier releases recorded no checksum.
is_node_intact() {
  [ ! -e "$1.sha256" ] || [ "$(sha256sum <"$1" | cut -c1-64)" = "$(cat "$1.sha256")" ]
}

# is_release_intact LINK. The name of a release ends with the hash of its files: see release.ts.
is_release_intact() {
  name=$(readlink "$1")
  hash=$(cd "$1" && find -L . -type f -exec sha256sum {} + | tr -d '\134' | sort | sha256sum | cut -c1-12)
  [ "$hash" = "${name##*-}" ]
}

# is_command_intact PATH LINK NODE accepts both forms that switch-release.sh writes.
is_command_intact() {
  [ -x "$1" ] || return
  [ "$(readlink "$1")" != "$2/bin/${1##*/}" ] || return 0
  # An installed script may lack the line that passes its name on.
  [ -x "$3" ] && [ "$(grep -vxF "export FLOTILLA_CALLED_AS=\"\$0\"" "$1")" = "$(printf '#!/bin/sh\nexec %s %s/dist/%s.js "$@"' "$3" "$2" "${1##*/}")" ]
}
