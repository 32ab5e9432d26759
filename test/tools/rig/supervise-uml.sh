#!/bin/bash
# Boots one machine of user-mode-linux or QEMU, and boots it again when it asks for a reboot: by itself it would, and not get its link
# back. The link has the name that the host's end of any machine's link has. Whoever cuts the power kills this process group,
# then the machine's cgroup.
# usage: supervise-uml.sh MACHINE_DIR PORT "CGROUP..." LINUX_COMMAND...
set -u
dir=$1 port=$2
read -ra cgroups <<<"$3"
shift 3

mkdir -p "${cgroups[@]}"
rm -f "$dir/seen/boot_id"
ip tuntap add dev "$port" mode tap && ip link set "$port" master "$(<"$dir/bridge")" up || exit 1
while :; do
  echo "== boot $(date +%T.%3N) on $(<"$dir/bridge")"
  (
    for cgroup in "${cgroups[@]}"; do echo $BASHPID >"$cgroup/cgroup.procs" || exit 1; done
    exec "$@"
  ) &
  wait $!
  rc=$?
  rm -f "$dir/seen/boot_id"
  # A restart in an emergency says nothing; a kernel that cannot boot exits with 1, or ends its panic with its offset.
  [ $rc = 0 ] && ! tail -n 5 "$dir/console.log" | grep -qE 'reboot: (System halted|Power down)|Kernel Offset' || break
done
echo "== off ($rc) $(date +%T.%3N)"
