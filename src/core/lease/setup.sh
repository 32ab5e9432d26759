# Notes how far a service is that sets something up outside its processes: "flotilla-setup.sh STATE UNIT AFTER [DIRECTORY]".
SETUPS=${4:-$SETUPS}
f=$SETUPS/$2 state=$1 before=
[ -d $SETUPS ] || mkdir -p -m 700 $SETUPS || exit 255
[ -e "$f" ] && read -r before _ <"$f"
case $1 in
  stopped) read -r now _ </proc/uptime; state="stopped ${now%.*}${now#*.}" ;;
  down) # AFTER: what has taken it back although ExecStop= was not run, or did not end well
    case "$before $3 $SERVICE_RESULT" in
      down*|stopped*|*" post "*|"starting one exit-code") ;;
      *) exit 0 ;;
    esac ;;
esac
echo "$state" >"$f" || exit 255
