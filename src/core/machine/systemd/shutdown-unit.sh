#!/bin/bash
# The commands of flotilla-shutdown.service: "start" once in each boot, "stop" during the shutdown.
export LC_ALL=C
shopt -s globstar
delay_s=@DELAY_S@ run=@RUN_DIRECTORY@ self=@UNIT@

# By default logind waits 5 s, which is too short for a slow stop and a final backup. A longer setting is kept.
extend_delay() {
  local reply us
  reply=$(busctl get-property org.freedesktop.login1 /org/freedesktop/login1 \
    org.freedesktop.login1.Manager InhibitDelayMaxUSec) || return
  us=${reply#t }
  ((${#us} < 18 && us < delay_s * 1000000)) || return 0
  mkdir -p /run/systemd/logind.conf.d &&
    printf '[Login]\nInhibitDelayMaxSec=%s\n' "$delay_s" >/run/systemd/logind.conf.d/zz-flotilla.conf &&
    systemctl kill --kill-who=main --signal=HUP systemd-logind.service
}

has_exclusive_services() {
  grep -qsx 'populated 1' /sys/fs/cgroup{,/unified}/flotilla*.slice/**/*.service/cgroup.events
}

# If no other job is running, the remaining services are ordered after this unit and are waiting for it.
has_other_jobs() {
  systemctl list-jobs --no-legend --full | grep -vF " $self " | grep -qE ' running *$'
}

# A soft reboot keeps /run and the boot id, so the leader would take these units for started. Exclusive units keep their
# records: they start again in a new generation because their lease has ended.
reset_starts() {
  local record unit
  for record in "$run"/started/*; do
    unit=${record##*/}
    [[ -e $record && ! -e $run/gated/$unit ]] || continue
    echo 0 >"$record"
    rm -f "$run/starting/$unit"
  done
}

case $1 in
  start) extend_delay ;;
  stop)
    [ "$(systemctl is-system-running)" = stopping ] || exit 0
    while has_exclusive_services && has_other_jobs; do sleep 0.2; done
    reset_starts
    ;;
esac
