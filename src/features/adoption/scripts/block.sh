# shellcheck shell=bash disable=SC2154 # common.sh precedes this script.
# block.sh add|only UNIT...: stops the packages' own units of these names, and keeps them from starting, also after a boot and if
# the package is installed later. `only` also releases all other units. Prints the units that it has stopped.
verb=$1
shift
is_changed='' running=()

# Unlike a mask, this lets the cluster's unit start. Unlike an assertion, it does not make the scripts of a package fail.
print_block() {
  printf '%s\n' '# A Flotilla cluster has adopted this unit, and starts it on the machine that has its data.' '[Unit]' \
    "ConditionPathExists=$run/only-the-cluster-starts-this-unit"
  [[ $unit == *.service ]] || return 0
  # A process that outlived the stop would write to the original files while the cluster's service uses their copy.
  printf '%s\n' '[Service]' SendSIGKILL=yes
  [[ $(systemctl show -P KillMode -- "$unit") != @(process|none) ]] || echo KillMode=control-group
}

# The settings and files of a unit that was handed back would be added to the cluster's. An undo brings them back.
retire_kept() {
  if [ -e "$kept/files/$unit" ]; then
    rm -rf "${files:?}/$unit" "$kept/former/$unit"
    mkdir -p "$kept/former"
    mv "$kept"/{files,former}/"$unit"
  fi
  mv "$etc/$unit.d"/zz-flotilla-kept.conf{,.former}
}

for unit; do
  block=$blocks/$unit.d/zz-flotilla.conf
  if [ ! -s "$block" ]; then
    mkdir -p "${block%/*}"
    durable_write "$block" print_block
    sync -d "$blocks" "${blocks%/*}" "${blocks%/*/*}"
    is_changed=yes
  # An earlier run may have been interrupted.
  elif [ "$(systemctl show -P NeedDaemonReload -- "$unit")" = yes ]; then is_changed=yes
  fi
  mkdir -p "$links"
  ln -sfn "../$unit" "$links/$unit"
  [ ! -e "$etc/$unit.d/zz-flotilla-kept.conf" ] || retire_kept
done

[ "$verb" != only ] || for unit in $(blocked_units); do
  # hand-back.sh releases a unit only when its data are in place.
  if [[ " $* " == *" $unit "* ]] || compgen -G "$kept/leaving/*/names/$unit" >/dev/null; then continue; fi
  disable_and_unblock "$unit"
  [ -e "$blocks/$unit.d/zz-flotilla.conf" ] || is_changed=yes
done

[ -z "$is_changed" ] || systemctl daemon-reload
for unit; do ! runs_from_package "$unit" || running+=("$unit"); done
[ ${#running[@]} != 0 ] || exit 0
systemctl stop -- "${running[@]}"
printf '%s\n' "${running[@]}"
