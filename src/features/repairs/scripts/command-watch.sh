# shellcheck shell=bash
# Ends the transient unit of command.sh when its client or its permission is gone, and cleans up. Without a terminal, sshd sends
# no signal when the connection closes.
# Arguments: NAME KIND SERVICE SCRIPT_PID SSHD_PID|'' SSH_CLIENT [FILE...]. The files are those that the service asserts, such as its gate.
name=$1 kind=$2 service=$3 script=$4 sshd=$5 asserted=("${@:7}")
read -r address port _ <<<"$6"
unit=$name.service groups=() silence=@SILENCE_S@ grace=5

# A client acknowledges the output, and sends keepalive messages when there is none. A connection that ss does not list is not judged.
checked=0
is_connected() {
  local ages='lastrcv:([0-9]+) lastack:([0-9]+)'
  [[ -e /proc/$script && -e /proc/$sshd ]] || return
  [ "$port" ] && ((SECONDS > checked)) || return 0
  checked=$SECONDS
  [[ ! $(ss -Htin state established dst "[${address%\%*}]:$port") =~ $ages ]] ||
    ((BASH_REMATCH[1] < silence * 1000 || BASH_REMATCH[2] < silence * 1000))
}

# A service that has failed loses its gate without a stop. Another may have become exclusive after command.sh read it.
is_permitted() {
  local file
  for file in "${asserted[@]}"; do [ -e "$file" ] || return; done
  file=@UNITS@/$service.d/zz-flotilla.conf
  [[ ${#asserted[@]} != 0 || ! -e $file || $(<"$file") != *=@RUN@/* ]]
}

# podman exec leaves its process running when it ends. That process is a child of conmon, and leads a process group.
signal_container() {
  local pid child children cgroup
  [ "$kind" = container-exec ] || return 0
  cgroup=$(systemctl show -P ControlGroup "$unit")
  [ -z "$cgroup" ] || while read -r pid; do
    [ "$(<"/proc/$pid/comm")" = conmon ] || continue
    read -ra children <"/proc/$pid/task/$pid/children"
    for child in "${children[@]}"; do groups+=("-$child"); done
  done <<<"$(<"/sys/fs/cgroup$cgroup/cgroup.procs")"
  [ ${#groups[@]} = 0 ] || kill "-$1" -- "${groups[@]}"
} 2>/dev/null # Any of these processes may have ended.

end_command() {
  local until=$((SECONDS + grace))
  if is_permitted && systemctl -q is-active "$unit"; then
    signal_container TERM
    systemctl kill --signal=TERM "$unit"
    while ((SECONDS < until)) && systemctl -q is-active "$unit" && is_permitted; do sleep 0.1; done
  fi
  signal_container KILL
  systemctl stop "$unit" 2>/dev/null # It may not exist yet.
}

while is_connected && is_permitted; do sleep 0.25; done
# The script may still be about to start the unit.
for _ in {1..20}; do
  end_command
  [ -e "/proc/$script" ] || break
  sleep 0.25
done
rm -r "@UNITS@/$unit.d"
end_command
rm -rf "/var/tmp/${name:?}" # The temporary copy of cp.
remove_container() { podman rm --force --ignore --time=0 --volumes "$name" >/dev/null; }
# If conmon was killed, the first attempt may only bring Podman's records up to date.
[ "$kind" != container-run ] || remove_container || remove_container
