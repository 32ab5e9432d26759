#!/bin/sh
# read-filter.sh DROPPED: prints the state of the mesh's filter and of its peers, as lines of "KEY VALUE". If more packets than DROPPED
# have been dropped, it then sends a datagram to each peer's discard port, so that the next reading shows which links work.
set -eu
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
interface=@INTERFACE@ config=@CONFIG_FILE@ unit_file=@UNIT_FILE@

if grep -qxF '@DECLINED_LINE@' "$unit_file"; then
  echo 'setting declined'
elif grep -q ' xfrm ' "$unit_file"; then
  echo 'setting installed'
  policies=$(ip -o xfrm policy list dir in)
  printf '%s\n' "$policies" | awk '/ priority @PEER_PRIORITY@ / { print "admits", $2 } / priority @BLOCK_PRIORITY@ / { print "blocks", $2 }'
fi

sed -n '/^\[Peer\]/,$p' "$config" | grep -E '^(\[Peer\]|PublicKey|AllowedIPs|Endpoint)' | sed 's/^/config /'
transfer=$(wg show "$interface" transfer)
printf '%s\n' "$transfer" | sed 's/^/transfer /'

# A kernel without these statistics has no such file.
dropped=0
[ ! -e /proc/net/xfrm_stat ] || dropped=$(awk '$1 == "XfrmInPolBlock" { print $2 }' /proc/net/xfrm_stat)
echo "dropped $dropped"

[ "$dropped" -gt "${1:-$dropped}" ] || exit 0
sed -n 's|^AllowedIPs = \(.*\)/32$|\1|p' "$config" | while read -r address; do
  # A datagram that cannot be sent leaves the peer silent, which is reported.
  bash -c 'echo >"/dev/udp/$0/9"' "$address" 2>/dev/null || true
done
