#!/bin/bash
# seed.sh INSTANCE GENERATION SECRET_FILE PROGRAM VARIABLE=VALUE...
#
# Stages the latest snapshot for a new replica set, and prints "running", "empty" or the snapshot's ID. The work is done by a
# transient unit, so that a new leader finds it under way. It ends with the instance.
set -euo pipefail
instance=$1 description="First restore of $1, generation $2" secret=$3 program=$4
shift 4
unit=seed-${instance/@/-}
output=/run/flotilla-restore/$unit

property() { systemctl show -P "$1" -- "$unit"; }

discard() {
  case $(property ActiveState) in inactive | failed) ;; *) systemctl stop -- "$unit" ;; esac
  [ "$(property ActiveState)" != failed ] || systemctl reset-failed -- "$unit"
  rm -f "$output"
}

if [ "$(property Description)" != "$description" ]; then
  discard
  install -D -m 600 /dev/null "$output"
  # shellcheck disable=SC2016 # systemd would expand the variables of a program in an argument
  systemd-run --quiet --unit="$unit" --description="$description" --remain-after-exit -p "PartOf=$instance" \
    -p "EnvironmentFile=$secret" -p "StandardOutput=append:$output" -p TimeoutStopSec=5 "${@/#/--setenv=}" \
    --setenv="SCRIPT=$program" /bin/sh -ec 'eval "$SCRIPT"' backup stage_latest
fi
while [ "$(property SubState)" = running ]; do
  ((SECONDS < 10)) || { echo running && exit; }
  sleep 0.3
done
trap discard EXIT
[ "$(property SubState)" = exited ] && sed -n '$s/^staged: //p' "$output" | grep . && exit
systemd-cat --identifier=flotilla-seed <"$output"
tail -n 20 "$output"
exit 1
