# shellcheck shell=sh
# The service's user can replace anything in its directory by a link. Root may therefore test for files, and rename or remove the
# entries of its working directory. Everything else is done through `confined`.

# enter DIRECTORY changes to an absolute path. A parent may belong to the service too, so only root's links are followed.
enter() {
  cd /
  rest=$1/
  while [ -n "$rest" ]; do
    part=./${rest%%/*} rest=${rest#*/} expected=''
    # shellcheck disable=SC3067 # dash and bash have -O
    if [ ! -O . ] && [ -z "$(find "$part" -maxdepth 0 -type l -user root)" ]; then expected=$(realpath -sm "$part"); fi
    cd -P "$part" || exit
    [ -z "$expected" ] || [ "$(realpath .)" = "$expected" ] || fail data-link "$expected is a symbolic link that does not belong to root: specify its target instead"
  done
}

# hand_over OWNER ROOT gives the restored working directory to OWNER, who can then reach it from ROOT, but not replace it.
hand_over() {
  parent=$(realpath .) top=$(realpath "$2")
  case $parent in "$top"/*) ;; *) fail backup-link "the snapshot contains only a symbolic link to $parent" ;; esac
  chown -R "$1" .
  while [ "$parent" != "$top" ]; do parent=${parent%/*}; chown 0 "$parent"; chmod go=x "$parent"; done
}

# write_output NAME COMMAND... replaces a file in the working directory by the output of the command, if that succeeds.
write_output() {
  name=$1
  shift
  rm -f "$name.new"
  written=$({ { "$@" && echo yes >&3; } | confined "$(stat -c %u:%g .)" dd of="$name.new" bs=64K conv=excl,fsync status=none; } 3>&1)
  [ -n "$written" ] || exit 1
  mv -T "$name.new" "$name"
}
