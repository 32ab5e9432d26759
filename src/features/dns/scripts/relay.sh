#!/bin/bash
# relay.sh [ZONE SERVER...]: routes the zone to these servers, and changes no other setting of systemd-resolved. Without arguments it
# removes the route. Prints "started" unless the route was already in effect.
#
# Before version 258, a further set of servers needs a link of its own, and their queries must leave through that link unless they go
# to loopback. So the link's server is a second systemd-resolved on loopback, which knows only the members.
set -eu
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
umask 022
unit=flotilla-names-relay.service file=@DIRECTORY@/relay.conf link=@LINK@ listener=@LISTENER@
mkdir -p "${file%/*}"
exec 9>"$file.lock"
flock 9

stop() {
  [ ! -e /sys/class/net/$link ] || ip link delete $link
  [ "$(systemctl show --value -p LoadState $unit)" = not-found ] || systemctl stop $unit
}

if [ $# = 0 ]; then
  stop
  exit
fi
zone=$1
shift
settings=$(printf '%s\n' '[Resolve]' DNS= "DNS=$*" Domains= "Domains=~$zone" DNSStubListenerExtra={,$listener} \
  {DNSStubListener,DNSSEC,DNSOverTLS,LLMNR,MulticastDNS,ReadEtcHosts}=no)
if systemctl -q is-active $unit && [[ $(<"$file") == "$settings" && $(resolvectl dns $link) == *$listener* ]]; then exit; fi
stop
trap stop EXIT
echo "$settings" >"$file"

properties=(
  "Description=Relays DNS queries for the zone $zone to the members"
  Type=notify Restart=always RestartSec=1 User=systemd-resolve NoNewPrivileges=yes
  # As in its own unit. Version 252 exits if it cannot drop capabilities.
  {AmbientCapabilities,CapabilityBoundingSet}'=CAP_SETPCAP CAP_NET_RAW CAP_NET_BIND_SERVICE'
  # It must see neither the bus, nor the settings and sockets of the machine's own instance.
  'TemporaryFileSystem=/etc/systemd /run /run/systemd/resolve:mode=0777'
  "BindReadOnlyPaths=/run/systemd/notify $file:/etc/systemd/resolved.conf.d/zz-flotilla.conf"
)
systemd-run --collect --unit=$unit "${properties[@]/#/--property=}" /lib/systemd/systemd-resolved >&2

# A link counts only with a carrier and an address: here the dummy address of RFC 7600. Some kernels lack dummy links.
ip link add $link type veth peer name $link-p
ip address add 192.0.0.8/32 scope site dev $link
ip link set $link-p up
ip link set $link up
for setting in default-route dnssec dnsovertls llmnr mdns; do resolvectl $setting $link no; done
resolvectl domain $link "~$zone"
resolvectl dns $link $listener
trap - EXIT
echo started
