#!/bin/sh
# mesh.sh VERB [ARGUMENT...]: inspects or changes this machine's part of the WireGuard mesh. The private key is in the configuration
# of wg-quick, and appears in no output and on no command line. wg's input and output are pipes or files in /etc/wireguard, because
# AppArmor on Ubuntu allows it nothing else.
set -eu
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
umask 077
interface=@INTERFACE@ config=@CONFIG_FILE@ unit=@UNIT@ unit_file=@UNIT_FILE@

private_key() { sed -n 's/^PrivateKey = //p' "$config"; }

has_interface() { ip link show dev "$interface" >/dev/null 2>&1; }

show() {
  shown=$(wg show "$interface" "$1")
  printf '%s\n' "$shown" | sed "s/^/$1 /"
}

is_up() {
  systemctl -q is-active "$unit" && [ -n "$(ip -o -4 address show dev "$interface" up 2>/dev/null)" ]
}

# Listing the policies would load their kernel module. Without that module, or without a mesh, there is no filter to list.
may_have_filter() { [ -e "$config" ] && ! modprobe -nv xfrm_user 2>/dev/null | grep -q '^insmod'; }

# survey [load]: each line is "KEY VALUE". It loads a kernel module only with `load`.
survey() {
  print_mesh_facts
  sed -n '/^\[listen\]/,/^$/s/^host = "\(.*\)"$/member-address \1/p' @CONFIGURATION@/flotillad.toml 2>/dev/null || true
  [ ! -e "$config" ] || sed '/PrivateKey/Id; /PresharedKey/Id; s/^/config /' "$config"
  [ ! -e "$unit_file" ] || sed 's/^/unit /' "$unit_file"
  if [ "${1-}" != load ] && ! may_have_filter; then
    echo 'xfrm presumed'
  elif policies=$(ip -o xfrm policy list dir in 2>/dev/null); then
    echo 'xfrm available'
    printf '%s\n' "$policies" | awk '
      / priority @PEER_PRIORITY@ / { print "admits", $2, (/ sport / ? "one-port" : "any-port") }
      / priority @BLOCK_PRIORITY@ / { print "blocks", $2 }'
  fi
  command -v wg-quick >/dev/null || return 0

  echo 'tools installed'
  if [ -e "$config" ] && key=$(private_key | wg pubkey 2>/dev/null); then echo "saved-key $key"; fi
  if systemctl -q is-enabled "$unit" 2>/dev/null; then echo 'boot enabled'; fi
  if is_up; then
    for field in public-key listen-port allowed-ips endpoints; do show $field; done
  fi
}

# Prints the public key. The private one waits for `write new`.
make_key() {
  mkdir -p "${config%/*}"
  key=$(wg genkey)
  printf '%s\n' "$key" >"$config.next"
  key=$(printf '%s\n' "$key" | wg pubkey)
  echo "$key"
}

insert_key() {
  while IFS= read -r line; do
    printf '%s\n' "$line"
    [ "$line" != '[Interface]' ] || printf 'PrivateKey = %s\n' "$key"
  done
}

# write new|same CONFIGURATION UNIT: saves both files. The running interface does not change.
write() {
  if [ "$1" = new ]; then key=$(cat "$config.next"); else key=$(private_key); fi
  [ ! -e "$config" ] || chmod 600 "$config"
  printf '%s' "$2" | durable_write "$config" insert_key
  rm -f "$config.next"
  sync -d /etc

  if [ "$(cat "$unit_file" 2>/dev/null)" != "$(printf '%s' "$3")" ] || ! systemctl -q is-enabled "$unit"; then
    umask 022
    durable_write "$unit_file" printf '%s' "$3"
    systemctl -q enable "$unit"
    sync -d "${unit_file%/*}/multi-user.target.wants"
  fi
}

# The block goes first, so that no peer is cut off meanwhile.
remove_filter() {
  ip xfrm policy deleteall priority @BLOCK_PRIORITY@
  ip xfrm policy deleteall priority @PEER_PRIORITY@
}

# activate [FORMER_SOURCE...]: makes the interface and its filter follow the saved files. If it is up, it stays up, and unchanged peers
# keep their sessions.
activate() {
  for source; do ip xfrm policy deleteall src "$source" priority @PEER_PRIORITY@; done

  if is_up; then
    sed -n 's/^ExecStartPre=-//p' "$unit_file" | sh -e

    # syncconf erases the interface's key if the file has none.
    trap 'rm -f "$config.sync"' EXIT
    grep -vE '^(Address|MTU) ' "$config" >"$config.sync"
    output=$(wg syncconf "$interface" "$config.sync" 2>&1) && return
    echo "$output" >&2
    exit 1
  fi

  systemctl stop "$unit"
  ! has_interface || ip link delete dev "$interface"
  systemctl start "$unit" 2>/dev/null && return
  journalctl -q -o cat -n 3 "_SYSTEMD_UNIT=$unit" >&2
  exit 1
}

has_line() { printf '%s\n' "$1" | grep -qxF "$2"; }

# Sends a datagram to the discard port of each peer with one of these keys, one on each line. The peer answers with ICMP, or, if its
# firewall drops the datagram, with a keepalive after 10 s. A datagram that cannot be sent leaves the peer silent, which is reported.
provoke() {
  wg show "$interface" allowed-ips | while read -r peer address; do
    ! has_line "$1" "$peer" || bash -c 'echo >"/dev/udp/$0/9"' "${address%/*}" 2>/dev/null || true
  done
}

# await SECONDS KEY...: waits for a session with each of these peers, and prints the keys of those that have none. A handshake stays
# valid for 180 s after a link has failed, so something must also arrive from the peer during the wait.
await() {
  deadline=$(($(date +%s) + $1))
  shift
  transfer_before=$(wg show "$interface" transfer)

  while :; do
    handshakes=$(wg show "$interface" latest-handshakes)
    transfer=$(wg show "$interface" transfer)
    current=$(echo "$handshakes" | awk -v now="$(date +%s)" 'now - $2 <= 180 { print $1 }')
    heard=$(printf '%s\n' "$transfer_before" "$transfer" | awk '$1 in bytes && $2 != bytes[$1] { print $1 } { bytes[$1] = $2 }')
    silent=$(for peer; do { has_line "$current" "$peer" && has_line "$heard" "$peer"; } || echo "$peer"; done)
    if [ -z "$silent" ] || [ "$(date +%s)" -ge "$deadline" ]; then break; fi

    provoke "$silent"
    sleep 0.3
  done

  echo "$silent"
}

verb=$1
shift
case $verb in
  survey) survey "$@" ;;
  remove-filter) remove_filter ;;
  make-key) make_key ;;
  write) write "$@" ;;
  activate) activate "$@" ;;
  await) await "$@" ;;
esac
