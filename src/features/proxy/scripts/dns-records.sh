#!/bin/bash
# dns-records.sh watch|update: keeps the A and AAAA records of HOSTS equal to the working proxies.
# The template dns-records.service sets the variables, so they and the arguments must keep their names.
set -eu -o pipefail
cd "$RUNTIME_DIRECTORY"

has_certificate() {
  timeout 3 openssl s_client -connect "$1" -servername "$2" -no-CAfile </dev/null 2>/dev/null |
    openssl x509 -noout -checkend 0 >/dev/null 2>&1
}

# Prints a variable of the file that the leader writes.
supplied() {
  sed -n "s/^$1=\"\(.*\)\"\$/\1/p" "$UPSTREAMS"
}

# paired_addresses PAIRS PROXY: prints the addresses that are paired with the machine of a proxy, which is given as HOST:PORT.
paired_addresses() {
  local machine=${2%:*} pair
  for pair in $1; do
    [ "${pair%=*}" != "${machine//[][]/}" ] || echo "${pair#*=}"
  done
}

# Prints nothing if the lookup fails. /etc/hosts may map the machine's own name to loopback, which is no answer either.
resolve() {
  timeout 10 getent ahosts "$1" | awk '$2 == "STREAM" && $1 !~ /^(127\.|::1$)/ { print $1 }' || true
}

# Prints the addresses in the cluster of these proxies.
cluster_addresses() {
  local proxy machine
  for proxy; do
    machine=${proxy%:*}
    if [[ $machine =~ ^[0-9.]+$|: ]]; then
      echo "${machine//[][]/}"
    else
      resolve "$machine" | grep . || echo "the proxy on $machine is not published, because that name has no address here" >&2
    fi
  done
}

# A filter that omits the networks of util/networks.ts.
only_public() {
  grep -viE '^(10|127|192\.168|169\.254|172\.(1[6-9]|2[0-9]|3[01])|100\.(6[4-9]|[7-9][0-9]|1[01][0-9]|12[0-7]))\.|^(f[cd]..:|fe[89ab].:|::1$|$)' || true
}

# ask_server HOST OPTION...: prints the addresses that SERVER has for the host. Fails unless it answers both questions.
ask_server() {
  local host=$1 answer
  shift
  answer=$(dig "$@" +tcp +time=3 +tries=1 +noall +comments +answer "@$SERVER" -p "$PORT" "$host." A "$host." AAAA 2>&1) || return
  [ "$(grep -cE 'status: (NOERROR|NXDOMAIN)' <<<"$answer")" = 2 ] || return
  awk '$4 == "A" || $4 == "AAAA" { print $5 }' <<<"$answer"
}

# Prints the addresses that a host has now. Fails if they are unknown.
present_addresses() {
  local host=$1 error
  # The key may select a view of the zone. A server need not answer queries, with or without it.
  if [ -n "${SERVER:-}" ] && { ask_server "$host" -k "$KEY" || ask_server "$host"; }; then
    return 0
  fi

  resolve "$host." | grep . && return

  # Unlike getent, bash tells a missing name from a failed lookup. Opening a UDP socket sends nothing.
  error=$(LC_ALL=C timeout 10 bash -c ": </dev/udp/$host./9" 2>&1) || true
  [[ $error =~ "not known"|"No address" ]]
}

# Whether the top-level domain is reserved or customary for private networks (RFC 6762, RFC 8375).
is_lan_name() {
  [[ ${1,,} =~ \.(internal|intranet|private|corp|home|lan|local|localdomain|localhost|home\.arpa)$ ]]
}

# Whether lookups fail because the machine is not set up for the internet, as opposed to a failure of its resolver.
is_isolated() {
  local routes servers
  [ -z "$(supplied PUBLIC_ADDRESSES)" ] || return
  routes=$(ip route show table all) || return

  # 127.0.0.53 is systemd-resolved, which lists its own servers in the second file.
  servers=$(cat /etc/resolv.conf /run/systemd/resolve/resolv.conf 2>/dev/null | awk '$1 == "nameserver" && $2 != "127.0.0.53"') || true
  [ -z "$servers" ] || ! grep -q ^default <<<"$routes"
}

