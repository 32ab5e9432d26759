# shellcheck shell=bash
# starting-ports.sh refuse UNIT [ADDRESS]:PORT... | release UNIT
# Forwarded connections do not pass the input hook, so the container gets its own as soon as Podman's rules exist.
set -euo pipefail
# Rootless Podman accepts the connections itself.
[[ $EUID == 0 ]] && command -v nft >/dev/null || exit 0
table="inet flotilla-starting-${2//[^a-zA-Z0-9.-]/_}"

rules() {
  local item address port listeners destination
  for item; do
    address=${item%:*}
    port=${item##*:}
    # A program that already has the port keeps its clients.
    listeners=$(ss -Hltn "sport = :$port")
    [ -z "$listeners" ] || continue
    case $address in
      '' | 0.0.0.0 | ::) destination='' ;;
      *:*) destination="ip6 daddr $address" ;;
      *) destination="ip daddr $address" ;;
    esac
    # The port expires, because a fence may kill the step that releases it.
    echo "add set $table port$port { type inet_service; timeout 90s; elements = { $port }; }"
    echo "add rule $table input $destination tcp dport @port$port tcp flags & (syn | ack) == syn reject with tcp reset"
  done
}

{
  printf '%s\n' {add,delete}" table $table"
  if [ "$1" = refuse ]; then
    echo "add table $table { chain input { type filter hook input priority 0; }; }"
    rules "${@:3}"
  fi
} | nft -f -
