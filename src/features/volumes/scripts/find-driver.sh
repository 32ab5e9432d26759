read -r FLOTILLA_MACHINE </etc/machine-id
read -r FLOTILLA_BOOT </proc/sys/kernel/random/boot_id
export FLOTILLA_MACHINE FLOTILLA_BOOT

for program in "/etc/flotilla/drivers/$driver" "/run/flotilla-files/$mount/$driver" "$shipped" ""; do
  [ -f "$program" ] && break
done
interpreter=(/bin/bash) first=
[ "$program" ] && read -r first <"$program" # /run may be mounted noexec
case $first in
  '#!'*) read -r -a interpreter <<<"${first#'#!'}" ;;
  $'\x7fELF'*) interpreter=() ;;
esac
case ${interpreter[0]##*/} in             # a mistake in a script would end it with 2, as "no such volume" does
  bash | sh | dash) broken=$([ -z "$program" ] || "${interpreter[0]}" -n "$program" 2>&1 | head -n 1) ;;
esac
