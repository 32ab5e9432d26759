#!/bin/bash
# pool.sh plan|apply [file BYTES | device PATH]: creates, mounts and enlarges the btrfs pool of a machine. `plan` changes nothing.
# Each line of output is "change TEXT", "warning TEXT", "refused TEXT", "hint TEXT" or "lacks PACKAGE".
# Every step is chosen from what exists on the machine, so a run that was interrupted can be repeated.
set -euo pipefail
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
umask 022
verb=$1 kind=${2:-} wanted=${3:-}
pool=@POOL_DIRECTORY@ size_min=@SIZE_MIN@ units=/etc/systemd/system
image=$pool.img intent=$pool.formatting tuning=flotilla-pool-loop.service
unit=$(systemd-escape --path --suffix=mount "$pool")
# A device may be visible to several machines, and two that mount it would destroy the file system.
label=flotilla-$(</etc/machine-id)
mib=$((1024 * 1024))
replace="to replace the pool, see docs/guides/local-disks.md"

refuse() { # MESSAGE HINT
  printf 'refused %s\nhint %s\n' "$1" "$2"
  exit
}

step() { # TEXT COMMAND...
  [ "$verb" = plan ] || "${@:2}" >&2
  echo "change $1"
}

human() { numfmt --to=iec "$1"; }
probe() { blkid -p -o value -s "$1" "$2" || [ $? = 2 ]; } # TAG PATH. The status is 2 if there is no such tag.
superblock() { btrfs inspect-internal dump-super "$source" | awk -v key="$1" '$1 == key { print $2 }'; }
mounted_device() { findmnt -nv -o SOURCE --mountpoint "$pool" | tail -n 1; }
has_module() { modprobe -qn "$1" 2>/dev/null; }

check_kernel() {
  grep -qw btrfs /proc/filesystems || has_module btrfs ||
    refuse "the kernel does not support btrfs, which the pool requires" "install a kernel with the btrfs module, or remove pool from cluster.toml"
  [ "$kind" = device ] || [ -c /dev/loop-control ] ||
    refuse "the machine has no loop devices, which a pool in a file requires" "load the loop module, or set pool = { device = \"...\" }"
}

# Once a pool has been mounted it may hold the only copy of a dataset, so no other pool takes its place.
check_existing() {
  local uuid=
  [ ! -e "$source" ] || uuid=$(probe UUID "$source")
  if [ -e "$units/$unit" ]; then
    if [ -z "$uuid" ] || ! grep -qxF "# UUID=$uuid" "$units/$unit"; then
      refuse "the machine already has a pool ($(sed -n 's/^What=//p' "$units/$unit")), but $source does not contain it" \
        "restore the former setting or the missing disk; $replace"
    fi
  elif mountpoint -q "$pool"; then
    refuse "a file system that bootstrap did not create is mounted at $pool" "unmount it, or remove pool from cluster.toml"
  fi
  if mountpoint -q "$pool"; then
    [ "$(probe UUID "$(mounted_device)")" = "$uuid" ] || refuse "another file system is mounted at $pool" "unmount it"
  elif [ -e "$pool" ] && [ -n "$(ls -A "$pool")" ]; then
    refuse "$pool is not empty, and the pool would hide its contents" "move them elsewhere"
  fi
}

# If the mount unit exists, check_existing has compared the UUID.
is_pool() { [ -e "$units/$unit" ] || [ "$(probe TYPE "$source") $(probe LABEL "$source")" = "btrfs $label" ]; }

check_room() { # BYTES that the file takes already
  local size free reserve
  read -r size free < <(df -B1 --output=size,avail "${image%/*}" | tail -n 1)
  reserve=$((size / 20 > 1024 * mib ? size / 20 : 1024 * mib))
  ((wanted - $1 <= free - reserve)) ||
    refuse "no room for a pool of $(human "$wanted"): ${image%/*} has $(human "$free") free, of which $(human $reserve) must remain" \
      "free some space, or set a smaller size for this machine"
}

allocated() { if [ -e "$1" ]; then du -B1 "$1" | cut -f1; else echo 0; fi; }

