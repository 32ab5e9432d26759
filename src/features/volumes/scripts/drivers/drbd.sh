#!/bin/bash
# Flotilla's volume driver "drbd": a resource of DRBD, of two machines that have it in their configuration, each with the address
# that the cluster has of it. Its primary has the volume; other machines are named by that address.
verb=$1 volume=$2 owner=$3
export LC_ALL=C
step=${DRBD_STEP_S:-10}                    # a command of DRBD takes less, also one that waits for a peer that is dead
notes=${DRBD_NOTES:-/run/flotilla-volumes}/.$volume
mine=$notes.mine                           # this machine had it last, in this boot and as far as it knows
apart=$notes.apart                         # it was this driver that disconnected it
held=$notes.held                           # it is primary for the cluster: fence-peer then keeps it from writing alone
alone=$notes.alone                         # it became primary without its peer, whose copy is not agreed to be old

drbd() {                                   # COMMAND...: $said
  local status
  said=$(timeout "$step" sh -c '@TIME_LIMIT@' sh "$@" 2>&1)
  status=$?
  [[ $status != 124 && $status != 137 ]] || { echo "$1 $2 timed out after $step s and was killed" >&2; exit 1; }
  return $status
}
give_up() {                                # STATUS WORDS: and what DRBD said
  local why
  why=$(grep -m1 -E 'State change failed|Failure:' <<<"$said") || why=$(tail -n 1 <<<"$said")
  case $why in *"Device is held open"* | *"Multiple primaries"*) set -- 3 "$2" ;; esac
  echo "$2: ${why#*: }" >&2
  exit "$1"
}
name_of() {                                # the address of a host; "peer", as DRBD 8.4 has it, is the one that is not this one
  awk -v host="$1" -v me="$(uname -n)" '
    $1 == "on" { on = $2 }
    $1 == "address" && (host == "peer" ? on != me : on == host) {
      a = $NF; sub(/:[0-9]+;$/, "", a); gsub(/[][]/, "", a); print a; exit }' <<<"$plan"
}
look() {                                   # $role, $disk and $waits of this machine; $peers, each a line ADDRESS ROLE DISK LINK KIBIBYTES
  local host rest
  drbd drbdsetup status "$volume" --statistics || return
  read -r role disk waits < <(awk '
    NR == 1 { split($2, p, ":"); r = p[2]; w = $3 }
    /^  [^ ]*disk:|^  volume:/ && !d { match($0, /disk:[^ ]*/); d = substr($0, RSTART + 5, RLENGTH - 5) }
    END { print r, d, w }' <<<"$said")
  peers=$(awk '
    function tell() { if (host) print host, r, d, link, left + 0 }
    NR > 1 && /^  [^ ]/ { tell(); host = ""; if ($1 !~ /:/) { host = $1; r = d = "Unknown"; link = "Connected"; left = 0 } }
    host { for (i = 1; i <= NF; i++) { split($i, p, ":")
      if (p[1] == "role") r = p[2]; if (p[1] == "peer-disk") d = p[2]
      if (p[1] == "connection") link = p[2]; if (p[1] == "out-of-sync") left += p[2] } }
    END { tell() }' <<<"$said" | while read -r host rest; do echo "$(name_of "$host") $rest"; done)
  # Without a connection that was asked for, as after a split brain, 8.4 shows no peer at all.
  [ "$peers" ] || peers=$(awk -v me="$(uname -n)" '$1 == "on" && $2 != me { print $2 }' <<<"$plan" |
    while read -r host; do echo "$(name_of "$host") Unknown Unknown StandAlone 0"; done)
}
ready() {                                  # it is configured; one that just was has time to find its peers
  look && return
  { drbd drbdadm adjust "$volume" && look; } || give_up 1 "cannot bring up resource $volume"
  local limit=$((SECONDS + ${DRBD_CONNECT_S:-5}))
  while grep -q ' Connecting ' <<<"$peers" && ((SECONDS < limit)); do
    read -r -t 0.2 <> <(:)
    look
  done
}
is_apart() { grep -q ' StandAlone ' <<<"$peers"; }
unseen() { awk '$4 != "Connected" { print $1; exit }' <<<"$peers"; }
primary_peer() { awk '$2 == "Primary" { print $1; exit }' <<<"$peers"; }
are_unseen_stale() {                       # the cluster has recorded every unreachable replica as outdated
  local at link
  while read -r at _ _ link _; do
    [ "$link" = Connected ] || [[ " $FLOTILLA_STALE " == *" $at "* ]] || return
  done <<<"$peers"
}
go_on() {                                  # alone, once no other machine gets the volume without what is written here
  [ -e "$alone" ] || [ "$role $disk $waits" = "Primary UpToDate suspended:fencing" ] || return
  [[ " $FLOTILLA_STALE " != *" $(name_of "$(uname -n)") "* ]] || return
  are_unseen_stale || return
  rm -f "$alone"
  [ "$waits" != suspended:fencing ] || drbd drbdadm resume-io "$volume" || echo "cannot resume I/O: ${said##*$'\n'}" >&2
}
agreed() {                                 # a leader calls \`copies\` meanwhile
  local limit=$((SECONDS + ${DRBD_AGREE_S:-20}))
  while ((SECONDS < limit)); do
    [ -e "$alone" ] || return 0
    read -r -t 0.1 <> <(:)
  done
  return 1
}
connect() {                                # to whom it was disconnected from; whether they can agree again is DRBD's to say
  is_apart && { drbd drbdadm connect "$volume" || echo "cannot reconnect to the peer: ${said##*$'\n'}" >&2; }
  rm -f "$apart"
}

command -v drbdadm >/dev/null || { [ "$verb" = copies ] && exit 4; echo "drbdadm not found: install drbd-utils" >&2; exit 1; }
drbd drbdadm dump "$volume" || case $verb:$said in
  copies:*) exit 4 ;;                      # not one of its machines
  *"not defined"* | *"no resources"*) echo "${said##*$'\n'}" >&2; exit 2 ;;
  *) give_up 1 "cannot read the DRBD configuration" ;;
