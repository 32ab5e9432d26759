# shellcheck shell=bash disable=SC2034 # The scripts that follow use the variables.
# The paths and functions that the scripts of this directory and uninstall.sh share.
set -euo pipefail
shopt -s nullglob
export LC_ALL=C
umask 022
units=@UNIT_DIRECTORY@ files=@FILES_DIRECTORY@ run=@RUN_DIRECTORY@ kept=/var/lib/flotilla-kept etc=/etc/systemd/system
# A drop-in in this directory blocks the unit of a package. The cluster's drop-in in /run has the same name, and so replaces it.
blocks=/usr/local/lib/systemd/system
# The scripts of a package start only enabled units. A link in this directory counts as that, although nothing starts the target.
links=$units/flotilla-adopted.target.wants

# fail [CODE] MESSAGE. The functions of layout.sh give a code.
fail() {
  echo "${!#}" >&2
  exit 1
}

# packaged_file UNIT prints the path of the unit's file, or of its template's, in a package.
packaged_file() {
  local path
  for path in {/usr/local,/usr,}/lib/systemd/system/"$1" {/usr/local,/usr,}/lib/systemd/system/"${1/@*./@.}"; do
    [ ! -f "$path" ] || { echo "$path" && return; }
  done
  return 1
}

# runs_from_package UNIT
runs_from_package() {
  local shown
  shown=$(systemctl show -p ActiveState,FragmentPath -- "$1") || fail "systemctl cannot show $1"
  [[ $shown != *ActiveState=@(inactive|failed)* && $shown != *FragmentPath=/run/* ]]
}

# Prints the names of the blocked units.
blocked_units() {
  local path
  for path in "$blocks"/*.d/zz-flotilla.conf; do basename "${path%.d/*}"; done
}

unblock() {
  rm -f "$blocks/$1.d/zz-flotilla.conf" "$links/$1"
  [ ! -d "$blocks/$1.d" ] || rmdir --ignore-fail-on-non-empty "$blocks/$1.d"
}

# Whether a generator or a package has enabled the unit, as for Debian's PostgreSQL clusters. `systemctl disable` leaves such links.
cannot_be_disabled() {
  local path
  for path in "${units%/*}"/generator*/*.{wants,requires} {/usr/local,/usr,}/lib/systemd/system/*.{wants,requires}; do
    [ ! -e "$path/$1" ] || return 0
  done
  return 1
}

# The service's data are not on this machine, or not at their path. If it stayed enabled, the next boot would start it without them.
disable_and_unblock() {
  if packaged_file "$1" >/dev/null; then systemctl -q --no-reload disable -- "$1" && sync -f $etc || return; fi
  ! cannot_be_disabled "$1" || return 0
  unblock "$1"
}
