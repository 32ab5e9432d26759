#!/bin/bash
# retire.sh FORMER [SUCCESSOR]: takes the machine from cluster FORMER, which a rescue has replaced, and waits until its exclusive
# units have stopped. Its lease may be endless, so this script ends it. Cluster SUCCESSOR may register afterwards.
set -eu
shopt -s nullglob
former=$1
successor=${2:-retired}
run=@RUN_DIRECTORY@
given_up=@GIVEN_UP_DIRECTORY@

# The session of any other cluster ends before its next command.
register() {
  echo "$1 0 0" >"$run/epoch.new"
  mv "$run/epoch.new" "$run/epoch"
}

fence() {
  local uptime class file quiet=0
  read -r uptime _ </proc/uptime
  # The deadline is written repeatedly, because a last renewal may be under way.
  while ((quiet < 5)); do
    quiet=$((quiet + 1))
    for class in "$run" "$run"/delay-*; do
      [ ! -e "$class/deadline" ] || echo "${uptime/./}" >"$class/deadline"
      for file in "$class"/{valid,held,fence.a,fence.b}; do
        [ ! -s "$file" ] || quiet=0
      done
    done
    if ((SECONDS > 90)); then
      echo "the lease guards have not stopped the exclusive units; reboot the machine" >&2
      exit 1
    fi
    sleep 0.2
  done
}

install -d -m 700 "$run"
exec 9>>"$run/lock"
flock -w 30 9
owner=$former
[ ! -e "$run/epoch" ] || read -r owner _ <"$run/epoch"
# A machine that another cluster has adopted runs the units of that cluster.
if [[ $owner == "$former" || $owner == retired ]]; then
  register retired
  fence
  register "$successor"
fi

# These come last, because a full disk must not prevent the fence.
mkdir -p "$given_up"
echo "$successor" >"$given_up/$former"
systemctl disable --quiet --no-reload flotillad.service
sync -f "$given_up"
