i=0
until systemctl show --property=Version || [ $((i += 1)) -gt 80 ]; do sleep 0.1; done >/dev/null 2>&1
exec @BRIDGE@ --bus-path=unix:path=@PRIVATE_SOCKET@
