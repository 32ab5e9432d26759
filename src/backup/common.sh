# shellcheck shell=sh
# The scripts in this folder only define functions. program.ts joins them, and they run with `sh -e`.

# fail CODE MESSAGE
fail() {
  echo "$1: $2" >&2
  exit 1
}

# has_data DIRECTORY. The cluster's probes for shared storage do not count.
has_data() {
  [ -n "$(ls -A -I '.flotilla-shared-*' "$1" 2>/dev/null)" ]
}

# hook KIND NAME [ARGUMENT...] calls the function KIND_NAME of kinds/, if the kind has it.
hook() {
  hook=$(echo "${1:-files}_$2" | tr - _)
  shift 2
  [ "$(command -v "$hook")" != "$hook" ] || "$hook" "$@"
}
