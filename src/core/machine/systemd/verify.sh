# shellcheck shell=sh disable=SC2010,SC2046,SC2154
# Prints the keys that systemd knows, and what it says of the unit files in $d. Unit names contain no spaces.
/usr/lib/systemd/systemd --dump-configuration-items 2>/dev/null || /lib/systemd/systemd --dump-configuration-items
cd "$d" && systemd-analyze verify --man=no -- $(ls | grep -v '\.d$') 2>&1
