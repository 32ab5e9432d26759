# shellcheck shell=bash
# flotilla-firewall.service: keeps the packet filter rules of the cluster's containers in place, also without a leader.
# The leader writes four lines to ./settings: the public, the filtered and the private ports, and the addresses of the machines.
# It reads ./errors, which has the error output of the last repair if that failed.
set -uo pipefail
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
directory=${0%/*}
declare -A unrepairable

has() { command -v "$1" >/dev/null; }

# Changes whenever a repair may be needed.
fingerprint() {
  echo "$((SECONDS / 300)) $(<"$directory/settings")"
  nft --stateless --terse list ruleset || iptables -w -t nat -S
  if read -r _ </proc/net/ip_tables_names || ! has nft; then iptables -w -S && iptables -w -t nat -S; fi
} 2>/dev/null

# Podman uses one of the two programs. Its table does not exist after a flush.
podman_rules() {
  nft list table inet netavark
  iptables -w -t nat -S
} 2>/dev/null

# Prints "NAME INTERFACE IS-INTERNAL SUBNET..." for each bridged network.
list_networks() {
  podman network ls --filter driver=bridge --format '{{.Name}} {{.NetworkInterface}} {{.Internal}}{{range .Subnets}} {{.Subnet}}{{end}}'
}

# Prints "ID NETWORK ADDRESS PORT:TARGET/PROTOCOL..." for each network of each of these containers.
inspect_containers() {
  # shellcheck disable=SC2016 # a Go template
  podman container inspect --format '{{$all := .}}{{range $name, $one := .NetworkSettings.Networks}}{{if $one.IPAddress}}
    {{- $all.ID}} {{$name}} {{$one.IPAddress}}
    {{- range $target, $hosts := $all.NetworkSettings.Ports}}{{range $hosts}} {{.HostPort}}:{{$target}}{{end}}{{end}}
    {{- println}}{{end}}{{end}}' "$@"
}

# Inspects the containers of the cluster. Every start and stop causes a repair, so one call serves all, unless one has gone meanwhile.
list_containers() {
  local listed id unit ids=()
  listed=$(podman ps --all --format '{{.ID}} {{index .Labels "PODMAN_SYSTEMD_UNIT"}}') || return
  while read -r id unit; do
    if [[ -n $unit && -d @FILES@/$unit ]]; then ids+=("$id"); fi
  done <<<"$listed"
  [ ${#ids[@]} -gt 0 ] || return 0
  listed=$(inspect_containers "${ids[@]}" 2>/dev/null) && echo "$listed" && return
  for id in "${ids[@]}"; do inspect_containers "$id" || ! podman container exists "$id" || return; done
}

# Nothing for an internal network, for which Podman has no rules.
subnets_of() { awk -v name="$1" '$1 == name && $3 == "false" { for (i = 4; i <= NF; i++) print $i }' <<<"$networks"; }

containers_without_rules() {
  local rules id network address ports subnet
  rules=$(podman_rules)
  while read -r id network address ports; do
    subnet=$(subnets_of "$network" | grep -m 1 -F .) || continue
    [[ $rules == *" $subnet "* && (-z $ports || $rules == *" $address:"*) ]] || echo "$id"
  done <<<"$containers" | sort -u
}

# A reload of nftables deletes all tables. Reconnecting interrupts a container briefly, so it is not repeated without end where
# Podman is configured to write no rules.
restore_podman_rules() {
  local id status=0
  for id in $(containers_without_rules); do
    [ "${unrepairable[$id]:-0}" -lt 3 ] || continue
    echo "restoring the rules of container ${id:0:12}"
    podman network reload "$id" >/dev/null || { status=1 && continue; }
    if [[ $(containers_without_rules) == *"$id"* ]]; then unrepairable[$id]=$((${unrepairable[$id]:-0} + 1)); else unrepairable[$id]=0; fi
  done
  return $status
}

# Podman adds its subnets to the trusted zone only until the next reload.
restore_firewalld_sources() {
  local zones network subnet
  systemctl -q is-active firewalld.service || return 0
  zones=$(firewall-cmd --get-active-zones) || return
  cut -d' ' -f2 <<<"$containers" | sort -u | while read -r network; do
    for subnet in $(subnets_of "$network"); do
      [[ $zones == *" $subnet"* ]] || firewall-cmd -q --zone=trusted --add-source="$subnet" || exit
    done
  done
}

# filtered_rules PROTOCOL:FIRST:LAST <RULES applies ufw's rules for incoming connections to a forwarded port. A rule with an unknown
# condition can only deny.
filtered_rules() {
  awk -v range="$1" 'BEGIN { split(range, own, ":") }
    $2 !~ /-user-input$/ || $1 != "-A" { next }
    {
      protocol = own[1]; ports = "1:65535"; source = destination = target = ""; is_known = 1
      for (i = 3; i < NF; i += 2)
        if ($i == "-p") protocol = $(i + 1)
        else if ($i ~ /^--dports?$/) ports = $(i + 1)
        else if ($i ~ /^-[si]$/) source = source " " $i " " $(i + 1)
        else if ($i == "-d") destination = " --ctorigdst " $(i + 1)
        else if ($i !~ /^(-m|-j|--comment)$/) is_known = 0
      if (/ -j (DROP|REJECT)/) target = "RETURN"
      else if (is_known && $NF ~ /^ACCEPT$|-limit-accept$/) target = "ACCEPT"
      if (target == "" || protocol != own[1]) next
      for (count = split(ports, items, ","); count > 0; count--) {
        ends = split(items[count], item, ":")
        first = item[1] > own[2] ? item[1] : own[2]
        last = item[ends] < own[3] ? item[ends] : own[3]
        if (first > last) continue
        print "-A FLOTILLA-FORWARD" source, "-p", protocol, "-m conntrack --ctstate DNAT" destination, "--ctorigdstport", first ":" last, "-j", target
      }
    }'
}

# chain_rules UFW-RULES PROTOCOL:PORT[:LAST]...
chain_rules() {
  local bridge port incoming=$1
  shift
  printf '%s\n' '*filter' ':FLOTILLA-INPUT -' ':FLOTILLA-FORWARD -'
  for bridge in podman+ $(awk '$2 !~ /^podman/ { print $2 }' <<<"$networks"); do
    printf '%s --dport 53 -j ACCEPT\n' "-A FLOTILLA-INPUT -i $bridge -p "{udp,tcp}
    echo "-A FLOTILLA-FORWARD -i $bridge -j ACCEPT"
    echo "-A FLOTILLA-FORWARD -o $bridge -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT"
    for port; do
      echo "-A FLOTILLA-FORWARD -o $bridge -p ${port%%:*} -m conntrack --ctstate DNAT --ctorigdstport ${port#*:} -j ACCEPT"
    done
  done
  for port in "${filtered[@]}"; do filtered_rules "$port" <<<"$incoming"; done
  echo COMMIT
}

# allow_forwarding iptables|ip6tables ufw|ufw6. ufw and Docker drop forwarded packets by default, which Podman's own table cannot
# override. These rules come last, so those of the administrator take precedence.
allow_forwarding() {
  local incoming='' rules jump jumps ports=("${private[@]/#/tcp:}")
  # Neither is in use if the program is missing, or the kernel lacks the protocol.
  rules=$("$1" -w -S 2>/dev/null) || return 0
  case $rules in
    *"-A FORWARD -j $2-after-forward"*) jumps=("$2-after-forward -j FLOTILLA-FORWARD" "$2-after-input -j FLOTILLA-INPUT") ;;
    *'-P FORWARD DROP'*'-N DOCKER'*) jumps=('FORWARD -j FLOTILLA-FORWARD') ;;
    *) return 0 ;;
  esac
  # An administrator who allows single routes relies on the default to deny the others.
  grep -q -- "^-A $2-user-forward .*\(ACCEPT\|limit-accept\)" <<<"$rules" || incoming=$rules ports+=("${public[@]}")
  chain_rules "$incoming" "${ports[@]}" | "$1-restore" -w --noflush || return
  for jump in "${jumps[@]}"; do
    # shellcheck disable=SC2086 # three words
    [[ $rules == *"-A $jump"* ]] || "$1" -w -A $jump || return
  done
}

private_rules() {
  local sources network address ports port target
  sources=$(for address in "${machines[@]}"; do getent ahostsv4 "$address"; done | cut -d' ' -f1 | sort -u | paste -sd,)
  while read -r _ network address ports; do
    [[ -n $sources && -n $(subnets_of "$network") ]] || continue
    for port in $ports; do
      target=${port#*:} port=${port%:*}
      [[ " ${private[*]} " == *" $port "* && $target == */tcp ]] || continue
      echo "ip saddr { $sources } fib daddr type local tcp dport $port dnat to $address:${target%/*}"
    done
  done <<<"$containers"
}

