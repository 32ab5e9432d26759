#!/bin/bash
# A stand-in for the programs that the gluster driver calls.
cd "$GLUSTER_NOTES" || exit
case ${0##*/} in
  gluster) echo "$5" >>calls; cat "$5" ;; # gluster --mode=script volume heal VOLUME VERB fails without a file for the verb
  systemctl) test -e active ;;
  systemd-run) "${@: -4}" >.data.heal 2>&1; exit 0 ;;
esac
