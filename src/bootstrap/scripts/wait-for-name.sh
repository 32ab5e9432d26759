tries=0
until timeout 5 getent hosts "$1"; do
  tries=$((tries + 1)); [ $tries -lt 10 ] && systemctl -q is-active systemd-resolved || exit 1; sleep 0.5
done
