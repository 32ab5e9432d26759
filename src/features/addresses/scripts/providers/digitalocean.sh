# A Reserved IP of DigitalOcean. This file is a part of provider.sh, and shares its variables.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154

prepare() {
  require curl jq
  endpoint=${DIGITALOCEAN_API_URL:-https://api.digitalocean.com} token=${DIGITALOCEAN_ACCESS_TOKEN:-$DIGITALOCEAN_TOKEN}
  [ "$token" ] || fail "the secret does not set DIGITALOCEAN_ACCESS_TOKEN"
  identify DigitalOcean
  # This also proves the scope droplet:read, without which an address does not show its Droplet.
  get "/v2/droplets/$server" "Droplet $server is not in the token's team"
  extract region .droplet.region.slug
}

locate() {
  local home
  get "/v2/reserved_ips/$address" "$address is not a Reserved IP of the token's team"
  extract home .reserved_ip.region.slug
  [ "$region" = "$home" ] || fail "$address belongs to the region $home, but Droplet $server is in $region"
  extract state '.reserved_ip | if .locked then "pending" elif .droplet.id == $server then "here" else "elsewhere" end'
}

refuse_second_address() {
  local page next=yes other
  for ((page = 1; ${#next} > 0; page++)); do
    get "/v2/reserved_ips?per_page=200&page=$page"
    extract other '.reserved_ips[] | select(.droplet.id == $server and .ip != $address and (.locked | not)) | .ip'
    [ -z "$other" ] || fail "Droplet $server can have only one Reserved IP; unassign $other"
    extract next '.links.pages.next // empty'
  done
}

assign() {
  refuse_second_address
  start_action "/v2/reserved_ips/$address/actions" "{\"type\":\"assign\",\"droplet_id\":$server}"
}

check() {
  locate
  refuse_second_address
  # The API has no dry run. An action without a type is invalid, but a read-only token is refused as such.
  send POST "/v2/reserved_ips/$address/actions" '{}'
}
