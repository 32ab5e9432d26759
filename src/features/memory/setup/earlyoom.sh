#!/bin/sh
# earlyoom.sh plan|apply DROP_IN_TEXT: runs earlyoom with this drop-in. With an empty text, it stops an earlyoom that has
# Flotilla's drop-in, and leaves any other alone. It prints "changed" or nothing. `plan` changes nothing.
set -eu
umask 022
verb=$1 text=$2
unit=earlyoom.service file=@DROP_IN@

is_current() {
  printf %s "$text" | cmp -s - "$file" && systemctl -q is-enabled $unit && systemctl -q is-active $unit
}

start() {
  mkdir -p "${file%/*}"
  durable_write "$file" printf %s "$text"
  systemctl -q enable $unit
  sync -f /etc
  systemctl restart $unit

  # The program tests its permissions after systemd has reported the start.
  sleep 1
  if ! systemctl -q is-active $unit; then
    journalctl -q -o cat -n 3 -u $unit >&2
    exit 1
  fi
}

stop() {
  # The package may have been removed.
  if systemctl -q is-enabled $unit || systemctl -q is-active $unit; then systemctl -q disable --now $unit; fi
  rm "$file"
  rmdir --ignore-fail-on-non-empty "${file%/*}"
  sync -f /etc
  systemctl daemon-reload
}

if [ -n "$text" ]; then
  ! is_current 2>/dev/null || exit 0
  [ "$verb" = plan ] || start
else
  [ -e "$file" ] || exit 0
  [ "$verb" = plan ] || stop
fi
echo changed
