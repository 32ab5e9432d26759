#!/bin/bash
# Boots one machine, and boots it again when it asks for a reboot (nspawn --keep-unit then exits with 133).
# It outlives the process that started it. Whoever cuts the power kills this process group, then the machine's cgroup.
# usage: supervise.sh MACHINE_DIR BASE "CGROUP..." NSPAWN_COMMAND...
set -u
dir=$1 base=$2 disk=${0%/*}/root-disk.sh
read -ra cgroups <<<"$3"
shift 3

# The pid file holds the start time too (field 22 of stat), so that a reused pid is never taken for ours.
record_nspawn() {
  local stat fields
  stat=$(cat "/proc/$1/stat" 2>/dev/null) || return
  read -ra fields <<<"${stat##*) }"
  echo "$1 ${fields[19]}" >"$dir/nspawn.new" && mv "$dir/nspawn.new" "$dir/nspawn.pid"
}

rc=133
while [ $rc = 133 ]; do
  # Mounting again recovers the disk after a power cut, and otherwise syncs what the host has put on it.
  bash "$disk" mount "$dir" || exit
  # With xino, files and directories have the same device number, although the layers are on two file systems.
  mount -t overlay rig -o "lowerdir=$base,upperdir=$dir/upper,workdir=$dir/work,xino=on" "$dir/root" || exit
  # Cgroups are new at each boot: a v2 cgroup whose controllers were handed down takes no process any more.
  for cgroup in "${cgroups[@]}"; do
    for _ in {1..100}; do
      [ -d "$cgroup" ] || break
      find "$cgroup" -depth -type d -exec rmdir {} + 2>/dev/null || sleep 0.02
    done
    mkdir -p "$cgroup"
  done
  echo "== boot $(date +%T.%3N) on $(<"$dir/bridge")"
  (
    for cgroup in "${cgroups[@]}"; do echo $BASHPID >"$cgroup/cgroup.procs" || exit 1; done
    exec "$@" --network-bridge="$(<"$dir/bridge")" --boot
  ) &
  record_nspawn $!
  wait $!
  rc=$?
  # An orderly reboot has synced the disk by now, and a forced one has not.
  [ $rc != 133 ] || bash "$disk" discard "$dir"
done
echo "== off ($rc) $(date +%T.%3N)"
