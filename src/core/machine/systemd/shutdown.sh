
exec 3> >(exec 4<&0
  pause=1
  until systemd-inhibit --what=shutdown --mode=delay --who=Flotilla --why='moving units to other machines' \
    sh -c 'read -r go || sleep @LINGER_S@' <&4; do
    read -r -t $pause -u 4
    (($? > 128)) || break
    ((pause < @PAUSE_S_MAX@)) && ((pause *= 2))
  done >/dev/null 2>&1 &)
exec 6>&1
listen() {
  echo subscribing
  exec 5< <(exec busctl --match="type='signal',sender='@LOGIND@',member='PrepareForShutdown'" monitor 2>&1 >&6)
  monitor=$!
  read -r -u 5
  busctl --timeout=2 get-property @LOGIND@ /org/freedesktop/login1 @LOGIND@.Manager PreparingForShutdown
}
listen || echo 'b false'
pause=1 left=1
until read -r -t 1 go; do
  (($? > 128)) || break
  kill -0 $monitor 2>/dev/null || ((--left > 0)) && continue
  if listen; then pause=1; elif ((pause < @PAUSE_S_MAX@)); then ((pause *= 2)); fi
  left=$pause
done
[ "$go" ] && echo >&3
kill $monitor
