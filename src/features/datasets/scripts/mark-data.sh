set -e
[ -z "$4" ] || { read -r g <"@RAN_PATH@" && [ "$g" -ge "$2" ]; } 2>/dev/null || exit 0
eval "export $(systemctl show -P Environment -- "$1")"; @LOOK@
@HAS_DATA@ || exit 0
[ "$s" -ge "$3" ] || { echo stale; exit 0; }
[ -z "$5" ] || [ "$s" -le "$2" ] || [ "$s" -gt "$5" ] || { echo "ahead $s"; exit 0; }
[ "$s" -ge "$2" ] || { @NOTE@ }
if grep -qx "restored $3" "$m"; then echo restored; else echo kept; fi
