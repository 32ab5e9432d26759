# A Floating IP of Hetzner Cloud. This file is a part of provider.sh, and shares its variables.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154

prepare() {
  local page=1
  require curl jq
  endpoint=${HCLOUD_ENDPOINT:-https://api.hetzner.cloud/v1} token=$HCLOUD_TOKEN id=''
  [ "$token" ] || fail "the secret does not set HCLOUD_TOKEN"
  identify Hetzner
  # The API cannot search by address. An IPv6 Floating IP is a /64 network.
  until [ "$id" ]; do
    [ "$page" ] || fail "$address is not a Floating IP of the token's project"
    get "/floating_ips?per_page=50&page=$page"
    extract id 'def network: rtrimstr("/64") | split("::") | map(split(":")) | (.[0] + [range(8 - (add | length)) | "0"] + .[1])[:4];
      .floating_ips[] | select((.ip | network) == ($address | network)) | .id'
    extract page '.meta.pagination.next_page // empty'
  done
}

locate() {
  get "/floating_ips/$id/actions?status=running"
  extract state 'if any(.actions[]; .status == "running") then "pending" else empty end'
  [ "$state" != pending ] || return
  get "/floating_ips/$id"
  extract state 'if .floating_ip.server == $server then "here" else "elsewhere" end'
}

assign() {
  start_action "/floating_ips/$id/actions/assign" "{\"server\":$server}"
  # The API may refuse to move an address that has a holder. The next attempt then assigns it.
  if [[ $body == *'"floating_ip_assigned"'* ]]; then start_action "/floating_ips/$id/actions/unassign" '{}'; fi
}

check() {
  local zone home blocked primary
  get "/servers/$server" "server $server is not in the token's project"
  extract zone '.server | (.location // .datacenter.location).network_zone'
  extract primary '.server.public_net | if $address | contains(":") then .ipv6 else .ipv4 end | .ip // empty'
  [ "$primary" ] || fail "server $server needs a Primary IP of the same IP version as $address"
  # An update without fields changes nothing, but a read-only token may not send it.
  until send PUT "/floating_ips/$id" '{}' && [ "$status" = 200 ]; do pause; done
  extract home .floating_ip.home_location.network_zone
  extract blocked .floating_ip.blocked
  [ "$blocked" = false ] || fail "Hetzner has blocked $address"
  [ "$zone" = "$home" ] || echo "$address belongs to the network zone $home, but server $server is in $zone"
}
