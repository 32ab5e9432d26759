# shellcheck shell=sh
# pruned.sh PODMAN network|volume create --ignore OPTION... NAME: runs that command if the network or volume no longer exists.
set -eu
unset NOTIFY_SOCKET
for name; do :; done
# A new network may get another subnet, so the containers must not ask for their former addresses; see compose.sh.
notes=/run/flotilla-compose/@$name
# Looking for the network's file is much faster than starting Podman.
if ! { [ "$2" = network ] && [ -s "/etc/containers/networks/$name.json" ]; } && ! "$1" "$2" exists "$name"; then
  if [ "$2" = network ] && [ -d "$notes" ]; then rm -f "$notes"/* && touch "$notes/.created"; fi
  "$@" >/dev/null
fi
recalled=${RUNTIME_DIRECTORY:-/nonexistent}/@addresses
if [ -e "$notes/.created" ] && [ -e "$recalled" ]; then
  find "$recalled" ! -newer "$notes/.created" -exec sed -i 's/=.*/=/' {} +
fi
