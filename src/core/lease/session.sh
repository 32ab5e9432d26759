read -r boot </proc/sys/kernel/random/boot_id

process() {                                # pid $1: its parent and when it started; fails when it has ended
  local s=
  { read -r -d '' s </proc/$1/stat; [ "$s" ]; } 2>/dev/null || return 1
  set -- ${s##*) }
  [[ $1 != [ZX] ]] && parent=$2 started=${20}
}
alive() { process ${1%:*} && [ $started = ${1#*:} ]; } # "pid:started": a pid that was used again is another process
lives() { process $1 && doomed+=" $1:$started"; }
below() {                                  # the descendants of pid $1
  local child children=
  { read -r children </proc/$1/task/$1/children; } 2>/dev/null
  for child in $children; do lives $child && below $child; done
}
cut() {                                    # ends the connections "pid:started ...": sshd and everything below it, which may hold unread orders
  local x i doomed=
  # A shutdown sends TERM and HUP, and would wait 90 s for an sshd that was left suspended. In bash 5.1, read -t causes ALRM.
  trap '' ALRM HUP TERM
  for x; do alive $x && kill -STOP ${x%:*} && doomed+=" $x"; done
  for x in $doomed; do below ${x%:*}; done
  for x in $doomed; do [ ${x%:*} != $$ ] && alive $x && kill -KILL ${x%:*}; done
  trap - ALRM HUP TERM
  for x in $doomed; do
    for ((i = 0; i < 1000; i++)); do [ ${x%:*} != $$ ] && alive $x || continue 2; read -r -t 0.005 -u $quiet; done
    return 1
  done
} 2>/dev/null

# What carries this connection: the nearest sshd above, and its privileged monitor when the login is not root's.
process $$ && carrier= shells=$$
while [ ! "$carrier" ]; do
  pid=$parent
  ((pid > 1)) && process $pid && read -r name </proc/$pid/comm || die tools sshd
  [[ $name == sshd* ]] && carrier=$pid:$started || shells+=" $pid"
done
monitor=$parent title=
{ read -r -d '' title </proc/$monitor/cmdline; } 2>/dev/null
[[ $title == sshd*"[priv]"* || $title == sshd*"[postauth]"* ]] && process $monitor && carrier+=" $monitor:$started"
for x in $carrier; do carriers+=" ${x%:*}"; done
renice -n $NICE -p $$ $carriers >/dev/null 2>&1 # the lease depends on them, however busy the machine is
for x in $shells; do echo $OOM_SCORE >/proc/$x/oom_score_adj; done 2>/dev/null # not sshd, whose other commands would inherit it

# A member that does not lead waits here. Nothing above may write a file, or read one that can change during this boot.
echo prepared
TMOUT='' read -r cluster epoch seq given_up || exit
[[ "$cluster:$epoch:$seq:$given_up" =~ ^[A-Za-z0-9-]+:[0-9]+:[0-9]+:[A-Za-z0-9-]*$ ]] || die usage
((${#cluster} <= 64 && ${#epoch} <= 15 && ${#seq} <= 15 && ${#given_up} <= 64)) || die usage # bash is slow to compile {1,64}
epoch=$((10#$epoch)) seq=$((10#$seq))
read -r machine </etc/machine-id

directories=($D/{conn,placed,starting,started,requests,stops,mounts,outside,setups,copies,gated,arrived,ran})
for f in "${directories[@]}"; do [ -d $f ] || mkdir -p "${directories[@]}" 2>/dev/null || die write; done
exec {lock}>>$D/lock || die write
flock -w 10 $lock || die lock
if [ -e $D/epoch ]; then
  read -r c e s <$D/epoch && [[ "$e $s" =~ ^[0-9]{1,15}\ [0-9]{1,15}$ ]] || die write
  if [ "$c" != "$cluster" ]; then [ "$c" = "$given_up" ] || die cluster "$c"
  else ((epoch > 10#$e || epoch == 10#$e && seq > 10#$s)) || die epoch "$e" "$s"; fi
fi
if [ "$given_up" ]; then                   # that cluster must not have the machine back when a boot has emptied /run
  { mkdir -p $G && echo "$cluster" >$G/$given_up && sync -d $G/$given_up $G && rm -f $G/$cluster; } 2>/dev/null || die keep
  : >$D/adopted || die write
elif [ -e $G/$cluster ]; then read -r c <$G/$cluster; die cluster "$c"; fi
if [ -e $D/epoch ]; then                   # without a fork: one write, padded to cover the earlier line
  printf '%-*s\n' $((${#c} + ${#e} + ${#s} + 2)) "$cluster $epoch $seq" 1<>$D/epoch
else echo "$cluster $epoch $seq" >$D/epoch.new && mv $D/epoch.new $D/epoch; fi 2>/dev/null || die write
for f in $D/conn/*; do
  [ -e "$f" ] || continue
  read -r list <"$f"
  cut $list || die lock
  [ "$f" = $D/conn/latest ] || rm -f "$f"  # earlier releases have a file for each connection
done
echo "$carrier" >$D/conn/latest || die write
exec {lock}>&-

leave() {                                  # no channel outlives its session
  local IFS=$' \t\n'                       # after a signal, the trap inherits the IFS of the interrupted read
  cut $carrier
}
trap leave EXIT
registered() {
  local c e s
  { read -r c e s <$D/epoch; } 2>/dev/null && [ "$c $e $s" = "$cluster $epoch $seq" ] && [ -e $D/conn/latest ]
}

classes=("")                               # the default one, then each FailoverDelay= in seconds
for f in $D/delay-*s; do [[ $f =~ -([0-9]{1,10})s$ ]] && classes+=(${BASH_REMATCH[1]}); done
enter() {                                  # class $1: its directory C and its slice S
  C=$D S=$SLICE_NAME
  [ ! "$1" ] || C=$D/delay-$1s S=${SLICE_NAME%.*}.$1s.slice
}

clock
echo "hello $now $boot $machine"
for f in $UNITS/*.d/zz-flotilla.conf; do [ -e "$f" ] && f=${f%.d/*} && echo "unit ${f##*/}"; done
for class in "${classes[@]}"; do
  enter $class
  # This cluster knows nothing of the delays and the maintenance of the one that is given up, and counts on a planned pause.
  if [ "$given_up" ] && read -r at more <$C/deadline && [[ "$at $more" =~ ^[1-9][0-9]*\ [1-9][0-9]*$ ]] && ((more == NEVER || at + more > now + PAUSE)); then
    echo $((now + PAUSE)) >$C/deadline || die write
  fi 2>/dev/null
  [[ ! -s $C/valid && (-s $C/fence.a || -s $C/fence.b) ]] && echo "fencing 1"
  [ -s $C/held ] && held=1 || held=0
  for f in /sys/fs/cgroup/unified/$S/*/cgroup.events /sys/fs/cgroup/$S/*/cgroup.events; do
    [[ $f == */flotilla-command-* ]] && continue # it uses the gate of its service, and stops before it
    while read -r k v; do [ "$k $v" = "populated 1" ] && f=${f%/*} && echo "runs ${f##*/}"; done <$f
  done 2>/dev/null
  declare -A fences=()
  { while read -r at; do fences[$at]=1; done <$C/fenced; } 2>/dev/null
  for f in $C/placed/*; do { read -r g <"$f"; } 2>/dev/null && echo "gate ${f##*/} $g"; done
  [ -s $C/valid ] || fences=()              # a fence may be under way, and the gates above gone in a moment: it is still to come
  for f in $C/mounts/*; do [ -e "$f" ] && read -r path <"$f" && echo "mount ${f##*/} $path"; done
  for f in $C/outside/*; do [ -e "$f" ] && echo "outside ${f##*/}"; done
  if [ "$class" ]; then echo "class $class $held ${#fences[@]}"
  else ((held)) && echo "held 1"; echo "fenced ${#fences[@]}"; fi
done
for f in $D/starting/*; do { read -r g <"$f"; } 2>/dev/null && echo "starting ${f##*/} $g"; done
for f in $D/started/*; do { read -r g <"$f"; } 2>/dev/null && echo "started ${f##*/} $g"; done
for f in $D/requests/*; do { read -r g <"$f"; } 2>/dev/null && echo "request ${f##*/} $g"; done
for f in $D/stops/*; do { read -r g <"$f"; } 2>/dev/null && echo "stop ${f##*/} $g"; done
key= mem= cpus=0
{ read -r key mem _ </proc/meminfo; mapfile -t lines </proc/stat; for key in "${lines[@]}"; do [[ $key == cpu[0-9]* ]] && ((++cpus)); done; } 2>/dev/null
[[ $mem =~ ^[0-9]{1,15}$ ]] && ((cpus)) && echo "has $mem $cpus"
echo end

unit() { ((${#1} <= 255)) && [[ $1 =~ ^[A-Za-z0-9:_.\\@-]+\.[a-z]{4,9}$ ]]; } # bash takes a millisecond for {1,245}
path() { [[ $1 =~ ^/[^][*?\\[:cntrl:]]*$ ]]; } # no character that find or mountinfo would write differently
renew() {                                  # BOOT DEADLINE DELAY HOLD: each class gets its delay after the later of both instants
  local class more
  [[ $2 && $3 && $4 && $2$3$4 != *[!0123456789]* ]] && ((${#2} <= 15 && ${#3} <= 12 && ${#4} <= 15)) || return
  ((${#3} <= 6 || 10#$3 == ENDLESS)) || return
  if [ "$1" != "$boot" ]; then answer=boot; return; fi
  if ((10#$2 > now + FURTHEST || 10#$4 > now + LONGEST_HOLD && 10#$4 != ENDLESS)); then answer=far; return; fi
  for class in "${classes[@]}"; do
    enter $class
    more=$(((10#$4 > 10#$2 ? 10#$4 - 10#$2 : 0) + (${#class} ? class * 100 : 10#$3)))
    ((more > ENDLESS / 2)) && more=$NEVER
    ((more)) && more=" $more" || more=     # guards of earlier versions read a single number
    echo $((10#$2))$more >$C/deadline || die write
  done
  answer=ok
}
add_class() {                              # renewals cover it from now on, and in later sessions
  [[ $1 =~ ^(0|[1-9][0-9]{0,3})$ || ${1}00 == "$ENDLESS" ]] || return
  enter $1
  [ -d $C/setups ] || mkdir -p $C/placed $C/mounts $C/outside $C/setups || die write
  [[ " ${classes[*]} " == *" $1 "* ]] || classes+=($1)
  answer=ok
}
everywhere() {                             # a unit may have left something in a class that it had before
  local class
  for class in "${classes[@]}"; do
    enter $class
    answer=bad
    "$@"
    [ $answer = ok ] || return
  done
}
leave_others() {                           # the guards of another class must not take unit $1 for theirs
  local own=$C C S class at dev root
  for class in "${classes[@]}"; do
    enter $class
    [ $C = $own ] && continue
    [ -e "$C/placed/$1" ] && return 1
    [ -e "$C/mounts/$1" ] || continue
    read -r at <"$C/mounts/$1" && mounted "$at" && return 1
    rm -f "$C/mounts/$1" || die write
  done
  return 0
}
gate() {                                   # the mount first: no gate without the guards knowing what to unmount
  local known=
  unit "$1" && [[ $2 =~ ^[0-9]{1,15}$ ]] && leave_others "$1" || return
  if [ "$3" ]; then
    path "$3" || return
    [ -e "$C/mounts/$1" ] && { read -r known <"$C/mounts/$1"; [ "$known" = "$3" ] || return; }
    [ "$known" ] || echo "$3" >"$C/mounts/$1" || die write
  fi
  [ -e "$D/arrived/$1" ] || echo $now >"$D/arrived/$1" || die write
  echo "$2" >"$D/gated/$1" && echo "$2" >"$C/placed/$1" || die write
  answer=ok
}
ungate() {                                 # what was mounted may be mounted in a container too, which a stop does not reach
  local at dev root
  unit "$1" || return
  [ -e "$C/mounts/$1" ] && read -r at <"$C/mounts/$1" && mounted "$at" && { echo "$dev $root" >"$D/copies/$1" || die write; }
  rm -f "$C/placed/$1" || die write
  answer=ok
}
note() {                                   # "starting" or "started", UNIT, GENERATION: a leader that comes later must not begin it again
  unit "$2" && [[ $3 =~ ^[0-9]{1,15}$ ]] || return
  echo "$3" >"$D/$1/$2" || die write
  answer=ok
}
request() {                                # UNIT, GENERATION and the progress of that request; a full /run must not end the session
  unit "$1" && [[ $2 =~ ^[0-9]{1,15}$ && $3 =~ ^(done|interrupted|[0-9a-f]{32})$ ]] || return
  { echo "$2 $3" >"$D/requests/$1"; } 2>/dev/null && answer=ok
}
later_stop() {                             # UNIT, the GENERATION of a deferred stop or 0, and the units for which it runs
  unit "$1" && [[ $2 =~ ^[0-9]{1,15}$ ]] || return
  { echo "${*:2}" >"$D/stops/$1"; } 2>/dev/null && answer=ok
}
has_left() {                               # not while it is still mounted anywhere
  local at= dev root
  unit "$1" || return
  [ -e "$C/mounts/$1" ] && { read -r at <"$C/mounts/$1"; mounted "$at" && return; }
  [ -e "$D/copies/$1" ] && read -r dev root <"$D/copies/$1" && copied && return
  down "$1" || return
  traces+=("$C/setups/$1" "$C/mounts/$1") answer=ok
}
forget() {
  local traces=()
  everywhere has_left "$1"
  [ $answer = ok ] || return
  rm -f "${traces[@]}" "$D/starting/$1" "$D/started/$1" "$D/requests/$1" "$D/stops/$1" "$D/copies/$1" "$D/gated/$1" "$D/arrived/$1" "$D/ran/$1" "$RESTORE/$1" || die write
}
copied() {                                 # whether another mount namespace than PID 1's has $root of device $dev; false if PID 1's has it too
  local there=(-e " $dev $root/" -e " $dev $root ")
  grep -qF "${there[@]}" /proc/1/mountinfo && return 1
  find /proc -maxdepth 2 -path '/proc/[0-9]*/mountinfo' -exec grep -lFs "${there[@]}" {} + | read -r _
}

outside() {                                # before the gate: what it starts outside its cgroup outlives its stop, and the guards' kill
  local name=$1 since=
  unit "$1" && shift && [[ "$*" =~ ^(in|out)(\ (slice|\?|(pam=|(docker|podman|nerdctl):)[A-Za-z0-9_.-]+))+$ ]] || return
  [[ $* == *" pam="* ]] && last_login "$name"
  printf '%s\n' "$*" $since >"$C/outside/$name" || die write
  answer=ok
}
last_login() {                             # when the last login session began that is older than every run of unit $1: $since
  local - f k v
  { read -r _; read -r since; } <"$C/outside/$1" && return
  since=0
  set +f
  for f in /run/systemd/sessions/*; do
    [[ -f $f && (! -e $C/placed/$1 || $f -ot $C/placed/$1) ]] || continue # it has a gate if an earlier release started it
    while IFS='=' read -r k v; do [ "$k" = MONOTONIC ] && ((v > since)) && since=$v; done <$f
  done
} 2>/dev/null
setup() {                                  # it runs, and nothing has noted yet that it has set something up
  unit "$1" || return
  [ -e "$C/setups/$1" ] || echo up >"$C/setups/$1" || die write
  answer=ok
}
down() {                                   # whether what it had set up has been taken back
  local s=
  [ ! -e "$C/setups/$1" ] || { read -r s _ <"$C/setups/$1"; [ "$s" = down ]; }
}
gone() {                                   # after the stop: nothing of it is left outside, as far as that can be seen
  local ways way out c scopes
  unit "$1" && down "$1" || return
  if [ -e "$C/outside/$1" ]; then
    read -r -a ways <"$C/outside/$1"
    for way in "${ways[@]:1}"; do
      # $2: it was killed, and a killed client may have asked its daemon for more. Only "run" and "create" put a container
      # in the slice, and their container is listed as created before anybody can ask for its start.
      [[ ! $2 || $way == pam=* || "${ways[0]} $way" == "in "*:* ]] || return
      case $way in
        pam=*) ! logins "$C/outside/$1" ;;
        *:*) out=$(timeout 0.5 "${way%%:*}" ps -aq --filter=status={created,running,paused} --filter "name=^${way#*:}$" 2>/dev/null </dev/null) && [ ! "$out" ] ;;
        slice) ! strangers ;;
        *) false ;;
      esac || return
    done
    rm -f "$C/outside/$1" || die write
  fi
  answer=ok
}
strangers() {                              # processes in the slice that belong to no unit that may run
  local c k v
  for c in $(find /sys/fs/cgroup/unified/$S /sys/fs/cgroup/$S -mindepth 1 -maxdepth 1 -type d 2>/dev/null); do
    [[ -e $C/placed/${c##*/} || $c == */flotilla-command-* ]] && continue
    while read -r k v; do [ "$k $v" = "populated 1" ] && return 0; done <$c/cgroup.events
  done
  return 1
}

set -f
idle=0 part=
while :; do                                # looks up once a second, and ends after 30 s of silence
  if IFS= read -r -t 1 line; then idle=0
  elif (($? > 128)); then
    part+=$line
    ((++idle < 30)) && registered || exit
    continue
  else exit; fi
  line=$part$line part=
  registered || die superseded
  clock
  answer=bad class=
  [[ $line == in\ * && $line =~ ^in\ ([0-9]+)\ (.*)$ && " ${classes[*]} " == *" ${BASH_REMATCH[1]} "* ]] && class=${BASH_REMATCH[1]} line=${BASH_REMATCH[2]}
  enter $class
  set -- $line
  case $1 in
    clock) answer=ok ;;
    renew) renew "$2" "$3" "${4:-0}" "${5:-0}" ;;
    class) add_class "$2" ;;
    gate) where=${line#"$1 $2 $3"}; gate "$2" "$3" "${where# }" ;;
    ungate) everywhere ungate "$2" ;;
    starting | started) note "$1" "$2" "$3" ;;
    request) request "$2" "$3" "$4" ;;
    stop) shift; later_stop "$@" ;;
    forget) forget "$2" ;;
    outside) shift; outside "$@" ;;
    setup) setup "$2" ;;
    gone) everywhere gone "$2" "$3" ;;
  esac
  echo "$answer $now"
done
