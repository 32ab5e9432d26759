# shellcheck shell=bash
# servers.sh examine UNIT CONTAINER [job|server|tcp|udp] | report UNIT
set -euo pipefail
unit=$2
kind=${4:-}
notes=/run/flotilla-compose/${unit%.service}
job_script=/run/flotilla-files/$unit/flotilla-job.sh

fail() {
  echo "$1" >&2
  exit 1
}

show() { systemctl show -P "$1" "$unit"; }

# Whether a process of the unit accepts TCP connections, other than on loopback. Its network may also be that of other processes.
# Clients also have unconnected UDP sockets, so these count only if a UDP port is published.
listens() {
  local pid sockets states=0A
  [ "$kind" != udp ] || states='0A|07'

  while read -r pid; do
    # Podman's monitor reserves every published port. A process may end meanwhile.
    ! grep -qsx conmon "/proc/$pid/comm" || continue
    sockets=$(cat "/proc/$pid"/net/{tcp*,udp*} 2>/dev/null |
      awk -v states="$states" '$4 ~ states && $2 !~ /^(0+1000000|[0-9A-F]*7F):/ { print "socket:[" $10 "]" }') || continue
    if [ -n "$sockets" ] && grep -qxF "$sockets" < <(readlink "/proc/$pid"/fd/*); then return 0; fi
  done < <(find "/sys/fs/cgroup$(show ControlGroup)" -name cgroup.procs -path "*/$unit/*" -exec cat {} +)
  return 1
}

# Whether somebody has ended the container with Podman, which logs its events in the journal.
# Only the events since its creation count. They are not selected by date, because the clock may have been set back.
# A signal that asks for a reload or a report does not count.
was_stopped() {
  # podman stop omits its own event if the container is removed at once, but it usually logs the end or the removal.
  journalctl --quiet --boot --output=cat --output-fields=PODMAN_EVENT,_CMDLINE \
    PODMAN_TYPE=container "PODMAN_NAME=$1" PODMAN_EVENT={create,stop,kill,restart,died,remove} |
    awk '$0 == "create" { ends = 0 }
      /^(stop|kill|restart)$|^[^ ]*podman (container )?(stop|rm) / { ends++ }
      /^[^ ]*podman (container )?kill / && toupper($0 " ") ~ / (-S|--SIGNAL)[ =]?(SIG)?(HUP|USR[12]|WINCH|1|10|12|28) / { ends-- }
      END { exit ends <= 0 }'
}

case $1:$(show SubState) in
  examine:running)
    if listens; then : >"$notes/@server" && echo server; fi
    ;;
  examine:exited)
    if [ "$kind" != job ] && { [ "$kind" = server ] || [ -e "$notes/@server" ] || was_stopped "$3"; }; then
      [ -z "$(show Job)" ] || fail "systemd has a job for $unit, which a stop would cancel"
      : >"$notes/@ended"
      # As after a crash, the containers that require this one keep running.
      systemctl stop --job-mode=ignore-requirements "$unit"
    elif [ -e "$job_script" ] && [ -z "$(show Job)" ]; then
      # With a job of systemd, the container may have ended only because its project is stopping.
      sh "$job_script" complete
    fi
    ;;
  report:*)
    [ ! -e "$notes/@ended" ] || fail "The container has exited with status 0, but was meant to keep running"
    ;;
esac
