# shellcheck shell=bash
# flotilla-firewall.service: keeps the packet filter rules of the cluster's units in place, also without a leader.
# The leader writes four lines to ./settings: the public, the filtered and the private ports, and the addresses of the machines.
# Declarations follow, which ../decisions/rules.ts describes. A unit also has its own among its files, so that they are known
# before it starts. The leader reads ./errors, which has the error output of the last repair if that failed.
#
# Units call this script too: "protect [MACHINE...]" before their start, and "link" once a container has its address.
set -uo pipefail
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
directory=/run/flotilla-firewall
keeper=flotilla-firewall-keeper.service
declare -A unrepairable
public=() filtered=() private=() machines=("${@:2}") networks='' containers=''

has() { command -v "$1" >/dev/null; }

# The kernel of a container may lack the tables.
has_nft() { nft list tables &>/dev/null; }

# Prints the arguments of each declaration of this kind.
declared() { cat "$directory/settings" @FILES@/*/@DECLARATIONS@ 2>/dev/null | sed -n "s/^$1 //p" | sort -u; }

# `nft list ruleset >/etc/nftables.conf` saves the kept table too, and that file could not be loaded while the table exists.
is_kept_table_saved() { grep -rqs flotilla-kept /etc/nftables* /etc/sysconfig/nftables*; }

# Changes whenever a repair may be needed.
fingerprint() {
  echo "$((SECONDS / 300)) $(<"$directory/settings") $(</proc/net/route)" /run/netns/*
  declared '[a-z]*'
  is_kept_table_saved && echo saved
  ip -4 rule && ip -6 rule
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

# Prints "ID UNIT NETWORK ADDRESS PORT:TARGET/PROTOCOL..." for each network of each of these containers. The labels come from here,
# because no template of `podman ps` reads one in both Podman 4 and Podman 6.
inspect_containers() {
  # shellcheck disable=SC2016 # a Go template
  podman container inspect --format '{{$all := .}}{{range $name, $one := .NetworkSettings.Networks}}{{if $one.IPAddress}}
    {{- $all.ID}} {{or (index $all.Config.Labels "PODMAN_SYSTEMD_UNIT") "-"}} {{$name}} {{$one.IPAddress}}
    {{- range $target, $hosts := $all.NetworkSettings.Ports}}{{range $hosts}} {{.HostPort}}:{{$target}}{{end}}{{end}}
    {{- println}}{{end}}{{end}}' "$@"
}

# Inspects the containers of the cluster. Every start and stop causes a repair, so one call serves all, unless one has gone meanwhile.
list_containers() {
  local ids listed id unit rest
  ids=$(podman ps --all --quiet --filter label=PODMAN_SYSTEMD_UNIT) || return
  [ -n "$ids" ] || return 0
  # shellcheck disable=SC2086 # one word for each container
  listed=$(inspect_containers $ids 2>/dev/null) ||
    listed=$(for id in $ids; do inspect_containers "$id" || ! podman container exists "$id" || exit; done) || return
  while read -r id unit rest; do
    if [[ -n $unit && -d @FILES@/$unit ]]; then echo "$id $unit $rest"; fi
  done <<<"$listed"
}

# Prints the interface and IS-INTERNAL of a network, if it exists.
bridge_of() { awk -v name="$1" '$1 == name { print $2, $3 }' <<<"$networks"; }

# Nothing for an internal network, for which Podman has no rules.
subnets_of() { awk -v name="$1" '$1 == name && $3 == "false" { for (i = 4; i <= NF; i++) print $i }' <<<"$networks"; }

containers_without_rules() {
  local rules id network address ports subnet
  rules=$(podman_rules)
  while read -r id _ network address ports; do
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
  cut -d' ' -f3 <<<"$containers" | sort -u | while read -r network; do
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
  mapfile -t -O ${#ports[@]} ports < <(declared link | awk '{ print "tcp:" $6 }' | sort -u)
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

# Prints the IP addresses of these hosts. While DNS fails, its last answer counts, or the other machines' proxies would be locked out.
resolve() {
  local host answer
  for host; do
    if [[ $host == *:* || $host != *[^0-9.]* ]]; then echo "${host%\%*}" && continue; fi
    if answer=$(getent ahosts "$host"); then echo "$answer" >"$directory/host-$host"; fi
    [ ! -e "$directory/host-$host" ] || cut -d' ' -f1 "$directory/host-$host"
  done | sort -u
}

# private_rules SOURCES
private_rules() {
  local network address ports port target
  while read -r _ _ network address ports; do
    [[ -n $1 && -n $(subnets_of "$network") ]] || continue
    for port in $ports; do
      target=${port#*:} port=${port%:*}
      [[ " ${private[*]} " == *" $port "* && $target == */tcp ]] || continue
      echo "add rule ip flotilla routes ip saddr { $1 } fib daddr type local tcp dport $port dnat to $address:${target%/*}"
    done
  done <<<"$containers"
}