# Lets the machines, and thus the proxies, reach ports that are published on loopback. Without this table nobody else can.
forward_private_ports() {
  [ ${#private[@]} -gt 0 ] || nft list table ip flotilla &>/dev/null || return 0
  nft -f - <<END
table ip flotilla
flush table ip flotilla
table ip flotilla {
  chain routes {
    $(private_rules)
  }
  chain prerouting { type nat hook prerouting priority -101; jump routes; }
  chain output { type nat hook output priority -101; jump routes; }
}
END
}

repair() {
  local status=0
  { read -ra public && read -ra filtered && read -ra private && read -ra machines; } <"$directory/settings"
  containers=$(list_containers) && networks=$(list_networks) || return
  allow_forwarding iptables ufw || status=1
  allow_forwarding ip6tables ufw6 || status=1
  restore_podman_rules || status=1
  forward_private_ports || status=1
  restore_firewalld_sources || status=1
  return $status
}

# Most machines have only some of these rules.
remove_rules() {
  local program
  nft delete table ip flotilla
  for program in iptables ip6tables; do
    $program -w -S | sed -n 's/^-A \(.* -j FLOTILLA-\)/-D \1/p' | xargs -r -L 1 $program -w
    printf '%s\n' -{F,X}\ FLOTILLA-{INPUT,FORWARD} | xargs -L 1 $program -w
  done
  rm -r "$directory"
} 2>/dev/null

trap 'remove_rules; exit 0' TERM
script=$(<"$0") repaired='' pause=1
# The settings may arrive before the first unit.
while compgen -G '@FILES@/*/*.container' >/dev/null || [ -n "$(find "$directory/settings" -mmin -2)" ]; do
  [ "$(<"$0")" = "$script" ] || exec /bin/bash "$0"
  present=$(fingerprint)
  if [ "$present" = "$repaired" ]; then :
  elif repair 2>"$directory/errors.new"; then
    repaired=$present pause=1
    rm -f "$directory/errors"
  else
    repaired='' pause=$((pause < 5 ? pause + 1 : 5))
    cmp -s "$directory"/errors{.new,} || cat "$directory/errors.new" >&2
    mv "$directory"/errors{.new,}
  fi
  sleep $pause
done
remove_rules