# Whether the cluster's addresses belong to a mesh, which only its machines can reach.
has_mesh() {
  [[ $(ip route show table all) = *' dev flmesh '* ]]
}

# Prints the public addresses that a host has, or had before its records were deleted. Fails if it may have some, but they are unknown.
public_records() {
  local host=$1 present
  if is_lan_name "$host"; then
    return 0
  fi

  if present=$(present_addresses "$host"); then
    # The answer is kept, because someone may delete the records, or the machine may lose its route or its name server.
    [ -z "$present" ] || only_public <<<"$present" >"public/$host"
    [ ! -e "public/$host" ] || only_public <"public/$host"
  elif [ ! -s "public/$host" ] && is_isolated; then
    echo "cannot look up $host; it is taken for a site on a LAN, because this machine has no default route or no name server" >&2
  else
    echo "cannot look up $host, whose records may be public; correct the machine's resolver, or set the parameter addresses" >&2
    return 1
  fi
}

# visitor_addresses HOST PROXY...: prints the addresses at which the host's visitors reach these proxies. Without ADDRESSES, the
# present records show whether the site is on a LAN or on the internet. A mesh is no LAN, except for a name that says so.
visitor_addresses() {
  local host=$1 proxy own present public='' found
  shift
  if [ -n "${ADDRESSES:-}" ]; then
    for proxy; do
      paired_addresses "$ADDRESSES" "$proxy"
    done
    return 0
  fi

  own=$(cluster_addresses "$@")
  [ -n "$own" ] || return
  if [ "$(only_public <<<"$own")" = "$own" ]; then
    echo "$own"
    return 0
  fi

  present=$(public_records "$host") || return
  if [ -z "$present" ] && { is_lan_name "$host" || ! has_mesh; }; then
    echo "$own"
    return 0
  fi

  for proxy; do
    found=$({ cluster_addresses "$proxy" && paired_addresses "$(supplied PUBLIC_ADDRESSES)" "$proxy"; } | only_public)
    # A firewall may not admit IPv6 if the site has not used it.
    [[ $present = *:* ]] || found=$(sed /:/d <<<"$found")
    [ -n "$found" ] || echo "the proxy on ${proxy%:*} is not published, because its public address is unknown" >&2
    public+=${found:+$found$'\n'}
  done

  if [[ -z $public && -z $present ]]; then
    echo "the visitors of $host cannot reach the mesh, and no public IPv4 address is known; list the addresses to publish in the parameter addresses" >&2
    return 1
  fi

  if [[ -z $public || ($present = *.* && $public != *.*) ]]; then
    echo "$host has public records, but the proxies' addresses are private; list the addresses to publish in the parameter addresses" >&2
    return 1
  fi
  printf %s "$public"
}

# The server applies all changes of one message together.
update_message() {
  local host=$1 address type
  shift
  echo "server $SERVER $PORT"
  # The server would silently ignore addresses for an alias.
  echo "prereq nxrrset $host CNAME"
  echo "delete $host A"
  echo "delete $host AAAA"
  for address; do
    type=A
    [[ $address != *:* ]] || type=AAAA
    echo "add $host $TTL $type $address"
  done
  echo send
}

# A script must ask for this, because it may rewrite the whole zone for each host.
is_concurrent() {
  [ -n "${SCRIPT:-}" ] && grep -qx '# flotilla: concurrent' "$SCRIPT"
}

publish() {
  local interpreter limit=20
  ! is_concurrent || limit=60
  if [ -n "${SCRIPT:-}" ]; then
    # /run may be mounted with noexec.
    read -ra interpreter <<<"$(sed -n '1s/^#!//p' "$SCRIPT")"
    timeout -k 1 "$limit" "${interpreter[@]:-sh}" "$SCRIPT" "$@"
  else
    update_message "$@" | timeout 10 nsupdate -v -k "$KEY"
  fi
}

