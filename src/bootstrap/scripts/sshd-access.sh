#!/bin/sh
# sshd-access.sh USER LOGIN...: prints the user's groups, and the lines of sshd_config that restrict logins. Then, after a line
# "next" each, it prints sshd's settings for every LOGIN, which has the form of `sshd -C`.
export LC_ALL=C PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin"
search() { grep -EHinr "^[[:space:]]*$1" /etc/ssh/sshd_config /etc/ssh/sshd_config.d 2>/dev/null; }

for id in $(id -G "$1"); do echo "group $(getent group "$id" | cut -d: -f1)"; done
search '(AllowUsers|DenyUsers|AllowGroups|DenyGroups|PubkeyAuthentication|AuthenticationMethods|PermitRootLogin)' |
  sed -E 's/^([^:]*:[0-9]*):[[:space:]]*([A-Za-z]*).*/at-\2 \1/'
# These conditions depend on more than the address of the client.
[ -z "$(search 'Match.*[[:space:]](Host|LocalAddress|RDomain)[[:space:]=]')" ] || echo 'uncertain yes'
# The lease session needs an sshd among its ancestors, which Tailscale SSH is not.
pid=$$
while [ "${pid:-0}" -gt 1 ] && read -r name <"/proc/$pid/comm"; do
  case $name in sshd* | tailscaled) echo "server $name" && break ;; esac
  pid=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$pid/status")
done
! systemctl is-active --quiet ssh.service ssh.socket sshd.service sshd.socket || echo 'has-sshd yes'
shift
for login; do
  echo next
  sshd -T -C "$login" 2>/dev/null
done
