# shellcheck shell=sh
# After a power cut, a target of these functions is either the old or the new one, complete. Once they return, it is the new one.
# They set no variables and do not depend on `set -e`.

# durable_rename SOURCE TARGET renames a file, a link or a directory tree within a file system.
durable_rename() {
  if [ -L "$1" ]; then sync -d -- "$(dirname -- "$1")"
  elif [ -d "$1" ]; then sync -f -- "$1"
  else sync -d -- "$1"
  fi && mv -fT -- "$1" "$2" && sync -d -- "$(dirname -- "$2")" "$(dirname -- "$1")"
}

# durable_write TARGET COMMAND... replaces a file by the output of the command, if that succeeds. The file keeps its owner and mode.
durable_write() {
  rm -f -- "$1.new" &&
    { [ ! -e "$1" ] || cp -p --attributes-only -- "$1" "$1.new"; } &&
    (shift && "$@") >"$1.new" &&
    durable_rename "$1.new" "$1" && return
  rm -f -- "$1.new"
  return 1
}