esac
plan=$said

case $verb in
  owner)
    ready
    who=$(primary_peer)
    [ -z "$who" ] || rm -f "$mine"
    if [ "$role" = Primary ]; then echo "$FLOTILLA_MACHINE"
    elif [ "$who" ]; then echo "$who"
    elif [ -e "$mine" ]; then :
    elif is_apart && [ ! -e "$apart" ]; then
      echo "disconnected from $(unseen), manually or after a split brain: run 'drbdadm connect --discard-my-data $volume' on the machine whose changes are to be discarded, and 'drbdadm connect $volume' on the other machine" >&2
      exit 1
    else unseen; fi                        # who cannot be seen may be primary
    ;;
  attach)
    ready
    if [ "$role" != Primary ]; then
      rm -f "$held"
      # What it missed while the others wrote it cannot know, but the cluster does.
      [ "${FLOTILLA_COPY:-whole}" = whole ] || grep -q ' UpToDate Connected ' <<<"$peers" ||
        { echo "the replica on this machine is outdated (last known state: $FLOTILLA_COPY), and no up-to-date peer is connected" >&2; exit 1; }
      # A disk error does not suspend the peer's writes, so a disk that was attached again may lack some that the cluster has not heard of.
      [ "$disk" != Consistent ] || are_unseen_stale ||
        { echo "the replica on this machine may lack acknowledged writes, and peer $(unseen) is unreachable: bring the peer back, or run 'drbdadm primary $volume' on this machine to accept the loss" >&2; exit 1; }
      # DRBD lets nobody be primary whose fence-peer has failed.
      if [ "$(unseen)" ]; then : >"$alone"; else : >"$held"; fi
      drbd drbdadm primary "$volume" ||
        { rm -f "$held" "$alone"; give_up 1 "cannot promote this machine to primary (disk: $disk; peers: ${peers:-none})"; }
    fi
    agreed || {
      drbd drbdadm secondary "$volume"
      echo "peer $(unseen) is unreachable, and the leader has not yet marked its replica as outdated" >&2
      exit 1
    }
    : >"$mine"
    : >"$held"
    connect
    drbd drbdadm sh-dev "$volume" || give_up 1 "cannot determine the DRBD device"
    head -n 1 <<<"$said"
    ;;
  detach)
    if [ "$owner" = "$FLOTILLA_MACHINE" ]; then
      look && [ "$role" = Primary ] || { rm -f "$held" "$alone"; exit 0; }
      drbd drbdadm secondary "$volume" || give_up 1 "cannot demote this machine to secondary"
      rm -f "$held" "$alone"
      connect
    else                                   # it cannot be told to let go, and need not: it is off, or does not use it
      look && [ "$(primary_peer)" = "$owner" ] || exit 0
      : >"$apart"
      drbd drbdadm disconnect --force "$volume" || give_up 1 "cannot disconnect from $owner"
    fi
    ;;
  copies)
    look || exit 4
    [ "$role" = Primary ] || [ -z "$(unseen)" ] || exit 4 # it may have missed what was written since
    go_on
    state() {
      case $1 in
        UpToDate) echo whole ;;
        Inconsistent | Outdated | Consistent | Negotiating | Attaching) echo "rebuilding${2:+ $(($2 * 1024)) bytes}" ;;
        *) echo away ;;
      esac
    }
    left=$(awk '{ left += $5 } END { print left + 0 }' <<<"$peers")
    [ "$disk" = UpToDate ] && left=
    echo "$(name_of "$(uname -n)") $(state "$disk" "$left")"
    while read -r at _ its_disk link left; do
      [ "$link" = Connected ] || its_disk=Unknown # not what it was when it was lost
      [ "$at" ] && echo "$at $(state "$its_disk" "$left")"
    done <<<"$peers"
    ;;
  *) echo "unknown command: $verb" >&2; exit 1 ;;
esac
exit 0
