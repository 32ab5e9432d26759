#!/bin/bash
# publish.sh HOST ADDRESS...: the script of dns-records.service for Hetzner. The token of the zone's project needs Read & Write.
# flotilla: concurrent
token=YOUR_TOKEN
zone=example.org

set -euo pipefail
api=https://api.hetzner.cloud/v1
sets=/zones/$zone/rrsets
case ${1,,} in
"$zone") name=@ ;;
*."$zone") name=${1,,} name=${name%."$zone"} ;;
*) echo "$1 is not in the zone $zone" >&2 && exit 1 ;;
esac
shift

# Every user can see a command line, so the token is passed as a file.
call() {
  local answer
  answer=$(curl -sS -m 15 -H @<(echo "Authorization: Bearer $token") -H 'Content-Type: application/json' "$api$1" "${@:2}")
  jq -en 'input | select((.error // .action.error) == null)' <<<"$answer" || { echo "Hetzner: $answer" >&2 && return 1; }
}

# A change is an action, which can take 20 s and may fail then.
actions=()
change() {
  actions+=("$(call "$@")")
}

await_actions() {
  local answer
  for answer in "${actions[@]}"; do
    until [ "$(jq -r .action.status <<<"$answer")" = success ]; do
      sleep $((SECONDS < 4 ? 1 : 2))
      answer=$(call "/actions/$(jq .action.id <<<"$answer")")
    done
  done
  actions=()
}

wrong_ttl=()
for type in A AAAA; do
  records=$(jq -cn --arg type $type '[$ARGS.positional[] | select(contains(":") == ($type == "AAAA")) | {value: .}] | sort' --args "$@")
  present=$(call "$sets?name=$name&type=$type" | jq '.rrsets[0] // empty')

  if [ "$records" = '[]' ]; then
    [ -z "$present" ] || change "$sets/$name/$type" -X DELETE
  elif [ -z "$present" ]; then
    change "$sets" --data "{\"name\": \"$name\", \"type\": \"$type\", \"ttl\": $TTL, \"records\": $records}"
  else
    [ "$(jq -c '[.records[] | {value}] | sort' <<<"$present")" = "$records" ] ||
      change "$sets/$name/$type/actions/set_records" --data "{\"records\": $records}"
    [ "$(jq .ttl <<<"$present")" = "$TTL" ] || wrong_ttl+=("$type")
  fi
done
await_actions

for type in "${wrong_ttl[@]}"; do
  change "$sets/$name/$type/actions/change_ttl" --data "{\"ttl\": $TTL}"
done
await_actions
