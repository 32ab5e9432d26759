#!/bin/bash
# qemu-disk.sh IMAGE MACHINE_DIRECTORY ADDRESS: creates the disks of a QEMU machine, and copies its kernel beside them.
# Run it in a mount namespace of its own.
set -eu
umask 022
image=$1 directory=$2 address=$3
mount -t overlay rig -o "lowerdir=$image,upperdir=$directory/upper,workdir=$directory/work" "$directory/root"
cd "$directory/root"

cat >etc/systemd/system/rig.service <<EOF
[Unit]
Description=Configure the network and report the boot ID to the rig
Before=network.target ssh.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec 'modprobe -a virtio_net virtio_blk; ip link set eth0 name host0 up; ip addr add $address/24 dev host0; \\
  ip route add default via ${address%.*}.1; cat /proc/sys/kernel/random/boot_id >/dev/ttyS1'
EOF
ln -s ../rig.service etc/systemd/system/multi-user.target.wants/

# Compiling all of AppArmor's profiles would take a minute.
find etc/apparmor.d -maxdepth 1 -type f ! -name crun ! -name podman -delete
ln -sf /usr/lib/systemd/system/apparmor.service etc/systemd/system/sysinit.target.wants/

# Each of these takes seconds under emulation.
for unit in {cron,e2scrub_reap,ldconfig,loop-nodes,modprobe@}.service getty.target timers.target \
  systemd-{hwdb-update,journal-catalog-update,logind,networkd,networkd-wait-online,sysusers,udev-trigger}.service \
  systemd-networkd.socket {dev-hugepages,sys-kernel-debug,sys-kernel-tracing}.mount; do
  ln -sf /dev/null "etc/systemd/system/$unit"
done
mkdir -p etc/systemd/system-generators
for generator in usr/lib/systemd/system-generators/systemd-*; do
  [[ $generator = *-fstab-* ]] || ln -s /dev/null "etc/systemd/system-generators/${generator##*/}"
done
printf '%s\n' 'UsePAM no' 'KexAlgorithms curve25519-sha256' >etc/ssh/sshd_config.d/qemu.conf

mkdir "$directory/seen"
cp boot/vmlinuz-* "$directory/vmlinuz"
truncate -s 1G "$directory/data"
truncate -s 16G "$directory/disk"
mke2fs -q -t ext4 -m 0 -E root_owner=0:0 -d . "$directory/disk"
