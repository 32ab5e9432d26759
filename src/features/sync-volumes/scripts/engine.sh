#!/bin/bash
# Runs this machine's copies of synchronous volumes: XFS on DRBD 8.4 on two loop files, connected through WireGuard.
#   survey             lists the copies, and what the machine lacks; with --no-load, it loads no kernel module
#   apply NAME         converges on the leader's order, given on standard input, and reports the resulting state
#   down NAME EPOCH    takes a volume down, and keeps its files
#   delete NAME COPY   removes a copy that is down
#   stop               takes all volumes down
# Orders and output are lines "KEY VALUE". Every step is chosen from the machine's state, so an interrupted run can be repeated.
# The leader repeats its orders every few seconds, so the state is read with shell builtins.
set -uo pipefail
shopt -s nullglob extglob
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
umask 022
copies=/var/lib/flotilla-copies mounts=/var/lib/flotilla-sync run=/run/flotilla-sync units=/run/systemd/system
helper_parameter=/sys/module/drbd/parameters/usermode_helper
tested_version=8.4.11
mib=$((1024 * 1024))
log_bytes=$((64 * mib))
# If the size is a multiple of 256 KiB, DRBD drops the last word of its bitmap at an attach, and never resynchronizes those blocks.
padding=4096
disk_options=(--fencing=resource-and-stonith --on-io-error=call-local-io-error
  --resync-rate=40M --c-plan-ahead=5 --c-fill-target=2M --c-min-rate=40M --c-max-rate=400M)
# A silent peer is disconnected after 1.5 to 2.5 s, and one whose disk hangs after 6 s. Timeouts are in tenths of a second.
net_options=(--protocol=C --ping-int=1 --ping-timeout=5 --timeout=9 --ko-count=7 --connect-int=1 --socket-check-timeout=2
  --max-buffers=8000 --verify-alg=crc32c --cram-hmac-alg=sha256)
declare -A order=([peer]='' [peer_copy]='' [tunnel]='')
# Orders, tasks and event handlers run side by side, so each context has its own scratch files.
context=order number='' standing=checked tick=0 peer_tick=0

# The files in $state, which last until the next boot:
#   epoch       the highest epoch seen              up          COPY NUMBER UNIT of the copy that is up
#   stored      the epoch and copy last recorded    loop        the loop device of data.img
#   alone       the permission to write alone       link        the connection's endpoints and parameters
#   abandoned   see abandon                         retry       when a failed disk may be attached again
#   task        PID and name of the detached task   outcome     the problems of the last task
#   freezer     the PID that freezes and thaws the file system
#   incoming    BYTES UNTIL, from watch.sh          full        the volume cannot grow ahead of a load
#   ticks       COPY STANDING TICK PEER_COPY PEER_TICK, of which the last three are also the second line of the record
select_volume() { name=$1 state=$run/volumes/$1 device=$run/volumes/$1/device mount_point=$mounts/$1; }

die() {
  echo "$1" >&2
  exit 1
}

problem() {
  echo "problem ${1//$'\n'/ }"
  return 1
}

load() { # FILE VARIABLE...: empty if there is no such file
  if [ -e "$1" ]; then read -r "${@:2}" <"$1"; else read -r "${@:2}" </dev/null; fi
}

clock() { # $now, in hundredths of a second
  read -r now _ </proc/uptime
  now=$((10#${now/./}))
}

pause() { read -r -t 0.03 <>"$run/silence" || :; }

await() { # HUNDREDTHS CONDITION...
  clock
  local deadline=$((now + $1))
  until observe && "${@:2}"; do
    clock
    ((now < deadline)) || return
    pause
  done
}

# SECONDS COMMAND...: returns 137 after that time, even if the command hangs in the kernel. See killedAfter in script.ts.
killed_after() { timeout "$1" sh -c '@TIME_LIMIT@' sh "${@:2}"; }

# A command that hangs in the kernel survives SIGKILL, so it must inherit neither the lock nor the leader's pipes.
attempt() { # WHAT COMMAND...: $output
  local status=0 lines file=$state/output.$context
  { killed_after "${limit:-10}" "${@:2}" >"$file" 2>&1 9>&-; } 2>/dev/null || status=$?
  mapfile -t lines <"$file"
  output=${lines[*]}
  ((status != 137)) || output="$2 timed out"
  ((status == 0)) || problem "cannot $1: ${output:-$2 exited with status $status}"
}

notify() { systemctl start --no-block flotilla-sync-event.service; }

# --- State

observe() {
  local lines
  load "$state/up" copy number unit
  minor=$((200 + number)) resource=flotilla-$number
  connection=StandAlone role=Secondary peer_role=Unknown disk=Diskless peer_disk=DUnknown io=r unsynced_kib=0
  [ -n "$copy" ] || return 0
  mapfile -t lines </proc/drbd || exit 1
  local word='([A-Za-z]+)'
  local pattern=" $minor: cs:$word ro:$word/$word ds:$word/$word . ([rs])[^/]* oos:([0-9]+)"
  [[ ${lines[*]} =~ $pattern ]] || return 0
  set -- "${BASH_REMATCH[@]:1}"
  connection=$1 role=$2 peer_role=$3 disk=$4 peer_disk=$5 io=$6 unsynced_kib=$7
}

is_connected() { [ "$peer_role" != Unknown ]; }
is_mirrored() { [ "$disk $peer_disk" = "UpToDate UpToDate" ]; }
is_suspended() { [ "$io" = s ]; }
is_resumed() { [ "$io" = r ]; }
may_write_alone() { [ -e "$state/alone" ]; }

is_mounted() {
  local lines
  mapfile -t lines </proc/self/mountinfo
  [[ ${lines[*]} == *" 147:$minor / ${mount_point//\\/\\134} "* ]]
}

# After XFS has shut down, stat fails.
is_broken() { [ -e "$state/abandoned" ] || { is_mounted && [ ! -e "$mount_point" ]; }; }

read_capacity() { # DEVICE: $capacity
  load "/sys/block/${1##*/}/size" capacity
  capacity=$((capacity ? capacity * 512 - padding : 0))
}

print_disk() { # PREFIX DRBD_STATE [SUFFIX]
  local word=partial
  case $2 in
    UpToDate) word=current ;;
    Consistent | Outdated) word=unverified ;;
    Diskless | Failed) word=failed ;;
    DUnknown) word=unknown ;;
    Missing) word=missing ;;
  esac
  echo "$1 $word${3:+ $3}"
}

