#!/bin/bash
verb=$1 address=$2 length=$3 given=$4 card=
run=@ADDRESS_DIRECTORY@ held=$run/$address problem=$run/$address.problem # held: the card, while the address may be there
hook=${0%/*}/hook.sh                       # exists if the provider routes the address
provider=${0%/*}/provider.sh               # a hook that Flotilla ships
[ ! -e "$provider" ] || hook=$provider
mkdir -p $run

fail() {                                   # CODE MESSAGE
  printf '%s\n' "$1" "$2" >"$problem"
  echo "$1: $2" >&2
  exit 1
}

there() { [ "$(ip -o addr show dev "$card" to "$address" 2>/dev/null)" ]; }

network_card() {                           # prints the card in whose network the address is
  local way
  way=$(ip -o route get "$address" 2>/dev/null)
  [[ $way == *" dev "* && ($way != *" via "* || -e $hook) ]] || return
  way=${way#* dev }
  echo "${way%% *}"
}

ask() { echo >"/dev/udp/$1/9"; } 2>/dev/null # a packet for nobody: the kernel has to ask for the card of that address first

probe_metric=7401                          # distinguishes the route of the probe from an operator's route
remove_probe_route() { ip route del "$address" metric $probe_metric 2>/dev/null; }

refuse_duplicate() {                       # a host that has the address answers within 0.2 s
  local answer=
  ip neigh flush to "$address" dev "$card" 2>/dev/null
  ip route add "$address" dev "$card" metric $probe_metric 2>/dev/null # of a card without an address in that network
  ask "$address"
  for _ in 1 2 3 4; do
    sleep 0.05
    answer=$(ip neigh show to "$address" dev "$card")
    [[ $answer == *lladdr* ]] && break
  done
  remove_probe_route
  [[ $answer == *lladdr* ]] || return
  answer=${answer#*lladdr }
  fail address-duplicate "$address is already in use by the host with MAC address ${answer%% *}"
}

add() {
  case $address in
    *:*) add_ipv6 ;;
    *) ip addr add "$address/$length" dev "$card" ;;
  esac
}

add_ipv6() {                               # without the second in which the kernel looks for duplicates itself, and with its announcement
  local conf=/proc/sys/net/ipv6/conf/$card looks tells status
  exec {lock}>$run/.lock
  flock $lock                              # the settings are for all addresses of the card
  read -r looks <"$conf/accept_dad"
  read -r tells <"$conf/ndisc_notify"
  echo 0 >"$conf/accept_dad"
  echo 1 >"$conf/ndisc_notify"
  ip addr add "$address/$length" dev "$card" preferred_lft 0 # nothing that this machine begins comes from it
  status=$?
  for _ in {1..60}; do [ "$(ip -o addr show dev "$card" to "$address" tentative)" ] && sleep 0.05 || break; done
  echo "$looks" >"$conf/accept_dad"
  echo "$tells" >"$conf/ndisc_notify"
  exec {lock}>&-
  return $status
}

announce() {                               # a question to all, in the name of the address: who knows it learns its new card by that
  local nobody=169.254.$((RANDOM % 50 + 50)).$((RANDOM % 254 + 1)) # clouds have services above and below
  [[ $address == *:* || -e $provider ]] && return
  ip route add "$nobody" dev "$card" src "$address" && ask "$nobody"
  ip route del "$nobody" dev "$card"
}

set_address() {
  rm -f "$problem"
  command -v ip >/dev/null || fail address-no-ip "the ip command is not installed: install iproute2"
  drop                                     # what a unit left that was killed
  card=$given
  [ "$(ip -o addr show to "$address")" ] && fail address-here "$address is already configured on this machine outside Flotilla"
  [ "$card" ] || card=$(network_card) ||
    fail address-no-network "no network interface is in the subnet of $address; to use the address anyway, specify the interface: Address=$address/$length eth1"
  [ -e "/sys/class/net/$card" ] || fail address-no-card "network interface $card does not exist on this machine"
  [ -e "$hook" ] || refuse_duplicate       # a provider's router answers for the address
  echo "$card" >"$held"
  add || fail address-failed "cannot add $address to $card"
  announce
  echo "added $address to $card"
  if [ -e "$provider" ]; then
    call_provider || fail address-hook-failed "cannot move $address: $outcome"
    [ -z "$outcome" ] || echo "$outcome"
  elif [ -e "$hook" ]; then call_hook; fi
}

call_provider() {                          # sets $outcome
  outcome=$(timeout 60 bash "$provider" assign "$address" "$card" <"${0%/*}/provider.env") && return
  outcome=${outcome:-the provider did not answer in time}
  return 1
}

watch_provider() {                         # the lease stops the former holder, but not a request that it has already sent
  local delay=5
  while sleep $delay; do
    # The address probably still works during an outage of the API, so the service keeps running.
    call_provider || outcome="cannot verify the route of $address: $outcome"
    [ -z "$outcome" ] || echo "$outcome"
    delay=$((delay < 30 ? delay * 2 : 60))
  done
}

call_hook() {                              # the output may contain the hook's token, so it goes only to the journal
  local first interpreter=sh argument=
  IFS= read -r first <"$hook"              # the kernel cannot do this: /run may be mounted with noexec
  [[ $first != '#!'* ]] || IFS=$' \t\r' read -r interpreter argument <<<"${first:2}"
  command -v "$interpreter" >/dev/null || fail address-hook-failed "the interpreter of the hook, $interpreter, is not installed"
  timeout 60 "$interpreter" ${argument:+"$argument"} "$hook" "$address" </dev/null ||
    fail address-hook-failed "the hook could not move $address (exit status $?); its output is in the journal of flotilla-address@$address.service"
}

announce_again() {                         # a neighbour may have missed the first announcement, or heed only gratuitous ARP
  # The other program named arping would announce the machine's own address.
  [[ $address != *:* && $(arping -V 2>&1) == *iputils* ]] && { timeout 5 arping -q -U -c 2 -I "$card" "$address" >/dev/null & }
  sleep 1
  announce
}

check() {
  read -r card <"$held" || exit 1
  [[ $(ip -o link show dev "$card" 2>/dev/null) == *LOWER_UP* ]] || { echo "$card has no carrier" >&2; exit 1; }
  there || { echo "$address is missing from $card" >&2; exit 1; }
}

keep() {                                   # who configures the network anew may take it away
  local events=
  read -r card <"$held"
  if [ -e "$provider" ]; then watch_provider & fi
  announce_again
  while :; do
    [ "$events" ] || exec {events}< <(exec ip monitor address)
    if ! there; then
      echo "$address disappeared from $card: adding it again"
      # The machine's own address has to be back before: the first one in a network is the source of all connections.
      until [ "$given" ] || network_card >/dev/null; do sleep 0.2; done
      until add 2>/dev/null || there; do sleep 1; done
      announce
      announce_again
    fi
    read -r -t 60 -u "$events" || (($? > 128)) || { exec {events}<&-; events=; sleep 1; }
  done
}

drop() {
  remove_probe_route                       # the unit may have been stopped during the probe
  read -r card 2>/dev/null <"$held" || return 0
  # By default the kernel removes all addresses of a network with the first one, the machine's own too.
  [[ $address == *:* ]] || echo 1 2>/dev/null >"/proc/sys/net/ipv4/conf/$card/promote_secondaries"
  there && { ip addr del "$address/$length" dev "$card" || exit 1; }
  rm -f "$held"
  echo "removed $address from $card"
}

case $verb in
  set) set_address ;;
  keep) keep ;;
  check) check ;;
  drop) drop ;;
esac
