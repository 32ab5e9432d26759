#!/bin/bash
# A ClusterLabs fence agent for the machines of a rig: asks whoever stands in front of them (power-desk.ts).
while IFS='=' read -r key value; do
  case $key in action) action=$value ;; plug) plug=$value ;; password) password=$value ;; esac
done
[ "$password" = tide ] || { echo "the desk does not know $password" >&2; exit 1; }
desk=/srv/nas/power-desk answer=answer.$HOSTNAME.$$
mkfifo $desk/$answer || exit 1
trap 'rm -f $desk/$answer' EXIT
echo "$action $plug $answer" >$desk/requests
read -r code said <$desk/$answer
echo "$said"
exit "$code"