has_files() { [ -e "$1/data.img" ] && [ -e "$1/metadata.img" ]; }

# The state in which DRBD would attach a copy. The flags are 0x01 consistent, 0x10 was up to date, and 0x20 peer outdated.
stored_disk() { # DIRECTORY
  local flags magic
  has_files "$1" || { echo Missing && return; }
  read -r flags magic < <(od -An --endian=big -tx4 -j56 -N8 "$1/metadata.img")
  if [[ $magic != 8374026[bc] ]]; then echo Failed
  elif (((16#$flags & 0x31) == 0x31)); then echo UpToDate
  elif ((16#$flags & 1)); then echo Consistent
  else echo Inconsistent; fi
}

free_bytes() {
  local place=$copies
  [ -d $place ] || place=${copies%/*}
  echo $(($(stat -f -c '%a * %S' "$place")))
}

measure() { # $size, $used and $available of the mounted file system
  local block total free
  limit=2 attempt "measure $mount_point" stat -f -c '%S %b %a' "$mount_point" || return
  read -r block total free <<<"$output"
  size=$((total * block + log_bytes)) used=$(((total - free) * block)) available=$((free * block))
  # XFS leaves out a remainder that is too small for an allocation group.
  ((size > order[bytes] + padding || size + mib <= order[bytes])) || size=${order[bytes]}
}

report() {
  local mounted=no wanted pid incoming until
  is_idle
  observe
  # Unfinished work never counts as the state that was ordered.
  if [ "$role" != Primary ]; then :
  elif is_broken; then mounted=broken
  elif ! wants_mount; then mounted=yes
  elif [ "$task" != release ] && is_mounted; then
    mounted=yes
    [ -n "$size" ] || is_suspended || measure
  fi
  [ "$copy" = "${order[copy]}" ] || disk=Attaching peer_role=Unknown
  [ -n "$copy" ] || disk=Diskless
  [ "$disk" != Diskless ] || has_files "$directory" || disk=Missing
  # A restored disk may be from a time when it was the only good one.
  [[ $disk:$mounted:$standing:${order[mode]:-} != UpToDate:no:@(behind:*|unchecked:paired) ]] || disk=Consistent
  is_connected || peer_disk=DUnknown
  ! is_mirrored || unsynced_kib=0
  capacity=0
  [ -z "$copy" ] || read_capacity "drbd$minor"
  load "$run/$name.wanted" wanted pid
  [ -e "/proc/$pid" ] || { wanted= && rm -f "$run/$name.wanted"; }
  load "$state/incoming" incoming until
  clock
  ((now > until)) || echo "incoming $incoming"
  [ ! -s "$state/outcome" ] || echo "$(<"$state/outcome")"
  echo "ticks $standing $tick $peer_tick"
  print_disk disk "$disk"
  print_disk peer_disk "$peer_disk"
  printf '%s %s\n' epoch "${order[epoch]}" role "${role,}" peer_role "${peer_role,}" mount $mounted \
    unsynced $((unsynced_kib * 1024)) bytes "${size:-$capacity}"
  [ -z "$size" ] || printf '%s %s\n' used "$used" available "$available"
  [[ $wanted != +([0-9]) ]] || echo "wanted $wanted"
}

# --- The machine

# A separate tmpfs still has room when /run is full, and permits programs and device nodes.
prepare_state() {
  [ -p $run/silence ] || (
    flock 9 && mkdir -p $run || exit
    mountpoint -q $run || mount -t tmpfs -o size=16M,mode=700 flotilla-sync $run || exit
    mkdir -p $run/volumes $run/names
    [ -p $run/silence ] || mkfifo $run/silence
  ) 9<$units || die "cannot mount a tmpfs at $run"
  [ -d "$state" ] || mkdir "$state"
}

lock() {
  prepare_state
  exec 9>"$state/lock"
  flock -w 20 9 || die "another operation on the volume $name has not finished"
}

# The kernel calls one program for the events of all resources. With our own in front of drbdadm, volumes need no file in
# /etc/drbd.d, where "drbdadm adjust all", common handlers or another file's syntax error would affect them.
install_helper() {
  local former
  [ -e /proc/drbd ] || attempt "load the kernel module drbd" modprobe drbd || return
  # With zero-copy sends, one page that the network still holds keeps DRBD from freeing all later ones. A rebuild that follows a
  # lost connection can then use up the primary's memory.
  echo 1 >/sys/module/drbd/parameters/disable_sendpage
  read -r former <$helper_parameter
  [ "$former" != $run/helper ] || return 0
  echo "$former" >$run/former-helper
  cat >"$state/helper" <<END
#!/bin/sh
[ -e "$run/names/\$2" ] || exec $former "\$@"
case \$1 in fence-peer | unfence-peer | local-io-error | pri-on-incon-degr | split-brain | after-resync-target)
  exec /bin/bash $0 event "\$@" </dev/null >/dev/null 2>&1
esac
END
  chmod 700 "$state/helper" && mv "$state/helper" $run/helper && printf %s $run/helper >$helper_parameter
}

install_units() {
  [ ! -e $run/installed ] || return 0
  cat >$units/flotilla-sync-event.service <<END &&
[Unit]
Description=Change of a Flotilla synchronous volume
DefaultDependencies=no
StartLimitIntervalSec=0

[Service]
Type=oneshot
ExecStart=/bin/true
END
    cat >$units/flotilla-sync.service <<END || problem "cannot write to $units: free some space in /run" || return
[Unit]
Description=Flotilla synchronous volumes
After=network.target network-online.target drbd.service
RequiresMountsFor=$copies $run

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/true
ExecStop=/bin/bash $0 shutdown
END
  attempt "start flotilla-sync.service" systemctl start --no-block flotilla-sync.service && : >$run/installed
}

enumerate() { # NOUN NAME...
  if (($# == 2)); then echo "the $1 $2"; else
    local list
    printf -v list '%s, ' "${@:2:$#-2}"
    echo "the $1s ${list%, } and ${*: -1}"
  fi
}

# Ubuntu's package for one release of the kernel would last only until the next update.
module_remedy() { # RELEASE
  local build
  build=$(uname -v)
  case $build:$1 in
    *~??.??*Ubuntu*-generic) build=${build#*\~} && echo "install the package linux-generic-hwe-${build:0:5}, and boot its kernel" ;;
    *Ubuntu*-generic) echo "install the package linux-image-extra-virtual, and boot its kernel" ;;
    *Ubuntu*) echo "install the package linux-modules-extra-${1#*-*-}, and boot its kernel" ;;
    *) echo "install another kernel" ;;
  esac
}

check_running_kernel() { # RELEASE MODULE...
  local module absent=() version
  for module in "${@:2}"; do [ -d "/sys/module/$module" ] || modprobe "${modprobe_options:--q}" "$module" 2>/dev/null || absent+=("$module"); done
  ((${#absent[@]} == 0)) || echo "missing $(enumerate "kernel module" "${absent[@]}"): $(module_remedy "$1")"
  load /proc/drbd _ version _ || return 0
  [[ $version == 8.4.* ]] || { echo "missing DRBD 8.4: use a kernel that includes it, without the module of version $version" && return; }
  # DRBD 9 can present itself as 8.4.11, but its state machine differs.
  [[ $(</proc/drbd) != *"(compat 8.4)"* ]] || version="9 in compatibility mode"
  [ "$version" = $tested_version ] || echo "warning Linux $1 has DRBD $version, and only $tested_version has been tested"
  # Debian names the patch level only in the build's version.
  if [[ $(uname -v) =~ Debian\ 6\.(1|12)\.([0-9]+) || $1 =~ ^6\.(1|12)\.([0-9]+) ]]; then
    local series=${BASH_REMATCH[1]} patch=${BASH_REMATCH[2]} fixed=$((BASH_REMATCH[1] == 1 ? 193 : 119))
    ((patch >= fixed)) || echo "warning Linux 6.$series.$patch has known faults in DRBD: upgrade to 6.$series.$fixed or later"
  elif ((${1%%.*} < 7)); then echo "warning DRBD has not been tested on Linux $1, which may lack the fixes of 6.12.119"; fi
}

check_next_kernel() { # RUNNING_RELEASE MODULE...
  # A removed kernel leaves its directory behind, but not its modules.
  local installed=(/lib/modules/*/kernel) newest module absent=() version
  installed=("${installed[@]%/kernel}")
  ((${#installed[@]})) || return 0
  newest=$(printf '%s\n' "${installed[@]##*/}" | sort -V) newest=${newest##*$'\n'}
  if [ "$newest" = "$1" ]; then
    # A loaded module outlives the removal of its package, but only until the next boot.
    [ -e /proc/drbd ] && ! modinfo -k "$newest" drbd &>/dev/null || return 0
  fi
  for module in "${@:2}"; do modinfo -k "$newest" "$module" &>/dev/null || absent+=("$module"); done
  if ((${#absent[@]})); then
    echo "warning the newest installed kernel, $newest, lacks $(enumerate module "${absent[@]}"): $(module_remedy "$newest")"
  elif version=$(modinfo -k "$newest" -F version drbd) && [ "$version" != $tested_version ]; then
    echo "warning the newest installed kernel, $newest, has DRBD ${version:-of an unknown version}, and only $tested_version has been tested"
  fi
}

check_programs() { # PROGRAM:PACKAGE...
  local entry absent=()
  for entry; do command -v "${entry%:*}" >/dev/null || absent+=("$entry"); done
  ((${#absent[@]} == 0)) || echo "missing $(enumerate program "${absent[@]%:*}"): install $(enumerate package "${absent[@]#*:}")"
}

survey() {
  local private=no entry release stored record status
  [ ! -e /etc/flotilla/private-network ] || private=yes
  local modules=(drbd loop xfs) programs=(drbdsetup:drbd-utils mkfs.xfs:xfsprogs ip:iproute2)
  [ $private = yes ] || modules+=(wireguard) programs+=(wg:wireguard-tools)
  load /proc/sys/kernel/osrelease release
  check_running_kernel "$release" "${modules[@]}"
  check_next_kernel "$release" "${modules[@]}"
  check_programs "${programs[@]}"
  for entry in "$run"/volumes/*/up; do
    load "$entry" copy _ || continue
    entry=${entry%/up} entry=${entry##*/}.$copy
    has_files "$copies/$entry" || echo "deleted $entry"
  done
  printf '%s %s\n' private $private free "$(free_bytes)"
  for directory in "$copies"/*.+([0-9a-f]); do
    entry=${directory##*/} status=up stored=0
    select_volume "${entry%.*}"
    observe
    [ "$copy" = "${entry##*.}" ] || status=down disk=$(stored_disk "$directory")
    [ ! -e "$directory/data.img" ] || stored=$(($(stat -c %s "$directory/data.img") / mib * mib))
    load "$directory/record" _ record
    print_disk "copy $name ${entry##*.} $status" "$disk" "$stored ${record:--}"
  done
}

# --- Files

accept_epoch() { # EPOCH
  local highest stored file
  load "$state/epoch" highest
  [ "$1" != "$highest" ] || return 0
  [ -n "$highest" ] || for file in "$copies/$name".+([0-9a-f])/record; do
    load "$file" stored _
    [[ $stored != +([0-9]) ]] || ((stored <= highest)) || highest=$stored
  done
  (($1 >= highest)) || { echo "epoch $highest" && exit; }
  echo "$1" >"$state/epoch" || exit 1
}

# One write in place, which needs no free space.
write_record() { # DIRECTORY EPOCH RECORD
  local line
  printf -v line %-4095s "$2 $3"
  attempt "write $1/record" dd of="$1/record" bs=64K iflag=fullblock conv=notrunc,fdatasync status=none <<<"$line"
}

store_record() {
  local stored
  load "$state/stored" stored
  [ "$stored" != "${order[epoch]} ${order[copy]}" ] && [ -d "$directory" ] || return 0
  write_record "$directory" "${order[epoch]}" "${order[record]}" && echo "${order[epoch]} ${order[copy]}" >"$state/stored"
}

# Sets $standing to unchecked, checked or behind: see restored-copy.ts.
compare_ticks() {
  local id peer least=${order[least_tick]:-0}
  load "$state/ticks" id standing tick peer peer_tick
  if [ "$id" != "${order[copy]}" ]; then
    standing=checked tick='' peer=''
    [ ! -e "$directory/record" ] || { read -r _ && read -r tick peer peer_tick; } <"$directory/record"
    [[ $tick:$peer_tick == +([0-9]):+([0-9]) ]] || tick=0 peer=none peer_tick=0
    [ -n "$copy" ] || ! has_files "$directory" || standing=unchecked
  fi

  if [ "$least" = unknown ]; then :
  elif [ "$standing" != checked ]; then
    if ((tick < least)); then standing=behind; else standing=checked; fi
  elif [ -n "${order[peer_tick]:-}" ] && is_connected; then
    set -- $(((tick > least ? tick : least) + 1)) "${order[peer_copy]}" "${order[peer_tick]}"
    # Only a synced tick is reported. A busy disk may skip one, and DRBD reports a failed disk.
    limit=1 attempt tick dd of="$directory/record" bs=4K seek=1 conv=notrunc,fdatasync status=none <<<"$*" >/dev/null &&
      tick=$1 peer=$2 peer_tick=$3
    observe
  fi

  echo "${order[copy]} $standing $tick $peer $peer_tick" >"$state/ticks"
  [ "$peer" = "${order[peer_copy]}" ] || peer_tick=0
  [ "$standing" != behind ] || problem "its copy has gone back in time"
}

# A failed fallocate keeps what it has taken, and would leave the disk full.
allocate() { # FILE BYTES
  local before=0 free
  [ ! -e "$1" ] || before=$(stat -c %s "$1") || return
  ((before < $2)) || return 0
  free=$(free_bytes)
  (($2 - before + 64 * mib <= free)) ||
    problem "no room for another $((($2 - before) / mib)) MiB in $copies, which has $((free / mib)) MiB free: free some space" || return
  limit=60 attempt "allocate $1" fallocate -l "$2" "$1" || { truncate -s "$before" "$1" && false; }
}

# The metadata appear last, and mark the copy as complete. They have room for the bitmap of 1 TiB plus eight times the size.
create_files() {
  local new=$directory/metadata.new
  attempt "create $directory" install -d -m 700 $copies "$directory" || return
  # With copy-on-write, the preallocated blocks would serve only the first write.
  [ "$(stat -f -c %T "$directory")" != btrfs ] || chattr +C "$directory"
  rm -f "$new" "$directory/metadata.img" "$state/stored"
  store_record && allocate "$directory/data.img" $((order[bytes] + padding)) && allocate "$new" $(((33 + order[bytes] / 4096 / mib) * mib)) &&
    attempt "create DRBD's metadata" drbdmeta --force $((200 + order[number])) v08 "$new" flex-external create-md &&
    attempt "write $new" sync -d "$new" "$directory/data.img" &&
    attempt "rename $new" mv "$new" "$directory/metadata.img" &&
    attempt "write $directory" sync -d "$directory" $copies "${copies%/*}"
}

grow_file() {
  local most=$((($(stat -c %s "$directory/metadata.img") - mib) * 32768))
  ((order[bytes] <= most)) || problem "this copy cannot grow beyond $((most / mib / 1024)) GiB: move the service to a third machine" || return
  allocate "$directory/data.img" $((order[bytes] + padding)) && attempt "enlarge $loop" losetup --set-capacity "$loop"
}

open_loop() { # FILE: $loop
  attempt "open $1" losetup --find --show --nooverlap --sector-size 512 "$1" || return
  loop=$output
  # Direct I/O keeps the data from being cached twice, but not every disk permits it.
  losetup --direct-io=on "$loop" 2>/dev/null
  # DRBD inherits this limit. A discard would punch a hole into the file, and a later write could find the disk full.
  echo 0 >"/sys/block/${loop##*/}/queue/discard_max_bytes" || problem "cannot disable discards on $loop"
}

close_loops() {
  local file backing
  for file in /sys/block/loop*/loop/backing_file; do
    load "$file" backing
    file=${file#/sys/block/}
    [[ $backing != */"$name.$copy"/*.img* ]] || attempt "close $backing" losetup --detach "/dev/${file%%/*}" || return
  done
}

# --- The DRBD resource

create_mount_point() { [ -d "$mount_point" ] || attempt "create $mount_point" mkdir -p "$mount_point"; }

create_resource() {
  local owner
  minor=$((200 + order[number])) resource=flotilla-${order[number]}
  load "$run/names/$resource" owner
  [ "${owner:-$name}" = "$name" ] || problem "the volume $owner still uses DRBD device $minor" || return
  install_helper && attempt "create the DRBD resource" drbdsetup new-resource "$resource" &&
    attempt "create DRBD device $minor" drbdsetup new-minor "$resource" $minor 0 || return
  # At a failover, the disk may be full.
  create_mount_point
  # When drbd.service stops, it unmounts whatever was mounted by a name in /dev.
  rm -f "$device"
  attempt "create $device" mknod -m 600 "$device" b 147 $minor || return
  echo "$name" >"$run/names/$resource"
  echo "$name" >"$run/names/minor-$minor"
  echo "${order[copy]} ${order[number]} ${order[unit]}" >"$state/up"
  observe
}

remove_resource() {
  disconnect && unblock_link && remove_tunnel && attempt "take the DRBD resource down" drbdsetup down "$resource" && close_loops || return
  rm -f "$run/names/"{"$resource","minor-$minor"} "$state/"{up,loop,link,outcome,abandoned}
  observe
}

attach() {
  local metadata
  [ -n "$copy" ] || create_resource || return
  open_loop "$directory/metadata.img" && metadata=$loop && open_loop "$directory/data.img" || return
  echo "$loop" >"$state/loop"
  attempt "apply DRBD's activity log" drbdmeta "$minor" v08 "$metadata" flex-external apply-al &&
    attempt "attach $directory" drbdsetup attach "$minor" "$loop" "$metadata" flexible "${disk_options[@]}"
}

ensure_disk() {
  local retry
  [ "$disk $role" = "Diskless Secondary" ] || return 0
  if [ -n "$copy" ]; then
    clock
    load "$state/retry" retry
    ((now >= retry)) || return 0
    echo $((now + 3000)) >"$state/retry"
    # The resource remembers sizes and generations that may no longer apply.
    { is_connected && [ "$peer_disk" = UpToDate ]; } || remove_resource || return
  fi
  if ! has_files "$directory"; then
    [[ ${order[mode]} == create || "${order[role]} ${order[mode]}" == "secondary alone" ]] ||
      problem "the files in $directory are missing" || return
    create_files || return
  fi
  attach
}

# --- The connection

derive() { # PURPOSE: 64 hexadecimal digits
  local sum
  sum=$(sha256sum <<<"$1 ${order[secret]}") && echo "${sum%% *}"
}

wireguard_key() { derive "wireguard $1" | tr a-f A-F | basenc -d --base16 | base64; }

endpoint() { if [[ $1 == *:* ]]; then echo "ipv6:[$1]:$port"; else echo "ipv4:$1:$port"; fi; }

# The upper limit leaves room for an encapsulation that the route does not show, as in cloud networks.
find_tunnel_mtu() { # PEER: $mtu
  local overhead=60
  [[ $1 != *:* ]] || overhead=80
  attempt "find a route to $1" ip -o route get "$1" || return
  if [[ $output =~ \ mtu\ (lock\ )?([0-9]+) ]]; then mtu=${BASH_REMATCH[2]}
  elif [[ $output =~ \ dev\ ([^ ]+) ]]; then load "/sys/class/net/${BASH_REMATCH[1]}/mtu" mtu; fi
  mtu=$((mtu && mtu - overhead < 1360 ? mtu - overhead : 1360))
}

create_tunnel() { # PEER OWN_INNER_ADDRESS PEER_INNER_ADDRESS
  local interface=flsync$number outer mtu=0
  outer=$(endpoint "$1")
  find_tunnel_mtu "$1" || return
  [ -e "/sys/class/net/$interface" ] ||
    attempt "create a WireGuard interface (run flotillactl bootstrap)" ip link add "$interface" type wireguard || return
  attempt "configure $interface" wg syncconf "$interface" /dev/stdin <<END || return
[Interface]
PrivateKey=$(wireguard_key "$copy")
ListenPort=$port
[Peer]
PublicKey=$(wireguard_key "${order[peer_copy]}" | wg pubkey)
Endpoint=${outer#*:}
AllowedIPs=$3/32
END
  attempt "start $interface on UDP port $port" ip -batch - <<END
address replace $2 peer $3 dev $interface scope link
link set $interface mtu $mtu up
END
}

remove_tunnel() { [ ! -e "/sys/class/net/flsync$number" ] || attempt "remove flsync$number" ip link delete "flsync$number"; }

change_block() { # add|delete ENDPOINT
  local address=${2#*:} end
  address=${address%:*}
  for end in sport dport; do
    attempt "$1 a routing rule" ip "-${2:3:1}" rule "$1" to "${address//[][]/}" ipproto 6 "$end" "${2##*:}" prohibit || return
  done
}

# Prevents a reconnection while DRBD accepts no commands.
block_link() {
  local peer
  load "$state/link" _ peer _
  # Two handlers may run at once.
  ! ln -sT "$peer" "$state/blocked" 2>/dev/null || change_block add "$peer"
}

unblock_link() {
  local peer
  [ -L "$state/blocked" ] || return 0
  peer=$(readlink "$state/blocked") && rm "$state/blocked" && change_block delete "$peer"
}

connect() {
  unblock_link || return
  local port=$((17800 + number)) own=${order[address]} peer=${order[peer]} side=0 pair="$copy ${order[peer_copy]}" outer
  [[ $copy < ${order[peer_copy]} ]] || side=1 pair="${order[peer_copy]} $copy"
  if [[ $peer != @(*:*|+([0-9.])) ]]; then
    limit=2 attempt "resolve $peer" getent ahosts "$peer" || return
    peer=${output%% *}
  fi
  if [ "${order[encrypted]}" != no ]; then
    local prefix=${order[tunnel]:-169.254}
    outer=$peer own=$prefix.$((232 + side)).$((number + 1)) peer=$prefix.$((233 - side)).$((number + 1))
    create_tunnel "$outer" "$own" "$peer" || return
  elif [[ $(ip -o address) != *" $own/"* ]]; then
    # The cluster knows this machine by a name, or by an address that is translated.
    attempt "find a route to $peer" ip -o route get "$peer" || return
    own=${output#* src } own=${own%% *}
  fi
  own=$(endpoint "$own") peer=$(endpoint "$peer") pair=$(derive "drbd $pair") || return
  echo "$own $peer $discards $link" >"$state/link"
  attempt "connect to ${order[peer]}" drbdsetup connect "$resource" "$own" "$peer" "${net_options[@]}" \
    --shared-secret="${pair:0:48}" --discard-my-data="$discards"
}

# Always by force: after a negotiated disconnection, the primary would write alone without permission.
disconnect() {
  local own peer
  [ "$connection" != StandAlone ] || return 0
  load "$state/link" own peer _
  attempt disconnect drbdsetup disconnect "$own" "$peer" --force >/dev/null
  observe
  [ "$connection" = StandAlone ] || problem "cannot disconnect from the peer: $output"
}

may_connect() {
  # A copy that connects to a machine without a disk becomes UpToDate, however old it is.
  [[ -n ${order[peer]} && $disk != @(Diskless|Failed) && ! -e $state/abandoned ]] || return
  [ "${order[mode]}" != create ] || return 0
  [ "$standing" = checked ] || return
  # If the peer has restarted, DRBD completes the suspended writes without it, and the peer still becomes UpToDate.
  ! is_suspended || return
  # DRBD would overwrite an inconsistent primary with the peer's data, whatever their age.
  if [ "${order[role]}" = primary ]; then [ "$disk" != Inconsistent ]; else [ "$role" = Secondary ]; fi
}

drop_unwanted_connection() {
  local discarded linked
  load "$state/link" _ _ discarded linked || return 0
  if [ "$linked" != "$link" ]; then disconnect && remove_tunnel && rm "$state/link"
  elif is_connected; then return 0
  elif ! may_connect || [ "$discarded" != "$discards" ] || [ -L "$state/blocked" ]; then disconnect; fi
}

# --- Tasks: whatever waits for the volume's I/O runs without the lock, because only a later order can resume that I/O.

is_idle() { # $task
  local pid
  load "$state/task" pid task && [ -e "/proc/$pid/cwd" ] || task=
  [ -z "$task" ]
}

is_settled() { is_idle || is_suspended; }

start_task() { # FUNCTION
  is_idle || return 0
  (
    context=task limit=0 "$1" >"$state/outcome.new"
    local status=$?
    mv "$state/outcome.new" "$state/outcome"
    : >"$state/task"
    # The leader answers a notification with an order, which would repeat a failed task without pause.
    ((status != 0)) || notify
  ) </dev/null >/dev/null 2>&1 9>&- &
  echo "$! $1" >"$state/task"
  await 150 is_settled
  observe
}

format_once() {
  local bytes features=() baseline=/usr/share/xfsprogs/mkfs/lts_5.15.conf
  attempt "read the volume" od -An -v -tx1 -N128 "$device" || return
  read -ra bytes <<<"$output"
  # The magic number, and the flag that mkfs.xfs clears last.
  [ "${bytes[*]:0:4} ${bytes[126]}" != "58 46 53 42 00" ] || return 0
  # The peer may have an older kernel. Versions of xfsprogs that lack this file, or reject it as 6.1 does, enable nothing newer.
  ! mkfs.xfs -N -f -c "options=$baseline" "$device" >/dev/null || features=(-c "options=$baseline")
  attempt "format the volume" mkfs.xfs -q -f -K "${features[@]}" -l size=$log_bytes "$device"
}

mount_volume() {
  create_mount_point || return
  [ "${order[mode]}" != create ] || format_once || return
  # A copy that was set aside has the same UUID, and may be mounted for inspection.
  attempt "mount $mount_point" mount -t xfs -o noatime,nosuid,nodev,nouuid "$device" "$mount_point"
}

# After a concurrent unmount, the path leads to the root file system, which would be frozen or shut down just as readily.
enter_volume() { cd "$1" && (($(stat -c %d .) == (minor >> 8 << 20 | 147 << 8 | minor & 255))); }

# The dd of uutils cannot bypass the page cache. The number of blocks is in the bytes 8 to 15 of the superblock.
is_size_stored() {
  local words stored
  read -ra words < <(xfs_io -r -d -c 'pread -v 0 4096' "$device")
  printf -v stored %s "${words[@]:9:8}"
  [[ $(xfs_io -c statfs "$mount_point") =~ geom\.datablocks\ =\ ([0-9]+) ]] && ((BASH_REMATCH[1] == 16#0$stored))
}

# For up to 30 s after a growth, XFS has the new size only in its log, and a second growth supersedes that entry. After a power cut,
# the entries between the two then referred to blocks beyond the end, and no machine could mount the volume. A freeze applies the
# whole log. Writing only the superblock, as a change of the label does, would make the entries before the growth invalid instead.
store_size() (
  ! is_size_stored || exit 0

  # This waits for another program's freeze, which the thaw below would end.
  attempt "write to $mount_point" touch -c "$mount_point" || exit
  enter_volume "$mount_point" || problem "the volume is no longer mounted at $mount_point" || exit

  # After abandon, only a descriptor that is open already can thaw the file system. One process therefore does both.
  # shellcheck disable=SC2016
  attempt "freeze and thaw $mount_point" sh -c 'echo $$ >"$0" && exec xfs_io -x -c freeze -c thaw .' "$state/freezer" || { thaw; exit 1; }
  rm "$state/freezer"
)

# Ends the freeze of a task that was killed, but not that of another program.
thaw() (
  [ -e "$state/freezer" ] || exit 0
  trap 'rm "$state/freezer"' EXIT
  enter_volume "$mount_point" && attempt "thaw $mount_point" fsfreeze --unfreeze .
)

has_spare_capacity() { read_capacity "drbd$minor" && ((capacity >= size + mib)); }

grow_volume() {
  local option tries
  thaw || return
  # The device grows only once the peer has enlarged its file, too.
  for ((tries = 0; tries < 6; tries++)); do
    # A resize waits for all pending writes, and meanwhile blocks the commands that end a suspension. If the peer has died, this
    # write waits instead.
    if is_connected; then
      attempt "write to $mount_point" touch -c "$mount_point" && attempt "write to $mount_point" sync -d "$mount_point" || return
      observe
    fi
    if is_connected; then option=--assume-clean; else option=--assume-peer-has-space; fi
    has_spare_capacity || attempt "enlarge the volume" drbdsetup resize "$minor" $option || return
    await 50 has_spare_capacity || continue
    store_size && attempt "enlarge $mount_point" xfs_growfs -d "$mount_point"
    return
  done
  return 1
}

# The watcher must get the processor while the volume's writers compete for it.
ensure_watcher() {
  local watcher=flotilla-sync-watch-$number.service program=$units/flotilla-sync-watch.sh
  if [ "${order[full]:-}" = yes ]; then : >"$state/full"; elif [ -e "$state/full" ]; then rm "$state/full"; fi
  [ -e "$program" ] && [ ! -e "/run/systemd/transient/$watcher" ] || return 0
  attempt "start $watcher" systemd-run --quiet --no-block --collect --unit="$watcher" --description="Growth of the volume $name" \
    --slice=-.slice -p CPUWeight=1000 -p Nice=-10 /bin/bash "$program" "$name" "$minor"
}

find_mounts() { # $targets, the last mounted first
  local lines line target
  targets=()
  mapfile -t lines </proc/self/mountinfo
  for line in "${lines[@]}"; do
    [[ $line == *" 147:$minor /"* ]] || continue
    read -r _ _ _ _ target _ <<<"$line"
    printf -v target %b "${target//\\/\\0}"
    targets=("$target" "${targets[@]}")
  done
}

is_inaccessible() {
  find_mounts
  ((${#targets[@]} == 0)) || [ ! -e "${targets[-1]}" ]
}

kill_processes() { # PATH_IN_PROC...
  local pid freezer
  load "$state/freezer" freezer
  for pid in "${@#/proc/}"; do
    pid=${pid%%/*}
    ((pid == 1 || pid == $$ || pid == BASHPID || pid == freezer)) || kill -KILL "$pid" 2>/dev/null || :
  done
}

# Kills the processes that have a file open or mapped, in any mount namespace. The search does not touch the file system.
kill_users() {
  local ids mapping found
  ids=$(grep -hsoP "^\d+(?= \d+ 147:$minor )" /proc/[0-9]*/mountinfo)
  printf -v mapping '^[^ ]+ [^ ]+ [^ ]+ 93:%02x ' "$minor"
  # The status is 2 if a process has ended meanwhile.
  killed_after 10 grep -rlsE "^mnt_id:.(${ids//$'\n'/|})\$|$mapping" /proc/[0-9]*/{fdinfo,maps} >"$state/users.$context"
  (($? <= 2)) || problem "cannot determine which processes use $mount_point" || return
  mapfile -t found <"$state/users.$context"
  kill_processes "${found[@]}"
}

# A working directory keeps a mount busy, and a private mount namespace keeps its copy of a mount.
kill_holders() {
  local target found
  kill_users
  find_mounts
  # Removing the mount point detaches it in every namespace, which spares the processes there.
  ((${#targets[@]})) || { rmdir "$mount_point" && mkdir "$mount_point"; }
  mapfile -t found < <(
    for target in "${targets[@]}"; do find /proc/[0-9]*/{cwd,root} -maxdepth 0 -lname "$target" -print -o -lname "$target/*" -print; done
    ((${#targets[@]})) || grep -lsE "^[0-9]+ [0-9]+ 147:$minor " /proc/[0-9]*/mountinfo
  )
  kill_processes "${found[@]}"
}

unmount_and_demote() {
  find_mounts
  ((${#targets[@]} == 0)) || attempt "unmount $mount_point" umount --recursive --no-canonicalize "${targets[@]}" || return
  attempt "demote this machine" drbdsetup secondary "$minor"
}

release() {
  local tries failure restore=flotilla-restore@$unit
  # If the file system stays frozen, the demotion fails and is reported.
  thaw >/dev/null
  # A service whose data have left the volume keeps running.
  if systemctl -q is-active "$restore" && [[ $(systemctl show -P Environment "$restore") == *"BACKUP_DIRECTORY=$mount_point/"* ]]; then
    attempt "stop $restore" systemctl stop "$restore"
  fi
  for ((tries = 0; tries < 10; tries++)); do
    failure=$(unmount_and_demote) && rm -f "$state/abandoned" && return
    kill_holders
    pause
  done
  echo "$failure"
  return 1
}

# The shutdown takes effect at once, but xfs_io may then wait for suspended I/O.
shut_down_file_system() {
  (enter_volume "${targets[-1]}" && exec xfs_io -x -c shutdown .) </dev/null >/dev/null 2>&1 9>&- &
  disown
  await 200 is_inaccessible || problem "cannot shut down the file system at $mount_point: reboot the machine if this persists"
}

# Ends a suspension without permission, so that killed processes can exit. DRBD then reports the suspended writes as successful,
# so XFS must first refuse new requests, and any process waiting for an old one must be dead. The peer is not marked as outdated.
abandon() {
  : >"$state/abandoned"
  disconnect || return
  is_inaccessible || shut_down_file_system || return
  kill_users && attempt "resume I/O" drbdsetup resume-io "$minor" && observe
}

is_released() { [ "$role" != Primary ] && is_idle; }

take_down() { # HUNDREDTHS to wait for the unmount
  observe
  [ -n "$copy" ] || return 0
  clock
  local deadline=$((now + $1))
  until is_released; do
    ((now < deadline)) || problem "$mount_point is still being unmounted" || return
    start_task release
    # An unmount that has begun can finish cleanly on this copy.
    await 300 is_inaccessible
    await 50 is_released || is_resumed || abandon
    observe
    clock
  done
  rm -f "$state/"{alone,retry}
  remove_resource
}

# --- Orders

wants_mount() { [[ ${order[role]} == primary && (${order[mount]} == yes || ${order[mode]} == create) ]]; }

update_permission() {
  if [[ ${order[role]} == primary && ${copy:-${order[copy]}} == "${order[copy]}" &&
    ${order[mode]}:${order[peer]} == @(alone:*|force:*|create:) ]]; then : >"$state/alone"
  elif may_write_alone; then rm "$state/alone" || exit 1; fi
}

promote() { attempt "promote this machine" drbdsetup primary "$minor" "$@" && observe; }

# The handler of fence-peer makes DRBD record that the peer is outdated. DRBD calls it when a primary loses its connection, and
# at a promotion without one, so the promotion is needed even if nothing is to be mounted.
go_alone() {
  [[ $disk != UpToDate || ($peer_role != Primary && $peer_disk != @(Diskless|Failed)) ]] || disconnect || return
  # If the handler was killed, nothing else ends the suspension.
  await 150 is_resumed || attempt "resume I/O" drbdsetup resume-io "$minor" || return
  [ "$role" = Secondary ] && ! is_connected && is_idle || return 0
  case ${order[mode]}:$disk:$peer_disk in
    *:UpToDate:DUnknown) disconnect && promote ;;
    force:Consistent:* | force:Outdated:* | create:@(Consistent|Outdated|Inconsistent):*) promote --force ;;
  esac
}

# A primary that loses an inconsistent peer is not suspended, so without permission both copies must be complete.
may_mount() { [ "$disk" = UpToDate ] && [ "$peer_role" != Primary ] && { may_write_alone || is_mirrored; }; }

converge_primary() {
  [ "$standing $role" != "behind Secondary" ] || return 0
  if [ "$role" = Primary ] && { [ -e "$state/abandoned" ] || { [ "$disk" = Diskless ] && ! is_mounted; }; }; then start_task release; fi
  ! may_write_alone || go_alone || return
  if [ "${order[mode]} $connection $disk $peer_disk" = "create Connected Inconsistent Inconsistent" ]; then
    attempt "skip the initial synchronization" drbdsetup new-current-uuid "$minor" --clear-bitmap || promote --force
  fi
  is_idle || return 0
  observe
  if ! wants_mount; then [ "$role" = Secondary ] || start_task release
  elif is_broken || is_suspended; then return 0
  elif ! is_mounted; then may_mount && promote && start_task mount_volume
  elif measure && ((size >= order[bytes])); then : >"$state/outcome"
  elif [ -n "$size" ] && [ "$disk" = UpToDate ] && read_capacity "$loop" && ((capacity >= size + mib)); then
    # DRBD cannot be resized during a resynchronization, which continues from its bitmap afterwards.
    if [ "$connection" = SyncSource ] && may_write_alone && ! has_spare_capacity && [ ! -s "$state/outcome" ]; then disconnect; fi
    if has_spare_capacity || is_mirrored || ! is_connected; then start_task grow_volume && size=; fi
  fi
}

converge_secondary() {
  [ "$role" = Primary ] || return 0
  if [ "${order[mode]}" != paired ] || ! is_connected; then abandon || return; fi
  start_task release
}

converge() {
  local link="${order[encrypted]} ${order[address]:-} ${order[peer]} ${order[peer_copy]} ${order[secret]}${order[tunnel]}" discards=no
  [[ ${order[role]} == primary || ${order[mode]} == paired ]] || discards=yes
  store_record
  observe
  update_permission
  if [ -n "$copy" ] && [ "$copy $number" != "${order[copy]} ${order[number]}" ]; then
    take_down 200 || return
    update_permission
  fi
  [ -z "$copy" ] || [ "$unit" = "${order[unit]}" ] || echo "$copy $number ${order[unit]}" >"$state/up"
  install_units
  compare_ticks
  drop_unwanted_connection || return
  ensure_disk
  observe
  [ -n "$copy" ] || return
  load "$state/loop" loop
  read_capacity "$loop"
  if [[ $disk == @(Diskless|Failed) ]]; then problem "cannot read or write $directory: check the disk and the kernel's log"
  elif ! has_files "$directory"; then
    problem "the files in $directory were deleted, and last only while they are open: drain this machine, wait for two good copies, and reboot it"
  elif ((capacity + 512 <= order[bytes])); then grow_file; fi
  "converge_${order[role]}"
  observe
  if [ "$connection" = StandAlone ] && may_connect; then connect; fi
  if wants_mount && is_mounted && ! is_broken; then ensure_watcher; fi
}

apply() {
  local key value size=
  while read -r key value || [ -n "$key" ]; do [ -z "$key" ] || order[$key]=$value; done
  for key in epoch unit number copy bytes role mode mount secret encrypted record; do
    [ -n "${order[$key]:-}" ] || die "the order for $name has no $key"
  done
  directory=$copies/$name.${order[copy]}
  lock
  [ ! -e $run/shutdown ] || die "the machine is shutting down"
  accept_epoch "${order[epoch]}"
  converge
  report
}

down() { # EPOCH
  local record
  lock
  accept_epoch "$1"
  observe
  if load "$copies/$name.$copy/record" _ record; then write_record "$copies/$name.$copy" "$1" "$record"; fi
  rm -f "$state/alone"
  take_down 1000
  echo "epoch $1"
}

delete() { # COPY
  lock
  observe
  [ "$copy" != "$1" ] || die "the copy $1 of $name is in use"
  [ -n "$copy" ] || [ ! -d "$mount_point" ] || rmdir "$mount_point"
  rm -rf "${copies:?}/$name.$1"
}

stop() {
  local file pid pids=() status=0
  for file in "$run"/volumes/*/up; do
    file=${file%/up}
    (select_volume "${file##*/}" && lock && take_down 8000) &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid" || status=1; done
  ((status == 0)) || return
  [ ! -e $run/former-helper ] || [ ! -e $helper_parameter ] || printf %s "$(<$run/former-helper)" >$helper_parameter
}

# --- DRBD's events

# The guard empties this file when the unit's lease ends, and reboots the machine if the unit's processes do not exit.
lease_file() {
  [[ $(grep -hs ^Requisite= "$units/$unit.d/zz-flotilla.conf") =~ flotilla-lease(-[^.]+)?\.target ]] &&
    echo "/run/flotilla${BASH_REMATCH[1]:+/delay${BASH_REMATCH[1]}}/valid"
}

# I/O is suspended while this runs. The status 7 tells DRBD that the peer is outdated; 1 leaves everything as it is.
fence_peer() {
  local lease
  notify &
  ! may_write_alone || exit 7
  is_suspended || exit 1
  # See may_connect. A resize that was under way blocks the disconnection.
  (context=disconnect && { limit=2 disconnect || is_resumed || { block_link; disconnect; }; }) &
  # The disconnection makes DRBD call a second handler, which need not poll as well.
  exec 8>"$state/fence-lock"
  flock 8
  lease=$(lease_file)
  until may_write_alone; do
    observe
    is_suspended || exit 1
    if [ -e "$lease" ] && [ ! -s "$lease" ]; then
      (lock && observe && is_suspended && ! may_write_alone && abandon && start_task release) 8>&-
    fi
    pause
  done
  exit 7
}

# Except for fence-peer, DRBD's own threads wait for the handler, and a disconnection waits for them.
handle_event() { # EVENT RESOURCE_OR_MINOR
  context=$1
  load "$run/names/$2" name
  select_volume "$name"
  observe
  case $1:$role in
    fence-peer:*) fence_peer ;;
    local-io-error:Secondary | pri-on-incon-degr:*)
      # While it is connected to a failed disk, the primary acknowledges writes alone.
      { disconnect; notify; } &
      clock
      [ "$role" = Primary ] || echo $((now + 3000)) >"$state/retry"
      ;;
    *) notify & ;;
  esac
}

if [ "${1:-}" != survey ]; then
  [ /proc/self/ns/mnt -ef /proc/1/ns/mnt ] || exec nsenter --target 1 --mount bash "$0" "$@"
  # A lost connection must not interrupt a step.
  trap '' HUP PIPE
fi
case ${1:-}:$# in
  survey:1) survey ;;
  survey:2) [ "$2" = --no-load ] || die "unknown option $2"; modprobe_options=-qn survey ;;
  apply:2) select_volume "$2" && apply ;;
  down:3) select_volume "$2" && down "$3" ;;
  delete:3) select_volume "$2" && delete "$3" ;;
  stop:1) stop ;;
  # A package upgrade may restart flotilla-sync.service.
  shutdown:1) [ "$(systemctl is-system-running)" != stopping ] || { : >$run/shutdown && stop; } ;;
  event:3) handle_event "$2" "$3" ;;
  *) die "usage: $0 survey [--no-load] | apply NAME | down NAME EPOCH | delete NAME COPY | stop" ;;
esac
