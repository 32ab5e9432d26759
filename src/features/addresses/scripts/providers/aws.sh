# An Elastic IP address of AWS. This file is a part of provider.sh, and shares its variables.
# shellcheck shell=bash disable=SC2034,SC2154
#
# The address is associated with a secondary private address. On the primary one it would replace the machine's own public address,
# by which the operator reaches it.

# Sets $body. Repeats the call during an outage or a rate limit, and until EC2 knows of a recent change.
ec2() {
  local output
  # Warnings are no part of the result, so its lines are marked. Older clients ignore AWS_ENDPOINT_URL.
  until output=$({
    set -o pipefail
    AWS_MAX_ATTEMPTS=1 aws ec2 "$@" --output text --cli-connect-timeout 5 --cli-read-timeout 8 \
      ${AWS_ENDPOINT_URL:+--endpoint-url "$AWS_ENDPOINT_URL"} | sed 's/^/=/'
  } 2>&1); do
    reason="aws ec2 $1: ${output#$'\n'}"
    case $output in
      *'(DryRunOperation)'*) return ;;
      *'(RequestLimitExceeded)'* | *Unavailable\)* | *Internal* | *'(5'??')'* | *'(Incorrect'* | *'endpoint URL'*) pause ;;
      *'(InvalidParameterValue)'*AssociateAddress*) pause ;;
      *) fail "$reason" ;;
    esac
  done
  body=$(sed -n 's/^=//p' <<<"$output")
}

prepare() {
  require aws ip
  # Version 1 of the client ignores AWS_REGION.
  [ -z "$AWS_REGION" ] || export AWS_DEFAULT_REGION=$AWS_REGION
  interface=${1:-$(ip -o route get "$address" 2>/dev/null | sed -n 's/.* dev \([^ ]*\).*/\1/p')}
  read -r mac 2>/dev/null <"/sys/class/net/$interface/address" || fail "there is no network interface for $address"
  # Two addresses that arrive together must not choose the same private address.
  [ "$verb" = check ] || { exec {lock}>"@ADDRESS_DIRECTORY@/.aws.lock" && flock -w 40 "$lock"; } ||
    fail "another Elastic IP address is still being moved to this machine"
}

# Sets $eni, the private address $mapped that has the Elastic IP address, and a $spare one. A missing value is "None".
describe_interface() {
  ec2 describe-network-interfaces --filters "Name=mac-address,Values=$mac" --query "NetworkInterfaces[0].[NetworkInterfaceId,
    PrivateIpAddresses[?Association.PublicIp=='$address'] | [0].PrivateIpAddress,
    PrivateIpAddresses[?!Primary && !Association] | [0].PrivateIpAddress]"
  read -r eni mapped spare <<<"$body"
  [[ $eni == eni-* ]] || fail "the account has no network interface with the MAC address $mac in this region; check AWS_REGION"
}

locate() {
  describe_interface
  state=elsewhere
  [ "$mapped" != None ] || return
  state=here
  [ "$(ip -o addr show to "$mapped")" ] || ip addr add "$mapped/32" dev "$interface" || fail "cannot add $mapped to $interface"
}

find_allocation() {
  ec2 describe-addresses --filters "Name=public-ip,Values=$address" --query 'Addresses[0].AllocationId'
  allocation=$body
  [[ $allocation == eipalloc-* ]] || fail "$address is not an Elastic IP address of the account in this region"
}

associate() { ec2 associate-address --allocation-id "$allocation" --network-interface-id "$eni" --allow-reassociation "$@"; }

assign() {
  [ "$allocation" ] || find_allocation
  # Descriptions lag behind changes, so the choice is made only once.
  private=${private:-$spare}
  if [ "$private" = None ]; then
    ec2 assign-private-ip-addresses --network-interface-id "$eni" --secondary-private-ip-address-count 1 \
      --query 'AssignedPrivateIpAddresses[0].PrivateIpAddress'
    private=$body
  fi
  associate --private-ip-address "$private"
  reason=''
}

check() {
  describe_interface
  find_allocation
  associate --dry-run
  [ "$mapped $spare" != "None None" ] ||
    echo "ec2:AssignPrivateIpAddresses has no dry run; give $eni a secondary private address in advance"
}