# Every fsync writes several tree nodes. With the smallest nodes and one copy of each, a commit writes less than a third as much.
make_file_system() { mkfs.btrfs -q --nodiscard --metadata single --nodesize "$(getconf PAGESIZE)" -L "$label" "$@"; }

create_file() {
  rm -f "$image.new"
  install -m 600 /dev/null "$image.new"
  # With copy-on-write, the preallocated blocks would serve only the first write.
  [ "$(stat -f -c %T "$image.new")" != btrfs ] || chattr +C "$image.new"
  fallocate -l "$wanted" "$image.new"
  make_file_system "$image.new"
  # mkfs.btrfs may have punched holes.
  fallocate -l "$wanted" "$image.new"
  sync -f "$image.new"
  mv -T "$image.new" "$image"
  sync -f "${image%/*}"
}

allocate_file() {
  fallocate -l "$wanted" "$image"
  sync -f "$image"
}

prepare_file() {
  local size taken
  if [ ! -e "$image" ]; then
    check_room "$(allocated "$image.new")"
    step "create a pool of $(human "$wanted") in $image" create_file
    return
  fi
  is_pool || refuse "$image exists, but is not the pool of this machine" \
    "move it elsewhere; if it is a pool that this machine should use, run: btrfs filesystem label $image $label"
  size=$(stat -c %s "$image") taken=$(allocated "$image")
  ((wanted >= size)) || refuse "the pool has $(human "$size") and cannot shrink to $(human "$wanted")" \
    "set its size to at least $((size / mib))M"
  ((wanted > size || wanted > taken)) || return 0
  check_room "$taken"
  step "allocate $(human "$wanted") for $image" allocate_file
}

is_zero() { cmp -s -i "$(($1 * mib)):0" -n "$2" "$source" /dev/zero; } # OFFSET_MIB BYTES

# Reading all of a large disk would take hours. Beyond its first 4 GiB, the end and 1000 samples are read.
is_blank() {
  local size last offset
  size=$(blockdev --getsize64 "$source")
  last=$((size / mib - 64))
  if ((last <= 4096)); then
    is_zero 0 "$size"
    return
  fi
  is_zero 0 $((4096 * mib)) && is_zero $last $((size - last * mib)) || return
  for ((offset = 4096; offset < last; offset += last / 1000)); do is_zero $offset $mib || return; done
}

check_unused() {
  local users
  users=$(lsblk -nr -o MOUNTPOINT "$source" | xargs)
  [ -z "$users" ] || refuse "$wanted is in use ($users)" "name an unused device"
  users=$(lsblk -nr -o NAME "$source" | tail -n +2 | xargs)
  [ -z "$users" ] || refuse "$wanted contains $users" "name an unused device or partition"
}

identity() { lsblk -bdnr -o PATH,SIZE,WWN,SERIAL "$source"; }

format_device() {
  # An interrupted mkfs.btrfs leaves data without a signature. This file tells the next run whose they are.
  identity >"$intent"
  sync -f "$intent" "${intent%/*}"
  # mkfs.btrfs opens the device exclusively, so it fails if a program or another mount namespace holds it.
  make_file_system "$@" "$source" || { rm "$intent" && false; }
}

prepare_device() {
  local signatures force=()
  local hint="name an empty device; if its contents can be destroyed, run on the machine: mkfs.btrfs -f -L $label $wanted"
  [ -b "$source" ] || refuse "$wanted is not a block device" "list the machine's devices with lsblk"
  ! mountpoint -q "$pool" || return 0
  check_unused
  ! is_pool || return 0
  (($(blockdev --getsize64 "$source") >= size_min)) || refuse "$wanted is smaller than $(human $size_min)" "name a larger device"
  signatures=$(wipefs --noheadings --output TYPE "$source" | sort -u | xargs)
  [ -z "$signatures" ] || refuse "$wanted is not empty: it contains $signatures" "$hint"
  if [ -e "$intent" ] && [ "$(<"$intent")" = "$(identity)" ]; then
    force=(--force)
  else
    is_blank || refuse "$wanted is not empty: it contains unknown data, or cannot be read" "$hint"
  fi
  step "create a pool on $wanted" format_device "${force[@]}"
}

