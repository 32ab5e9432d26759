#!/bin/bash
# publish.sh HOST ADDRESS...: the script of dns-records.service for Route 53. The key needs route53:ListResourceRecordSets and
# route53:ChangeResourceRecordSets. Delete its line if the machines have a role with these permissions.
export AWS_ACCESS_KEY_ID=YOUR_KEY_ID AWS_SECRET_ACCESS_KEY=YOUR_TOKEN
zone_id=YOUR_ZONE_ID

set -euo pipefail
PATH=$PATH:/snap/bin
host=${1,,}.
shift

call() {
  aws route53 "$@" --hosted-zone-id "$zone_id" --region us-east-1 --output json
}

# The list continues with other names. To delete a set, Route 53 requires its present values.
batch=$(call list-resource-record-sets --start-record-name "$host" --max-items 20 | jq --arg name "$host" --argjson ttl "$TTL" '
  [.ResourceRecordSets[] | select(.Name == $name)] as $present
  | {Changes: [("A", "AAAA") as $type
    | [$ARGS.positional[] | select(contains(":") == ($type == "AAAA")) | {Value: .}] as $records
    | if $records == [] then $present[] | select(.Type == $type) | {Action: "DELETE", ResourceRecordSet: .}
      else {Action: "UPSERT", ResourceRecordSet: {Name: $name, Type: $type, TTL: $ttl, ResourceRecords: $records}} end]}' --args "$@")

call change-resource-record-sets --change-batch "$batch" >/dev/null
