user=$1 count=0; shift
for home in $(getent passwd "$user" root | cut -d: -f6 | sort -u); do
  for file in "$home/.ssh/authorized_keys" "$home/.ssh/authorized_keys2" "$home"/.ssh/authorized_keys.d/*; do
    [ -f "$file" ] && file=$(readlink -f "$file") || continue
    number=0
    for word; do
      number=$((number + 1))
      [ $((number % 2)) = 1 ] && grep -qF -- "$word" "$file" || continue
      cp -p "$file" "$file.flotilla" && { grep -vF -- "$word" "$file" >"$file.flotilla"; [ $? -le 1 ] && durable_rename "$file.flotilla" "$file"; } || exit 1
      count=$((count + 1))
    done
  done
done
# Sessions are found in the journal. A login may be under way, and a busy machine logs it late.
[ $count = 0 ] || sleep 1
status=0
case $* in *SHA256:*) timeout 30 journalctl --sync >/dev/null || status=$? ;; esac
for word; do
  case $word in SHA256:*) ;; *) continue ;; esac
  for pid in $(journalctl -b --quiet --no-pager --output=short SYSLOG_IDENTIFIER=sshd + SYSLOG_IDENTIFIER=sshd-session |
      grep -F "$word" | sed -n 's/.*sshd[a-z-]*\[\([0-9]*\)\]: Accepted .*/\1/p'); do
    read -r name 2>/dev/null <"/proc/$pid/comm" || continue
    case $name in sshd*) kill -KILL "$pid" && count=$((count + 1)) ;; esac
  done
done
[ $status = 0 ] || { echo "the journal could not be synced, so a session may still be open" >&2; exit 1; }
echo $count
