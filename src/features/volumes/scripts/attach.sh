#!/bin/bash
verb=$1 driver=$2 volume=$3 mount=$4 shipped=${0%/*}/driver.sh
run=@VOLUME_DIRECTORY@ link=$run/$volume problem=$run/.$volume.problem step=$run/.$volume.step
umask 022
mkdir -p $run

fail() {                                   # CODE MESSAGE [OWNER]
  printf '%s\n' "$1" "$2" "$3" >"$problem"
  echo "$1: $2" >&2
  exit 1
}

post() {                                   # by systemd after it has ended: only then is it known that it took too long
  local doing=
  [ "$SERVICE_RESULT" = timeout ] || exit 0
  { read -r doing <"$step"; } 2>/dev/null
  fail driver-timeout "driver $driver exceeded DriverTimeout= while running \"$doing\" for volume $volume"
}
[ "$verb" = post ] && post
trap 'exit 1' TERM                         # too long: what the driver then says is not the reason

@FIND_DRIVER@
[ "$program" ] || fail driver-missing "driver $driver is not installed on this machine: install it as /etc/flotilla/drivers/$driver, or submit it with the mount (File=$driver)"

[ -z "$broken" ] || fail driver-failed "driver $driver has a syntax error: $broken"
declare -A tell=([owner]="determine the owner of" [attach]=attach [detach]=detach)

call() {                                   # VERB [ARGUMENT...]: $out is what it printed
  local errors status
  errors=$(mktemp "$run/.XXXXXX") || fail driver-failed "cannot write to $run"
  echo "$1" >"$step"
  out=$("${interpreter[@]}" "$program" "$1" "$volume" "${@:2}" 2>"$errors" </dev/null | head -c 4096; exit "${PIPESTATUS[0]}")
  status=$?
  said=$(tail -n 1 "$errors")
  cat "$errors" >&2
  rm -f "$errors"
  case $status in
    0) ;;
    2) fail volume-missing "driver $driver cannot find volume $volume: $said" ;;
    3) fail volume-held "driver $driver cannot ${tell[$1]} volume $volume, which is in use: $said" "$2" ;;
    *) fail driver-failed "driver $driver could not ${tell[$1]} volume $volume (exit status $status): $said" ;;
  esac
}

attach() {
  local owner device
  call owner
  owner=$out
  case $owner in
    "" | "$FLOTILLA_MACHINE") ;;
    *[[:space:]]*) fail driver-failed "driver $driver returned an invalid owner for volume $volume: expected a single word, got: $owner" ;;
    *)
      [[ " $FLOTILLA_RELEASED " == *" $owner "* ]] ||
        fail volume-held "volume $volume is attached to $owner, and there is no proof that $owner has released it" "$owner"
      echo "detaching volume $volume from $owner, which is confirmed to have released it"
      call detach "$owner"
      ;;
  esac
  call attach
  device=$(tail -n 1 <<<"$out")
  [ -b "$device" ] || fail driver-failed "driver $driver attached volume $volume but did not return a block device: $device"
  ln -sfn "$device" "$link" || fail driver-failed "cannot write to $run"
  echo "volume $volume is attached as $device"
}

detach() {
  local number
  number=$(stat -Lc '%Hr:%Lr' "$link" 2>/dev/null)
  [ "$number" ] && grep -q " $number " /proc/1/mountinfo && fail volume-busy "volume $volume is still mounted on this machine"
  call detach "$FLOTILLA_MACHINE"
  rm -f "$link"
  echo "volume $volume is detached"
}

rm -f "$problem"
$verb
rm -f "$step"
