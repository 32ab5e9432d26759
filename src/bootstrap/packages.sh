#!/bin/sh
# packages.sh missing|install PACKAGE...: prints the packages that are not installed, or installs them.
set -eu
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin" DEBIAN_FRONTEND=noninteractive
verb=$1 policy=/usr/sbin/policy-rc.d mark='# Written by flotillactl bootstrap while it installs packages.'
shift

if command -v apt-get >/dev/null; then manager=apt
elif command -v dnf >/dev/null; then manager=dnf
else
  echo 'neither apt-get nor dnf is available' >&2
  exit 1
fi

is_installed() {
  if [ $manager = dnf ]; then rpm -q --whatprovides "$1" >/dev/null
  else [ "$(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]
  fi
}

enabled_units() { systemctl list-unit-files --no-legend --state=enabled --type=service,socket | cut -d' ' -f1; }

# The cluster runs the programs, and a packaged server would take their ports.
# shellcheck disable=SC2317 # The trap calls it.
finish() {
  ! grep -qsF "$mark" "$policy" || rm "$policy"
  for unit in $(enabled_units | grep -vxF "$before"); do
    case $unit in
      systemd-*) systemctl start "$unit" ;;
      *@.*) ;;
      *) systemctl -q disable --now "$unit" && echo "$unit" ;;
    esac
  done
}

if [ "$verb" = missing ]; then
  for package; do is_installed "$package" || echo "$package"; done
  exit
fi
before=$(enabled_units)
trap finish EXIT
# An installation that is cut off would leave the package database inconsistent.
trap '' HUP PIPE
log=$(mktemp)
if [ $manager = apt ]; then
  [ -e $policy ] || { printf '%s\n' '#!/bin/sh' "$mark" 'exit 101' >$policy && chmod 755 $policy; }
  # A broken source need not matter for these packages.
  apt-get -qq update >"$log" 2>&1 || :
  set -- apt-get -qq -y --no-install-recommends --no-remove -o DPkg::Lock::Timeout=300 install "$@"
else set -- dnf -q -y install "$@"
fi
status=0
"$@" >>"$log" 2>&1 </dev/null || status=$?
[ $status = 0 ] || tail -n 3 "$log" >&2
rm "$log"
exit $status
