#!/bin/bash
# publish.sh HOST ADDRESS...: the script of dns-records.service for Cloudflare. The token needs the permission DNS Write.
token=YOUR_TOKEN
zone=example.org
zone_id=YOUR_ZONE_ID

set -euo pipefail
url=https://api.cloudflare.com/client/v4/zones/$zone_id/dns_records
host=${1,,}
shift

# Cloudflare would append the zone to a foreign name.
[[ .$host = *."${zone,,}" ]] || { echo "$host is not in the zone $zone" >&2 && exit 1; }

# Every user can see a command line, so the token is passed as a file.
call() {
  local answer
  answer=$(curl -sS -H @<(echo "Authorization: Bearer $token") -H 'Content-Type: application/json' "$@")
  jq -en 'input | select(.success)' <<<"$answer" || { echo "Cloudflare: $answer" >&2 && return 1; }
}

# A host stays behind Cloudflare's proxy if it is now. Its TTL is then 1, which means automatic.
batch=$(call "$url?name.exact=$host&per_page=200" | jq --arg name "$host" --argjson ttl "$TTL" '
  [.result[] | select(.name == $name and (.type == "A" or .type == "AAAA"))] as $present
  | any($present[]; .proxied) as $proxied
  | (if $proxied then 1 else $ttl end) as $ttl
  | {
    deletes: [$present[] | select(.content | IN($ARGS.positional[]) | not) | {id}],
    patches: [$present[] | select(.content | IN($ARGS.positional[])) | {id, $ttl}],
    posts: [($ARGS.positional - [$present[].content])[]
      | {$name, type: (if contains(":") then "AAAA" else "A" end), content: ., $ttl, $proxied}]
  }' --args "$@")

call "$url/batch" --data "$batch" >/dev/null