mount_unit() {
  local uuid what=$source options=noatime,nosuid,nodev,nofail dependency=
  uuid=$(probe UUID "$source")
  if [ "$kind" = file ]; then
    # A discard would punch a hole into the file, and a later write could then find the disk full.
    options+=,loop,nodiscard dependency=Wants=$tuning
  elif [ -d /run/udev/data ]; then
    # The kernel's names for disks can change at a reboot.
    what=/dev/disk/by-uuid/$uuid
  fi
  cat <<EOF
# Written by flotillactl bootstrap. With nofail, the machine boots even if the pool cannot be mounted.
# UUID=$uuid
[Unit]
Description=Flotilla pool
$dependency

[Mount]
What=$what
Where=$pool
Type=btrfs
Options=$options

[Install]
WantedBy=local-fs.target
EOF
}

tuning_unit() {
  cat <<EOF
# Written by flotillactl bootstrap. Direct I/O keeps the data from being cached twice, and fstrim must not punch holes into the file.
# The pool works without either setting, and not every file system or container permits them.
[Unit]
Description=Loop device of the Flotilla pool
DefaultDependencies=no
After=$unit

[Service]
Type=oneshot
ExecStart=-/bin/sh -c 'losetup --direct-io=on "\$\$(findmnt -nv -o SOURCE --mountpoint $pool)"'
ExecStart=-/bin/sh -c 'echo 0 >"/sys/block/\$\$(basename "\$\$(findmnt -nv -o SOURCE --mountpoint $pool)")/queue/discard_max_bytes"'
EOF
}

install_unit() { # NAME FUNCTION
  "$2" >"$units/$1.new"
  sync -f "$units/$1.new"
  mv -T "$units/$1.new" "$units/$1"
}

mount_pool() {
  rm -f "$intent"
  [ "$kind" = device ] || install_unit $tuning tuning_unit
  install_unit "$unit" mount_unit
  systemctl -q enable "$unit"
  sync -f "$units"
  ! mountpoint -q "$pool" || return 0
  mkdir -p "$pool"
  # While the pool is not mounted, not even root can write to the directory below it.
  chattr +i "$pool" || is_unprotected=yes
  [ ! -d /run/udev/data ] || [ "$kind" = file ] || udevadm trigger --settle "$source"
  systemctl start "$unit" || { journalctl -q -o cat -n 5 -u "$unit" && false; }
}

is_installed() {
  mountpoint -q "$pool" && systemctl -q is-enabled "$unit" && [ "$(<"$units/$unit")" = "$(mount_unit)" ]
}

grow() {
  [ "$kind" = device ] || losetup --set-capacity "$(mounted_device)"
  btrfs -q filesystem resize "$(superblock dev_item.devid):max" "$pool"
}

if [ -z "$kind" ]; then
  [ ! -e "$units/$unit" ] || printf '%s\n' "warning cluster.toml sets no pool, but the machine has one, which remains in use" \
    "hint restore the setting; to remove the pool, see docs/guides/local-disks.md"
  exit
fi

if [ "$verb" = apply ]; then
  # A lost connection must not interrupt a step, and a second run waits for the first.
  trap '' HUP PIPE
  exec 9>/run/flotilla-pool.lock
  flock 9
fi
if [ "$kind" = file ]; then source=$image; else source=$(readlink -m "$wanted"); fi
is_unprotected=
check_kernel
check_existing
"prepare_$kind"
is_installed || step "mount the pool at $pool" mount_pool
[ -z "$is_unprotected" ] || printf '%s\n' "warning cannot make the mount point $pool immutable" \
  "hint programs can write to that directory while the pool is not mounted"
if ! command -v btrfs >/dev/null; then
  echo "lacks btrfs-progs"
elif [ -e "$source" ] && is_pool; then
  if [ "$kind" = file ]; then capacity=$wanted; else capacity=$(blockdev --getsize64 "$source"); fi
  used=$(superblock dev_item.total_bytes)
  ((capacity - used < mib)) || step "grow the pool from $(human "$used") to $(human "$capacity")" grow
fi
