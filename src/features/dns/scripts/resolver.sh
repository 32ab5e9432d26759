export LC_ALL=C COLUMNS=60000
scopes=Link
[ -e @DROP_IN@ ] || scopes='Link|Global'
for _ in 1 2 3 4 5; do resolvectl --no-pager dns | grep -qE "^($scopes).*: *[^ ]" && break; sleep 1; done
for what in dns domain default-route; do echo "$what"; resolvectl --no-pager $what || exit; done
systemctl -q is-active @LINK_WATCH@ && echo kept-to-links
[ /etc/resolv.conf -ef /run/systemd/resolve/resolv.conf ] && ! grep -q '^hosts:.*resolve' /etc/nsswitch.conf && echo bypassed
grep -qsE '^(nameserver\s+127\.0\.0\.5[34]|hosts:.*resolve)' /etc/resolv.conf /etc/nsswitch.conf && echo queried
[ -e /sys/class/net/@RELAY_LINK@ ] && echo relay
true
