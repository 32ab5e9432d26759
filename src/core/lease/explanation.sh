# shellcheck shell=bash disable=SC2154 # guard.sh sets the variables

# Logs why the units of the gates in $fenced_gates have stopped, where `systemctl status` shows it. It runs in the background after
# the fence, so that the fence never waits for the journal, and the message follows the unit's last output.
explain_fence() {
  local gate unit known message
  renice -n 0 -p "$BASHPID" >/dev/null
  mkdir -p "$D/explained" && exec 9<"$D/explained" && flock 9 || return
  for gate in "${fenced_gates[@]}"; do
    unit=${gate##*/}
    # Both guards come here.
    read -r known <"$D/explained/$unit" && [ "$known" = "$fenced_at" ] && continue
    echo "$fenced_at" >"$D/explained/$unit"
    for message in \
      "Stopped by Flotilla: no leader renewed this machine's lease, so the unit may run elsewhere by now." \
      "It returns once a majority of the members runs flotillad and can log in here over SSH." \
      "Run 'systemctl status flotillad' on each member. For a manual start, see \"When Flotilla is down\" in the manual."; do
      printf '%s\n' "MESSAGE=$message" "OBJECT_SYSTEMD_UNIT=$unit" PRIORITY=4 SYSLOG_IDENTIFIER=flotilla | logger --journald
    done
  done
}
