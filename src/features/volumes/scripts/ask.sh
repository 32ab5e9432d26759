verb=$1 driver=$2 volume=$3 mount=$4 limit=$5 text=$6 owner=$7 boot=$8 until=$9 shipped=
export FLOTILLA_STALE=${10} FLOTILLA_SIZE=${11}
umask 022
mkdir -p @VOLUME_DIRECTORY@
export PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
@FIND_DRIVER@
command=("${interpreter[@]}" "$program")
if [ -z "$program" ]; then
  [ "$text" ] || exit @DRIVER_MISSING@
  command=(/bin/bash -c "$text" "$driver")
fi
[ -z "$broken" ] || { echo "the driver script has a syntax error: $broken" >&2; exit 1; }
settings=/etc/flotilla/drivers/$driver.env # as systemd reads it for the attach unit, but for lines that go on
[ -f "$settings" ] && while IFS= read -r line || [ "$line" ]; do
  [[ $line =~ ^[[:space:]]*([A-Za-z_][A-Za-z0-9_]*)=(.*)$ ]] || continue
  name=${BASH_REMATCH[1]} value=${BASH_REMATCH[2]}
  [[ $value =~ ^\"(.*)\"[[:space:]]*$ || $value =~ ^\'(.*)\'[[:space:]]*$ ]] && value=${BASH_REMATCH[1]}
  export "$name=$value"
done <"$settings"
exec 9>>"@VOLUME_DIRECTORY@/.$volume.$verb"
flock -n 9 || exit @STILL_RUNNING@
link=@VOLUME_DIRECTORY@/$volume
if [ "$owner" ]; then # what was sent long ago has come too late: the volume may be wanted there again
  read -r now _ </proc/uptime
  left=$((until - ${now/./}))
  [ "$boot" = "$FLOTILLA_BOOT" ] && [ $left -gt 0 ] || exit @TOO_LATE@
  [ $left -ge $((limit * 100)) ] || limit=$((left / 100)).$(printf %02d $((left % 100)))
fi
if [ "$owner" = "$FLOTILLA_MACHINE" ]; then
  number=$(stat -Lc '%Hr:%Lr' "$link" 2>/dev/null)
  [ "$number" ] && grep -q " $number " /proc/1/mountinfo && exit @STILL_MOUNTED@
fi
timeout "$limit" sh -c '@TIME_LIMIT@' sh "${command[@]}" "$verb" "$volume" ${owner:+"$owner"} </dev/null
status=$?
[ "$status $owner" = "0 $FLOTILLA_MACHINE" ] && rm -f "$link"
exit $status