# Providers limit the number of requests. The same addresses are therefore sent again only after half of the time for which they
# have been refused, or after two minutes.
publish_with_backoff() {
  local host=$1 record=refused/$1 now since due addresses='' pause
  shift
  now=$(cut -d. -f1 /proc/uptime)
  [ ! -e "$record" ] || read -r since due addresses <"$record"
  [ "$addresses" = "$*" ] || since=$now due=$now
  ((now >= due)) || return 1

  publish "$host" "$@" && rm -f "$record" && return
  echo "could not update the records of $host (exit status $?)" >&2
  pause=$(((now - since) / 2))
  echo "$since $((now + (pause < 120 ? pause : 120))) $*" >"$record"
  return 1
}

update_host() {
  local host=$1 record=published/$1 proxy working inputs addresses
  shift
  mapfile -t working < <(
    for proxy; do
      has_certificate "$proxy" "$host" && echo "$proxy" &
    done
  )
  # The CA must reach the proxies before any of them has a certificate.
  [ ${#working[@]} != 0 ] || working=("$@")
  [ ${#working[@]} = $# ] || touch incomplete
  inputs=$(printf '%s\n' "${working[@]}" | sort && supplied PUBLIC_ADDRESSES)
  [ ! -e "$record" ] || [ "$(<"$record")" != "$inputs" ] || return 0
  # An update that reports a failure may still have been applied.
  rm -f "$record"
  mapfile -t addresses < <(visitor_addresses "$host" "${working[@]}" 9>&- | sort -u)
  [ ${#addresses[@]} != 0 ] || { echo "could not update the records of $host" >&2 && return 1; }
  publish_with_backoff "$host" "${addresses[@]}" 9>&- || return
  echo "$inputs" >"$record"
  echo "published $host: ${addresses[*]}"
  [ ${#working[@]} = $# ] || echo "only ${#working[@]} of $# proxies answer this machine with a certificate for $host" >&2
}

update_all() {
  local listed proxy proxies=() host pid pids=() status=0
  read -ra listed <<<"$(supplied PROXIES)"
  if [ ${#listed[@]} = 0 ]; then
    echo "no proxy is running; the records are left unchanged"
    return 0
  fi
  for proxy in "${listed[@]}"; do
    if [ -z "${ADDRESSES:-}" ] || [ -n "$(paired_addresses "$ADDRESSES" "$proxy")" ]; then
      proxies+=("$proxy")
    else
      echo "the proxy on ${proxy%:*} is not published; add its machine to the parameter addresses" >&2
    fi
  done
  [ ${#proxies[@]} != 0 ] || return 1
  for host in $HOSTS; do
    if is_concurrent; then
      update_host "$host" "${proxies[@]}" &
      pids+=($!)
    else
      update_host "$host" "${proxies[@]}" || status=1
    fi
  done
  for pid in "${pids[@]}"; do
    wait "$pid" || status=1
  done
  return $status
}

# The file "succeeded" is the unit's health check.
update() {
  flock 9
  mkdir -p published public refused
  # Publishing again undoes a manual change, or a late request of the machine on which this unit ran before.
  find published -type f -mmin +10 -delete
  rm -f incomplete
  if update_all; then
    touch succeeded
  else
    rm -f succeeded
    return 1
  fi
} 9>lock

watch() {
  local due=0
  while :; do
    if [ -e incomplete ] || [ ! -e succeeded ] || ((SECONDS >= due)); then
      # A failure is logged, and fails the health check.
      update || true
      due=$((SECONDS + 60))
    fi
    sleep 5
  done
}

# Without it, every proxy would seem to lack its certificate.
hash openssl
case $1 in
watch) watch ;;
update) update ;;
esac
