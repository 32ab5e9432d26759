# shellcheck shell=bash
# login-watch.sh USER SECONDS /etc exits when something has changed on which a login depends, or when its input ends. Until then
# it prints nothing, because a lost packet would delay the registration that a new leader sends over the same connection.
#
# A needless exit costs only one login, so it watches widely, and also exits on any error.
set -o pipefail
seconds=$2 etc=$3
IFS=: read -r _ _ _ _ _ home shell < <(getent passwd "$1") || exit

fingerprint() {
  {
    # Some of these do not exist, which is part of the result. sshd rewrites its PID file when it is reloaded.
    stat -L -c '%n %z' "$shell" "$home" "$home"/{.[!.]*,.ssh/*,.config/fish/*} /run/{nologin,sshd.pid} 2>&1
    stat -c '%n %z' /run/systemd/units/invocation:{ssh,sshd}.{service,socket} 2>&1
    # A rule that is added by hand changes no file. Without nft, the error is the result.
    nft --stateless --terse list ruleset 2>&1
    find "$etc/" -xdev -maxdepth 3 -printf '%p %C@\n'
  } | cksum
}

first=$(fingerprint) || exit
while read -r -t "$seconds" _; (($? > 128)); do
  latest=$(fingerprint) && [ "$latest" = "$first" ] || exit 0
done
