#!/bin/sh
# packages.sh missing|install PACKAGE...: prints the packages that are not installed, or installs them.
set -eu
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin" DEBIAN_FRONTEND=noninteractive
verb=$1 wait_s=@LOCK_WAIT_S@ policy=@POLICY_FILE@ mark='# Written by flotillactl bootstrap while it installs packages.'
shift
# The file lists the new packages of an installation until that is complete and on the disk.
pending=@PENDING_FILE@ interrupted=''
[ ! -e "$pending" ] || interrupted=$(cat "$pending")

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

# Whether this run installed the package of a unit. Another installer, such as cloud-init, may have run while this one waited.
# shellcheck disable=SC2317 # The trap calls it.
is_ours() {
  if [ "$manager" = dnf ]; then
    owner=$(rpm -qf --qf '%{NAME}' "/usr/lib/systemd/system/$1") && cut -d' ' -f1,2 "$log" | grep -qxF " $owner"
  else
    owner=$(dpkg-query -S "*/systemd/system/$1" 2>/dev/null | sed -n '1s/[:,].*//p')
    [ -n "$owner" ] || return
    echo "$interrupted" | grep -qxF "$owner" && return
    ! echo "$before" | grep -qxF "$1" && sed -n 's/^Unpacking \([^ :]*\).*/\1/p' "$log" | grep -qxF "$owner"
  fi
}

# Runs apt-get, and waits while another program holds one of its locks. apt-get itself can wait only for the lock of dpkg.
run_apt() {
  until apt-get -qq "$@" >"$log" 2>&1 </dev/null; do
    grep -q '^E: Could not get lock' "$log" && [ "$(date +%s)" -lt "$deadline" ] || return 1
    sleep 1
  done
}

# The cluster runs the programs, and a packaged server would take their ports.
# shellcheck disable=SC2317 # The trap calls it.
finish() {
  status=$? ignored=$before
  [ -z "$interrupted" ] || ignored=''
  ! grep -qsF "$mark" "$policy" || rm "$policy"
  for unit in $(enabled_units | grep -vxF "$ignored"); do
    is_ours "$unit" || continue
    case $unit in
      systemd-*) systemctl start "$unit" ;;
      # It is no server, and runs only with firewalld.
      netavark-firewalld-reload.service) ;;
      *@.*) ;;
      *) systemctl -q disable --now "$unit" && echo "$unit" ;;
    esac
  done
  rm "$log"
  sync -f /etc /usr /var
  if [ "$status" = 0 ] || [ -z "$interrupted" ]; then rm -f "$pending" && sync -d "${pending%/*}"; fi
}

if [ "$verb" = missing ]; then
  for package; do
    if [ -n "$interrupted" ] || ! is_installed "$package"; then echo "$package"; fi
  done
  exit
fi
before=$(enabled_units)
log=$(mktemp)
trap finish EXIT
# An installation that is cut off would leave the package database inconsistent.
trap '' HUP PIPE
update_errors=
if [ $manager = apt ]; then
  # The variable confines the policy to this installation.
  export FLOTILLA_INSTALLING=1
  # shellcheck disable=SC2016 # The policy expands it.
  [ -e "$policy" ] || { printf '%s\n' '#!/bin/sh' "$mark" '[ -z "$FLOTILLA_INSTALLING" ] || exit 101' >"$policy.new" &&
    chmod 755 "$policy.new" && durable_rename "$policy.new" "$policy"; }
  deadline=$(($(date +%s) + wait_s))
  # A broken source need not matter for these packages.
  run_apt update || update_errors=$(tail -n 2 "$log")
  if [ -n "$interrupted" ]; then
    # dpkg fails for packages whose dependencies are not unpacked yet. The installation below reports what neither could repair.
    dpkg --configure -a >"$log" 2>&1 </dev/null || true
    run_apt -y --no-install-recommends --no-remove --fix-broken install || true
  elif run_apt --simulate --no-install-recommends install "$@"; then
    durable_write "$pending" sed -n 's/^Inst \([^ :]*\)[^ ]* (.*/\1/p' "$log"
  fi
  # After an interruption, the arguments include packages that were installed before, and whose programs may be running.
  run_apt -y --no-install-recommends --no-remove --no-upgrade -o DPkg::Lock::Timeout="$wait_s" install "$@" && exit
else dnf -y install "$@" >"$log" 2>&1 </dev/null && exit
fi
[ -z "$update_errors" ] || echo "$update_errors" >&2
tail -n 3 "$log" >&2
exit 1