# link_rules SOURCES. A replica reaches a container on its own machine directly, and any other through the link's private port.
link_rules() {
  local replicas address port unit machine transport network target bridge is_internal
  declared link | while read -r replicas address port unit machine transport; do
    if read -r network target < <(awk -v unit="$unit" '$2 == unit { print $3, $4 }' <<<"$containers"); then
      # Podman turns this off for an internal network, and the replies could not leave it. filter_rules keeps it internal.
      read -r bridge is_internal < <(bridge_of "$network") || continue
      [ "$is_internal" = false ] || echo 1 >"/proc/sys/net/ipv4/conf/$bridge/forwarding" || exit
      echo "add rule ip flotilla postrouting ip daddr $target tcp dport $port ct original proto-dst $transport masquerade"
      echo "add rule ip flotilla postrouting ip daddr $target ct original ip daddr $address masquerade"
      [ -z "$1" ] || echo "add rule ip flotilla routes ip saddr { $1 } fib daddr type local tcp dport $transport dnat to $target:$port"
      target=$target:$port
    else
      target=$(resolve "$machine" | grep -m 1 -v :):$transport
    fi
    read -r bridge _ < <(bridge_of "$replicas") || continue
    [[ $target == :* ]] || echo "add rule ip flotilla routes iifname \"$bridge\" ip daddr $address tcp dport $port dnat to $target"
  done
}

