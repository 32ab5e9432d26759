#!/bin/bash
# drbd-memory.sh STEP CASE ADDRESS PEER_ADDRESS: one machine's part of drbd-memory.ts. Both machines run each step together.
set -eu
step=$1 case=$2 address=$3 peer_address=$4
own=${address##*.} peer=${peer_address##*.}

connect_wireguard() {
  ip link add wg0 type wireguard
  wg set wg0 listen-port 51820 private-key <(printf %032d "$own"0 | base64) \
    peer "$(printf %032d "$peer"0 | base64 | wg pubkey)" endpoint "$peer_address:51820" allowed-ips 192.0.2.0/24
  address=192.0.2.$own peer_address=192.0.2.$peer
  ip addr add "$address/24" dev wg0
  ip link set wg0 up
}

# create_disk NUMBER MEGABYTES: prints the name of a new block device.
create_disk() {
  if [ "$case" = raw ]; then
    echo "/dev/vda$1"
  else
    fallocate -l "$2M" "/var/disk$1"
    losetup --find --show --direct-io=on -b 512 "/var/disk$1"
  fi
}

create_mirrors() {
  echo 'global { usage-count no; }' >/etc/drbd.conf
  for minor in "$own" "$peer"; do
    cat >>/etc/drbd.conf <<EOF
resource v$minor {
  device minor $minor; disk $(create_disk "$minor" 400); meta-disk $(create_disk $((minor - 10)) 40);
  net { protocol C; ping-int 1; ping-timeout 10; timeout 9; connect-int 1; ko-count 7; max-buffers 8000; }
  floating $address:78$minor; floating $peer_address:78$minor;
}
EOF
  done
  modprobe drbd
  drbdadm -- --force create-md all
  drbdadm up all
  until [ "$(drbdadm cstate "v$own")" = Connected ]; do sleep 1; done
  drbdadm -- --clear-bitmap new-current-uuid "v$own"
  drbdadm primary "v$own"
}

prepare() {
  local device=/dev/drbd$own
  [ "$case" != raw ] || printf '%s\n' 'label: gpt' /dev/vda{1,2}:size=40M /dev/vda{11,12}:size=400M | sfdisk -q /dev/vda
  udevadm settle
  udevadm control --stop-exec-queue
  sysctl -q kernel.hung_task_timeout_secs=15 kernel.printk=7
  [[ $case != *reserve ]] || sysctl -q vm.min_free_kbytes=45056
  [[ $case != wireguard* ]] || connect_wireguard
  if [ "$case" = control ]; then
    device=$(create_disk "$own" 400)
    systemd-run -q sh -c 'nc -dkl 7800 | while :; do dd of=/var/received bs=1M count=256 iflag=fullblock status=none; done'
  else
    create_mirrors
  fi
  mkfs.xfs -qK "$device"
  mount "$device" /mnt
  mount -t ramfs ballast /media
}

# Writes 16 MB through the page cache, at an offset in a file that is much larger than the available memory.
write_chunk() {
  dd if=/dev/zero of=/mnt/bulk bs=1M count=16 seek=$(($1 % 16 * 16)) conv=notrunc status=none
  [ "$case" != control ] || dd if=/dev/zero bs=1M count=16 status=none >"/dev/tcp/$peer_address/7800"
}

# Prints the longest interval between two synced appends, in seconds, once /run/writing is gone.
probe() {
  perl -MIO::Handle -e '
    sub now { open my $uptime, "<", "/proc/uptime" or die $!; <$uptime> + 0 }
    open my $file, ">>", "/mnt/probe" or die $!;
    my ($last, $longest) = (now(), 0);
    while (-e "/run/writing") {
      syswrite $file, "x" and $file->sync or die $!;
      my $now = now();
      $longest = $now - $last if $now - $last > $longest;
      $last = $now;
      select undef, undef, undef, 0.1;
    }
    print $longest'
}

available_mb() { awk '/^MemAvailable/ { print int($2 / 1024) }' /proc/meminfo; }

load() {
  local chunks=0 available
  while available=$(available_mb) && ((available > 31)); do
    dd if=/dev/zero bs=1M count=$(((available - 29) * 2 / 3)) status=none >>/media/ballast
  done
  touch /run/writing
  probe >/run/stall &
  SECONDS=0
  while ((SECONDS < 40)); do write_chunk $((chunks++)); done
  sync /mnt/bulk
  rm /run/writing
  wait $!
  rm /media/ballast /mnt/bulk
  nstat | awk '/Retrans|Timeouts|Drop|Prune|Memory|Discard|Errors/ { printf "%s=%s ", $1, $2 } END { print "" }'
  echo "result $available $((chunks * 16)) $(</run/stall) end"
}

case $step in
  prepare) prepare ;;
  load) load >/dev/kmsg 2>&1 ;;
esac
