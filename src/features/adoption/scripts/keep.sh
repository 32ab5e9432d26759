# shellcheck shell=bash disable=SC2154 # common.sh precedes this script.
# Turns units of the cluster into plain units of this machine, for uninstall.sh and hand-back.sh. They are first copied to the
# directory $staged, where they have no effect, and are installed once the cluster has let go of them.
# The caller defines `keep_data DATASET PATH...`, which may print lines for [Unit].

begin_staging() {
  rm -rf "$staged"/{units,names,paths}
  mkdir -p "$staged"/{units,names,paths,files}
}

is_adopted() { [ -e "$blocks/$1.d/zz-flotilla.conf" ]; }

expect_no_own_file() { [ ! -e "$etc/$1" ] || fail "$etc/$1 already exists"; }

# is_in_dataset DATASET PATH. A service that has not started since `data import` still has its data at the path itself.
is_in_dataset() { [[ $2 -ef $1$2 || -z $(ls -A "$2" 2>/dev/null) ]]; }

# with_data UNIT COMMAND calls the command with the unit's dataset and the paths that are mounted from it.
with_data() {
  local BACKUP_DIRECTORY='' BACKUP_MOUNTS='' environment
  [ -e "$units/flotilla-restore@$1" ] || return 0
  environment=$(systemctl show -P Environment -- "flotilla-restore@$1")
  eval "local $environment paths"
  IFS=: read -ra paths <<<"$BACKUP_MOUNTS"
  "$2" "$BACKUP_DIRECTORY" "${paths[@]}"
}

# A dynamic user cannot own files on the machine. Its service keeps the mounts, through which it gets copies that it does own.
is_clusters_own() {
  case ${2##*/} in
    zz-flotilla.conf) ;;
    zy-flotilla-paths.conf) ! grep -qs '^entries=.*:=:' "$files/$1/flotilla-paths.sh" ;;
    *) false ;;
  esac
}

# In one file, they cannot override the cluster's drop-ins after another adoption. Those that came from the machine are still there.
print_drop_ins() {
  local path original
  for path in "$units/$1.d"/*.conf; do
    ! is_clusters_own "$1" "$path" || continue
    for original in {/usr/local/lib,/usr/lib,/lib,/etc}/systemd/system/{"$1","${1/@*./@.}"}.d/"${path##*/}"; do
      [ ! -e "$original" ] || [ "$(<"$original")" != "$(<"$path")" ] || continue 2
    done
    printf '%s\n\n' "$(<"$path")"
  done
}

# uses_attached_files UNIT DROP_INS. A drop-in usually writes their directory with %t, and one file may name another.
uses_attached_files() { grep -rqsF --exclude='flotilla-*.sh' "/${files##*/}/" "$2" "$files/$1"; }

# stage_unit launched|loaded|primary UNIT. An adopted unit goes back to its package's file, which updates then reach.
stage_unit() {
  local mode=$1 unit=$2 own=$staged/units/$2.d path
  expect_no_own_file "$unit"
  mkdir -p "$own"
  is_adopted "$unit" || cp -a "$units/$unit" "$units/$unit.d" "$staged/units"
  for path in "$own"/*; do ! is_clusters_own "$unit" "$path" || rm "$path"; done
  {
    ! is_adopted "$unit" || print_drop_ins "$unit"
    echo '[Unit]'
    # The dependencies on addresses, volumes and storage remain.
    grep -E '^(Wants|Requires|After|AssertPathExists)=' "$units/$unit.d/zz-flotilla.conf" | grep -vE "=(flotilla-(lease|backup|restore|archive)|$run/)" || :
    with_data "$unit" keep_data
  } >"$own/zz-flotilla-kept.conf"
  rm -rf "${staged:?}/files/$unit"{,.upstreams}
  # In the cluster, units started only after their files were pushed over a working network. At boot they have to wait.
  if ! is_adopted "$unit" || uses_attached_files "$unit" "$own"; then
    for path in "$files/$unit" "$files/$unit.upstreams"; do [ ! -e "$path" ] || cp -a "$path" "$staged"/files; done
    {
      [ ! -e "$files/$unit" ] || echo After=flotilla-kept.service
      ! grep -q '^After=.*\bnetwork\.target' "$units/$unit" || echo After=network-online.target
      [ "$mode" != primary ] || printf '%s\n' '[Service]' Environment=PG_STANDALONE=yes
    } >>"$own/zz-flotilla-kept.conf"
  fi
  if [ -e "$files/$unit/flotilla-paths.sh" ]; then
    cp -a "$files/$unit" "$staged/paths"
    bash "$staged/paths/$unit/flotilla-paths.sh" check "$unit" >&2
  fi
  echo "$mode" >"$staged/names/$unit"
}

is_launched() { grep -qx 'launched\|primary' "$staged/names/$1"; }

enable_kept() {
  if [ ! -e "$staged/units/$1" ] && grep -qs '^\(Wanted\|Required\)By=' "$(packaged_file "$1")"; then systemctl -q --no-reload enable -- "$1"
  else ln -sfn "../$1" "$etc/multi-user.target.wants/$1"
  fi
}

# systemd-tmpfiles runs after all local mounts, which is too late for a unit that such a mount requires.
install_file_service() {
  cat >"$etc"/flotilla-kept.service <<EOF
[Unit]
Description=Files of the units that have left a Flotilla cluster
DefaultDependencies=no
RequiresMountsFor=$kept
Before=sysinit.target
Wants=network-online.target
ConditionPathExists=!$files

[Service]
Type=oneshot
ExecStart=cp -aT $kept/files $files
EOF
  ln -sfn ../flotilla-kept.service "$etc"/sysinit.target.wants
}

# Puts files and secrets at their paths. A path may lie among the data, so those have to be in place.
install_paths() {
  local path
  for path in "$staged"/paths/*; do bash "$path/flotilla-paths.sh" install "${path##*/}" >&2; done
  # A repeated run must not find a part of the files.
  [ ! -d "$staged/paths" ] || mv -T "$staged"/paths{,.done}
  rm -rf "$staged/paths.done"
}

install_kept() {
  local path
  mkdir -p "$etc"/{multi-user,sysinit}.target.wants "$kept"/files
  [ "$staged" = "$kept" ] || for path in "$staged"/files/*; do
    rm -rf "$kept/files/${path##*/}"
    mv "$path" "$kept"/files
  done
  cp -a "$staged/units/." "$etc"
  for path in "$staged"/names/*; do ! is_launched "${path##*/}" || enable_kept "${path##*/}"; done
  ! grep -rqxE 'After=(flotilla-kept.service|network-online.target)' "$staged/units" || install_file_service
  sync -f "$etc" "$kept"
  for path in "$staged"/names/*; do
    unblock "${path##*/}"
    rm -rf "$kept/former/${path##*/}" "$etc/${path##*/}.d/zz-flotilla-kept.conf.former"
  done
}

start_kept() {
  local path launched=()
  mkdir -p "$files"
  # With cp -n, uutils would skip the whole directory because it exists.
  for path in "$kept"/files/*; do [ -e "$files/${path##*/}" ] || cp -a "$path" "$files"; done
  # A socket cannot start once its service runs.
  for path in "$staged"/names/*.socket "$staged"/names/*; do ! is_launched "${path##*/}" || launched+=("${path##*/}"); done
  [ ${#launched[@]} = 0 ] || systemctl start -- "${launched[@]}"
}
