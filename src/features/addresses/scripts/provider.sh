#!/bin/bash
# provider.sh assign|check ADDRESS [INTERFACE], with lines of NAME=VALUE on standard input.
#   assign  routes the address to this machine, unless it is routed here already
#   check   tells whether assign could succeed, and changes nothing; prints what it could not check
# A failure prints one line, which contains no credentials, and exits with 1.
#
# The provider's part defines these functions:
#   prepare  finds the address and this machine at the provider
#   locate   sets $state to here, elsewhere or pending
#   assign   requests the move, and sets $reason if the provider is busy
#   check    fails if the provider would refuse the move
verb=$1 address=$2 interface=$3
PATH=$PATH:/usr/local/bin:/snap/bin
secrets=() pauses=0 state='' reason='' endpoint='' token=''
if [ "$verb" = check ]; then limit=8; else limit=45; fi

fail() {
  local message=$1 secret
  for secret in "${secrets[@]}"; do message=${message//"$secret"/[secret]}; done
  message=${message//[[:cntrl:]]/ }
  echo "${message:0:400}"
  exit 1
}

# The file is not sourced, because the shell would quote a malformed line in its error message.
read_settings() {
  local line name value number=0
  local assignment="^(export +)?([A-Za-z0-9_]+) *= *[\"']?([^\"'[:space:]]*)[\"']?( +#.*)? *$"
  while read -r line || [ "$line" ]; do
    line=${line%$'\r'} number=$((number + 1))
    [[ $line && $line != '#'* ]] || continue
    [[ $line =~ $assignment ]] || fail "line $number of the secret is not NAME=VALUE"
    name=${BASH_REMATCH[2]} value=${BASH_REMATCH[3]}
    case ${name^^} in *TOKEN | *KEY | HTTPS_PROXY) secrets+=("$value") ;; esac
    case ${name^^} in HCLOUD_* | DIGITALOCEAN_* | AWS_* | HTTPS_PROXY | NO_PROXY) export "$name=$value" ;; esac
  done
}

require() {
  local program
  for program; do command -v "$program" >/dev/null || fail "$program is not installed"; done
}

# pause [SECONDS]: waits before another attempt, or fails with $reason if there is no time for one.
pause() {
  local seconds=${1:-$((1 + pauses++ / 4))}
  ((SECONDS + seconds < limit)) || fail "$reason"
  sleep "$seconds"
}

# identify VENDOR: sets $server to this machine's ID. The firmware comes first, because a copied disk may have a stale ID.
identify() {
  local file=/var/lib/cloud/data/instance-id
  grep -qsx "$1" /sys/class/dmi/id/sys_vendor && file=/sys/class/dmi/id/product_serial
  server=$(grep -sxE '[0-9]+' "$file") || fail "neither the firmware nor cloud-init has a $1 ID for this machine"
}

# send METHOD PATH [JSON]: sets $status, $body and $reason. Repeats the request during an outage or a rate limit.
send() {
  local response delay retry_after=$'\nretry-after: *([1-9][0-9]{0,5})\r'
  while :; do
    delay=''
    # Every user can read a command line, so the token goes through a pipe.
    if response=$(printf 'Authorization: Bearer %s\n' "$token" |
      curl -q -sS -i --max-time 8 -w '%{http_code}' -H @- -H 'Content-Type: application/json' \
        -X "$1" ${3:+-d "$3"} "${endpoint%/}$2" 2>&1); then
      status=${response: -3}
      body=$(sed '/^HTTP\//,/^\r$/d' <<<"${response:0:-3}")
      reason="$1 ${2%%\?*}: HTTP $status$(jq -r '": " + (.error.message // .message // empty)' <<<"$body" 2>/dev/null)"
      case $status in
        401 | 403) fail "the token was refused ($reason); replace it with one that may read and write" ;;
        408 | 429 | 5??) [[ ${response,,} =~ $retry_after ]] && delay=${BASH_REMATCH[1]} ;;
        *) return 0 ;;
      esac
    else
      reason="cannot reach the API: $(grep -o -m1 'curl: .*' <<<"$response")"
    fi
    pause "$delay"
  done
}

# get PATH [MESSAGE]: the message is for a resource that does not exist.
get() {
  send GET "$1"
  [ "$status" != 404 ] || fail "${2:-$reason}"
  [ "$status" = 200 ] || fail "$reason"
}

# extract VARIABLE FILTER: reads a value from $body.
extract() {
  local value
  value=$(jq -r --arg address "$address" --argjson server "$server" "$2" <<<"$body" 2>/dev/null) ||
    fail "the API's response is malformed ($reason)"
  printf -v "$1" %s "$value"
}

# start_action PATH JSON: another action on the address or the machine locks it for a while, which is no failure.
start_action() {
  send POST "$1" "$2"
  case $status in
    2??) reason='' ;;
    409 | 412 | 422 | 423) ;;
    *) fail "$reason" ;;
  esac
}

@PROVIDER@

read_settings
prepare "$interface"
if [ "$verb" = check ]; then
  check
  exit 0
fi
# An accepted action can still fail, and a pending one may be the former holder's. Only the settled state counts.
locate
[ "$state" != here ] || exit 0
until [ "$state" = here ]; do
  if [ "$state" = pending ]; then reason="an action on $address is still pending"; else assign; fi
  reason=${reason:-"the provider accepted the request, but has not moved $address"}
  pause
  locate
done
echo "the provider now routes $address to this machine"
