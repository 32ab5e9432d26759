#!/bin/bash
# dns-records.sh watch|update: keeps the A and AAAA records of HOSTS equal to the working proxies.
# The template dns-records.service sets the variables, so they and the arguments must keep their names.
set -eu -o pipefail
cd "$RUNTIME_DIRECTORY"

has_certificate() {
  timeout 3 openssl s_client -connect "$1" -servername "$2" -no-CAfile </dev/null 2>/dev/null |
    openssl x509 -noout -checkend 0 >/dev/null 2>&1
}

# Prints the addresses at which visitors reach these proxies, which are given as HOST:PORT.
public_addresses() {
  local proxy address pair
  for proxy; do
    address=${proxy%:*}
    address=${address//[][]/}
    for pair in ${ADDRESSES:-$address=$address}; do
      [ "${pair%=*}" != "$address" ] || echo "${pair#*=}"
    done
  done | sort -u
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

publish() {
  local interpreter
  if [ -n "${SCRIPT:-}" ]; then
    # /run may be mounted with noexec.
    read -ra interpreter <<<"$(sed -n '1s/^#!//p' "$SCRIPT")"
    timeout -k 1 20 "${interpreter[@]:-sh}" "$SCRIPT" "$@"
  else
    update_message "$@" | timeout 10 nsupdate -v -k "$KEY"
  fi
}

update_host() {
  local host=$1 record=published/$1 proxy working addresses
  shift
  mapfile -t working < <(
    for proxy; do
      has_certificate "$proxy" "$host" && echo "$proxy" &
    done
  )
  # The CA must reach the proxies before any of them has a certificate.
  [ ${#working[@]} != 0 ] || working=("$@")
  [ ${#working[@]} = $# ] || touch incomplete
  mapfile -t addresses < <(public_addresses "${working[@]}")
  [ ! -e "$record" ] || [ "$(<"$record")" != "${addresses[*]}" ] || return 0
  # An update that reports a failure may still have been applied.
  rm -f "$record"
  publish "$host" "${addresses[@]}" 9>&- || return
  echo "${addresses[*]}" >"$record"
  echo "published $host: ${addresses[*]}"
}

update_all() {
  local listed proxy proxies=() host status=0
  read -ra listed <<<"$(sed -n 's/^PROXIES="\(.*\)"$/\1/p' "$UPSTREAMS")"
  if [ ${#listed[@]} = 0 ]; then
    echo "no proxy is running; the records are left unchanged"
    return 0
  fi
  for proxy in "${listed[@]}"; do
    if [ -n "$(public_addresses "$proxy")" ]; then
      proxies+=("$proxy")
    else
      echo "the proxy on ${proxy%:*} is not published; add its machine to the parameter addresses" >&2
    fi
  done
  [ ${#proxies[@]} != 0 ] || return 1
  for host in $HOSTS; do
    update_host "$host" "${proxies[@]}" && continue
    echo "could not update the records of $host (exit status $?)" >&2
    status=1
  done
  return $status
}

# The file "succeeded" is the unit's health check.
update() {
  flock 9
  mkdir -p published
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
      update || echo "trying again in 5 s" >&2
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
