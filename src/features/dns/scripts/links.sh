export LC_ALL=C COLUMNS=60000
note() {
  local -n of=$2
  local said line
  said=$(resolvectl --no-pager "$1") || exit
  while read -r line; do
    [[ $line =~ ^Link\ ([0-9]+)\ \([^\)]*\):\ *(.*)$ ]] && of[${BASH_REMATCH[1]}]=${BASH_REMATCH[2]}
  done <<<"$said"
}
has() { [[ " ${domains[$1]} " == *" $2 "* ]]; }
settle() {
  local -A servers domains routes
  local wanted=$1 link domain rest
  note dns servers; note domain domains; note default-route routes
  for link in "${!domains[@]}"; do has "$link" '~.' && ! has "$link" '@MARK@' && wanted=no; done
  for link in "${!domains[@]}"; do
    rest=()
    for domain in ${domains[$link]}; do [[ $domain == '~.' || $domain == '@MARK@' ]] || rest+=("$domain"); done
    if [ "$wanted ${routes[$link]}" = 'yes yes' ]; then
      [ -z "${servers[$link]}" ] || has "$link" '@MARK@' || resolvectl domain "$link" "${rest[@]}" '~.' '@MARK@' || exit
    elif has "$link" '@MARK@'; then
      [ ${#rest[@]} -gt 0 ] || rest=('')
      resolvectl domain "$link" "${rest[@]}" || exit
    fi
  done
}
state() { stat -c '%n %z' /run/systemd/netif/links/* /run/systemd/resolve/netif/* 2>/dev/null; }
seen=none
for _ in {1..20}; do
  now=$(state)
  [ "$seen" != "$now" ] || break
  seen=$now
  settle "$1"
  sleep "${2:-0}" # A path unit misses the changes around the end of its service, so the service waits for quiet.
done
