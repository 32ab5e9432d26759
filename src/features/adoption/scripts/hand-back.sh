# shellcheck shell=bash disable=SC2154 # marker.sh, layout.sh, common.sh and keep.sh precede this script.
# The steps with which units leave a running cluster, and stay on this machine. Each can be repeated.
#
#   hand-back.sh check|stage MODE:UNIT...   MODE is `launched` or `loaded`. `ran` marks a service whose dataset has its newest data.
#   hand-back.sh undo MODE:UNIT...          like `stage`, but the units return to what they were before their adoption
#   hand-back.sh find UNIT...               prints the units that are staged together with these
#   hand-back.sh discard|install UNIT...
verb=$1
shift
entries=" $* "

has_run() { [[ $entries == *" ran:$unit "* ]]; }

# The cluster may delete a dataset, and a synchronous volume goes with it. The service therefore gets plain directories.
needs_copy() { [ -d "$1$2" ] && { has_run || is_in_dataset "$1" "$2"; }; }

# expect_copyable DATASET PATH... Without its pool or volume, the service would start empty. A failed adoption may have no dataset.
expect_copyable() {
  local path
  [[ $verb == undo || $# == 1 || -d $1 ]] || ! has_run || fail "the data of $unit are in $1, which is missing: start the service first"
  for path in "${@:2}"; do expect_no_link "$path"; done
}

expect_room() {
  local dataset=$1 path parent bytes=0 free
  expect_copyable "$@"
  shift
  for path; do
    needs_copy "$dataset" "$path" || continue
    parent=${path%/*}/
    until [ -d "$parent" ]; do parent=${parent%/*/}/; done
    # du fails when files vanish under a running service, but still prints the total.
    bytes=$((bytes + $(du -sB1 "$dataset$path" 2>/dev/null | cut -f1 || :))) free=$(($(stat -f -c '%a * %S' "$parent")))
    [ $bytes -lt $((free * 9 / 10)) ] || fail "the data of $unit need $((bytes >> 20)) MiB, but $parent has $((free >> 20)) MiB free"
  done
}

keep_data() {
  local dataset=$1 path
  expect_copyable "$@"
  shift
  for path; do
    needs_copy "$dataset" "$path" || continue
    printf '%s\n' "$dataset" "$path" >>"$staged/data"
    mkdir -p "${path%/*}"
    rm -rf "$path.flotilla-leaving"
    cp -aT --reflink=auto "$dataset$path" "$path.flotilla-leaving"
    sync -f "$path.flotilla-leaving"
  done
}

# Calls a command with each dataset and path that `keep_data` has noted.
each_copy() {
  local dataset path
  [ ! -e "$staged/data" ] || while IFS= read -r dataset && IFS= read -r path; do "$1" "$dataset" "$path"; done <"$staged/data"
}

remove_copy() { rm -rf "$2.flotilla-leaving"; }

install_copy() {
  [ -d "$2.flotilla-leaving" ] || return 0
  ! mountpoint -q "$2" || umount "$2"
  [ -z "$(ls -A "$2" 2>/dev/null)" ] || set_aside "$2" >&2
  mv -T "$2.flotilla-leaving" "$2"
  sync -d "${2%/*}/"
}

# Another adoption would prefer the dataset to the files that the service has written since.
retire_dataset() { [ ! -d "$1" ] || { set_aside "$1" >&2 && sync -f "${1%/*}"; }; }

# each_staging COMMAND UNIT... calls the command once for each staging directory that has one of the units.
each_staging() {
  local command=$1 unit
  shift
  for staged in "$kept"/leaving/*; do
    for unit; do [ ! -e "$staged/names/${unit#*:}" ] || { "$command"; break; }; done
  done
}

discard() {
  each_copy remove_copy
  rm -rf "$staged"
}

list() { [ ! -e "$staged/complete" ] || ls "$staged/names"; }

check() {
  local entry unit
  for entry; do
    unit=${entry#*:}
    [[ $entry != ran:* ]] || continue
    [ -e "$units/$unit.d/zz-flotilla.conf" ] || fail "$unit is not installed on this machine"
    expect_no_own_file "$unit"
    with_data "$unit" expect_room
  done
}

stage() {
  local entry unit
  each_staging discard "$@"
  staged=$kept/leaving/${1#*:}
  begin_staging
  for entry; do
    unit=${entry#*:}
    [[ $entry != ran:* ]] || continue
    echo "${entry%%:*}" >"$staged/names/$unit"
    if [ "$verb" = undo ]; then with_data "$unit" keep_data; else stage_unit "${entry%%:*}" "$unit"; fi
  done
  sync -f "$kept"
  durable_write "$staged/complete" echo "$verb"
}

install() (
  [ -e "$staged/complete" ] || fail "${staged##*/} was not copied completely"
  each_copy install_copy
  each_copy retire_dataset
  if [ "$(<"$staged/complete")" != undo ]; then
    install_paths
    install_kept
  else
    for path in "$staged"/names/*; do
      unit=${path##*/}
      [ ! -e "$kept/former/$unit" ] || mv -T "$kept"/{former,files}/"$unit"
      [ ! -e "$etc/$unit.d/zz-flotilla-kept.conf.former" ] || mv "$etc/$unit.d"/zz-flotilla-kept.conf{.former,}
      unblock "$unit"
    done
  fi
  systemctl daemon-reload
  # The units belong to the machine from here on, even if they fail to start.
  trap 'rm -rf "$staged"; sync -f "$kept"' EXIT
  start_kept
)

case $verb in
  check) check "$@" ;;
  stage | undo) stage "$@" ;;
  find) each_staging list "$@" ;;
  discard | install) each_staging "$verb" "$@" ;;
esac
