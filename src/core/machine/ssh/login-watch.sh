# shellcheck shell=bash
# login-watch.sh USER SECONDS /etc exits when something has changed on which a login depends, or when its input ends. Until then
# it prints nothing, because a lost packet would delay the registration that a new leader sends over the same connection.
#
# A needless exit costs only one login, so it watches widely, and also exits on any error.
set -o pipefail
seconds=$2 etc=$3

# A rule that is added by hand changes no file. A missing program is part of the result. A large blocklist costs more to list than
# a login does, so it counts as an error.
list_firewall() {
  local listings='nft --stateless list ruleset; iptables-save; ip6tables-save; iptables-legacy-save; ip6tables-legacy-save'

  # The dates and counters change by themselves.
  timeout 0.5 bash -c "$listings; true" 2>&1 | sed -E '/^#/d; s/ \[[0-9:]+\]$//'
}

fingerprint() {
  {
    # Some of these do not exist, which is part of the result. sshd rewrites its PID file when it is reloaded.
    stat -L -c '%n %z' "$shell" "$home" "$home"/{.[!.]*,.ssh/*,.config/fish/*} /run/{nologin,sshd.pid} 2>&1
    stat -c '%n %z' /run/systemd/units/invocation:{ssh,sshd}.{service,socket} 2>&1
    find "$etc/" -xdev -maxdepth 3 -printf '%p %C@\n' && list_firewall
  } | cksum
}

# The login counts this session among those that sshd must allow. An immediate exit, as with a large blocklist, would hide that
# MaxSessions is too low.
give_up() {
  read -r -t "$seconds" _
  exit 1
}

IFS=: read -r _ _ _ _ _ home shell < <(getent passwd "$1") || give_up
first=$(fingerprint) || give_up

while read -r -t "$seconds" _; (($? > 128)); do
  latest=$(fingerprint) && [ "$latest" = "$first" ] || exit 0
done
