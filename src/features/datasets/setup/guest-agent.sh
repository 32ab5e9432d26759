#!/bin/sh
# guest-agent.sh plan|apply EXPECTED HOOK_TEXT: makes a qemu-guest-agent before 10.0 run fsfreeze-hook.sh. `plan` changes nothing.
# EXPECTED is not empty if cluster.toml gives the machine a pool in a file, or DRBD.
# It prints "changed", or "foreign ITS_HOOK OUR_HOOK" if the agent has a hook that does not run ours, or nothing.
PATH=$PATH:/usr/sbin:/sbin
umask 022
verb=$1 expected=$2 text=$3
configuration=/etc/qemu/qemu-ga.conf unit=qemu-guest-agent.service

command -v qemu-ga >/dev/null && qemu-ga --version | grep -qE 'Agent [0-9]\.' || exit 0
[ -n "$expected" ] || [ -e @POOL_DIRECTORY@.img ] || command -v drbdsetup >/dev/null || exit 0

# The distribution's hook runs the files of a directory in order. Others may have to write first, so ours is the last.
dispatcher=/etc/qemu/fsfreeze-hook
if [ -e /etc/qemu-ga/fsfreeze-hook ]; then dispatcher=/etc/qemu-ga/fsfreeze-hook configuration=/etc/qemu-kvm/qemu-ga.conf; fi
hook=$dispatcher.d/zz-flotilla
# Exists from a change of the configuration until the agent has read it.
pending=/run/flotilla-guest-agent

change() {
  [ "$verb" = plan ] || "$@"
  echo changed
}

install_hook() {
  mkdir -p "${hook%/*}"
  printf %s "$text" >"$hook~"
  chmod 755 "$hook~"
  durable_rename "$hook~" "$hook"
}

# An option of the running agent overrides the configuration file.
active_hook() {
  pid=$(systemctl show --property MainPID --value $unit)
  {
    [ ! -e "$configuration" ] || sed -n 's/^[[:space:]]*fsfreeze-hook[[:space:]]*=[[:space:]]*//p' "$configuration"
    [ "$pid" = 0 ] || tr '\0' '\n' <"/proc/$pid/cmdline" | sed -nE "s#^(-F|--fsfreeze-hook)\$#-F$dispatcher#; s/^(-F|--fsfreeze-hook=)//p"
  } | tail -n 1
}

with_hook() {
  [ ! -e "$configuration" ] || cat "$configuration" || return
  printf '\n# Added by flotillactl bootstrap.\n[general]\nfsfreeze-hook=%s\n' "$hook"
}

# The dispatcher stays disabled, because its other files have never run.
enable_hook() {
  touch $pending
  mkdir -p "${configuration%/*}"
  durable_write "$configuration" with_hook
}

restart_agent() {
  systemctl try-restart $unit
  rm $pending
}

printf %s "$text" | cmp -s - "$hook" || change install_hook
active=$(active_hook)
case $active in
  '') change enable_hook ;;
  "$hook" | "$dispatcher") ;;
  *) grep -qsF "$hook" "$active" || echo "foreign $active $hook" ;;
esac
[ ! -e $pending ] || change restart_agent