# Lets the machines, and thus the proxies and the replicas, reach ports that are not published. Without this table nobody else can.
forward_private_ports() {
  local sources rules
  [[ ${#private[@]} -gt 0 || -n $(declared link) ]] || nft list table ip flotilla &>/dev/null || return 0
  sources=$(resolve "${machines[@]}" | grep -v : | paste -sd,)
  rules=$(private_rules "$sources" && link_rules "$sources") || return
  nft -f - <<END
table ip flotilla
flush table ip flotilla
table ip flotilla {
  chain routes { }
  chain prerouting { type nat hook prerouting priority -101; jump routes; }
  chain output { type nat hook output priority -101; jump routes; }
  chain postrouting { type nat hook postrouting priority 99; }
}
$rules
END
}

# Prints "PORT SOURCE" for each network that may connect to a routed port, where the port * stands for all of them. Replies to a
# container's subnet go to its bridge, so no other host can use such an address to connect.
admitted_sources() {
  local subnet device bridge='@BRIDGE@' own
  own=$(cut -d' ' -f2 <<<"$networks")
  {
    resolve "${machines[@]}"
    { ip -4 route show proto kernel && ip -6 route show proto kernel; } | while read -r subnet _ device _; do
      [[ $subnet != fe80:* && ($device =~ $bridge || $'\n'$own$'\n' == *$'\n'$device$'\n'*) ]] && echo "$subnet"
    done
  } | sed 's/^/* /'
  declared routed | awk '{ for (i = 2; i <= NF; i++) print $1, $i }'
}

# Prints the chains that close the routed ports and the projects' networks.
filter_rules() {
  local routed closed bridges network bridge is_internal
  routed=$(declared routed | cut -d' ' -f1 | sort -u | paste -sd,)
  closed=$(declared private | tr ' ' ,)
  bridges=$(declared network | while read -r network; do bridge_of "$network"; done)

  echo 'chain routed {'
  [ -z "$routed" ] || admitted_sources | awk '{ print ($1 == "*" ? "" : "tcp dport " $1), ($2 ~ /:/ ? "ip6" : "ip"), "saddr", $2, "accept" }'
  echo 'drop; }'

  # This precedes the translation of published ports, which would also pass a neighbor's packet for 127.0.0.1 to a container.
  echo 'chain prerouting { type filter hook prerouting priority -150; iif lo accept'
  [ -z "$bridges" ] || echo 'ip daddr 127.0.0.0/8 ct state new drop'
  [ -z "$routed" ] || echo "tcp dport { $routed } tcp flags & (syn | ack) == syn fib daddr type local jump routed"
  echo '}'
  [ -n "$networks" ] || return 0

  echo 'chain forward { type filter hook forward priority 0; ct state established,related accept; ct status dnat accept'
  [ -z "$bridges" ] || while read -r bridge is_internal; do
    echo "iifname \"$bridge\" oifname \"$bridge\" accept; oifname \"$bridge\" drop"
    [ "$is_internal" = false ] || echo "iifname \"$bridge\" drop"
  done <<<"$bridges"
  # Another machine would take a container for this machine, whose address it gets.
  for bridge in 'podman*' $(awk '$2 !~ /^podman/ { print $2 }' <<<"$networks"); do
    [ -z "$closed" ] || echo "iifname \"$bridge\" tcp dport { $closed } drop"
  done
  echo '}'
}

# replacement TABLE FLAGS CHAINS
replacement() { printf '%s\n' "table inet $1 { $2 }" "flush table inet $1" "table inet $1 { $2" "$3" '}'; }

# keep_filter CHAINS. A reload of nftables deletes every table, except one that a running process owns, so a second copy of the
# filter belongs to an idle nft. Before version 1.0.9, `nft --json` reads freed memory when it lists such a table.
keep_filter() {
  if is_kept_table_saved || ! { echo 'nftables v1.0.9' && nft --version; } | sort -CV; then
    stop_keeper
    return 1
  fi
  replacement flotilla-kept 'flags owner;' "$1" >"$directory/kept.new" && mv "$directory"/kept.{new,nft} || return
  [ -p "$directory/keeper" ] || mkfifo "$directory/keeper" || return
  systemctl -q is-active $keeper ||
    systemd-run --quiet --collect --unit=$keeper --description='Keeps firewall rules through a reload' -E HOME=$directory \
      -p StandardOutput=null -p StandardError=journal /bin/sh -c "exec nft --interactive <>$directory/keeper" || return
  timeout 5 dd of="$directory/keeper" status=none <<<"include \"$directory/kept.nft\""
}

stop_keeper() { ! systemctl -q is-active $keeper || systemctl stop $keeper; }

# Prints routing rules that keep a routed port from answering strangers. They need no nft, and no reload of it deletes them.
reply_rules() {
  local ports
  ports=$(declared routed | cut -d' ' -f1 | sort -u)
  [ -n "$ports" ] || return 0
  printf '%s pref 76 nop\n' -4 -6
  admitted_sources | awk '{ print ($2 ~ /:/ ? -6 : -4), "pref 74 iif lo to", $2, ($1 == "*" ? "" : "ipproto 6 sport " $1), "goto 76" }'
  awk '{ for (family = 4; family <= 6; family += 2) print -family, "pref 75 iif lo ipproto 6 sport", $1, "prohibit" }' <<<"$ports"
}

# set_reply_rules RULES
# shellcheck disable=SC2086 # a rule has several words
set_reply_rules() {
  local family rule error status=0
  [[ -n $1 || -e $directory/replies ]] || return 0
  while read -r family rule; do
    [[ -z $rule || ($family == -6 && ! -e /proc/net/if_inet6) ]] || error=$(ip $family rule add $rule 2>&1) ||
      [[ $error == *'File exists'* ]] || { echo "$error" >&2 && status=1; }
  done <<<"$1"
  # Somebody else may have deleted it.
  grep -svxFf <(echo "$1") "$directory/replies" | while read -r family rule; do ip $family rule delete $rule 2>/dev/null; done
  echo "$1" >"$directory/replies"
  return $status
}

protect() {
  local chains replies=''
  if has_nft; then
    chains=$(filter_rules)
    replacement flotilla '' "$chains" | nft -f - || return
    keep_filter "$chains" || replies=$(reply_rules)
  else
    replies=$(reply_rules)
  fi
  set_reply_rules "$replies"
}

# Reads what the rules depend on. A machine with only routed units may have no Podman.
survey() {
  [ ! -e "$directory/settings" ] ||
    { read -ra public && read -ra filtered && read -ra private && read -ra machines; } <"$directory/settings" || return
  networks='' containers=''
  ! compgen -G '@FILES@/*/*.container' >/dev/null || networks=$(list_networks)
}

link() {
  [ -z "$networks" ] || containers=$(list_containers) || return
  forward_private_ports
}

repair() {
  local status=0
  {
    flock 9 && survey || return
    protect || status=1
    link || status=1
  } 9>"$directory/lock"
  [ -n "$networks" ] || return $status
  has_nft || [ -z "$(declared network)" ] || { echo 'nft is missing, so the networks of projects are not separated' >&2 && status=1; }
  allow_forwarding iptables ufw || status=1
  allow_forwarding ip6tables ufw6 || status=1
  restore_podman_rules || status=1
  restore_firewalld_sources || status=1
  return $status
}

# Most machines have only some of these rules.
remove_rules() {
  local program
  stop_keeper
  set_reply_rules ''
  nft delete table ip flotilla
  nft delete table inet flotilla
  for program in iptables ip6tables; do
    $program -w -S | sed -n 's/^-A \(.* -j FLOTILLA-\)/-D \1/p' | xargs -r -L 1 $program -w
    printf '%s\n' -{F,X}\ FLOTILLA-{INPUT,FORWARD} | xargs -L 1 $program -w
  done
  rm -r "$directory"
} 2>/dev/null

# A run writes the rules of all units, so it also serves the calls that were waiting when it began. Otherwise the containers of a
# machine would start one after another after a boot.
if [ $# -gt 0 ]; then
  [[ $1 == protect || -n $(declared link) ]] || exit 0
  read -r called _ </proc/uptime
  install -d -m 0700 "$directory" && exec 9>"$directory/lock" && flock 9 || exit
  last_run=$directory/last-$1
  [ -s "$last_run" ] && read -r began call <"$last_run" && [ "$call" = "$*" ] && [ "${began/./}" -gt "${called/./}" ] && exit 0
  read -r began _ </proc/uptime
  survey || exit
  [ "$1" != protect ] || protect || exit
  # The service repeats what fails here.
  { [ -z "$(declared link)" ] || link; } && echo "$began $*" >"$last_run"
  exit 0
fi

# In a shutdown, services may outlive this one.
trap '[ "$(systemctl is-system-running)" = stopping ] || remove_rules; exit 0' TERM
script=$(<"$0") repaired='' pause=1
# The settings may arrive before the first unit.
while compgen -G '@FILES@/*/*.container' >/dev/null || compgen -G '@FILES@/*/@DECLARATIONS@' >/dev/null ||
  [ -n "$(find "$directory/settings" -mmin -2)" ]; do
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
