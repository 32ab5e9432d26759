#!/bin/bash
# Flotilla's volume driver "gluster": the copies of a replicated volume, as its own command line tells of them.
verb=$1 volume=$2 state=/var/lib/glusterd
case $verb in
  copies) ;;
  owner) exit 0 ;;
  *) echo "GlusterFS volumes cannot be attached or detached: mount the volume as SERVER:/$volume" >&2; exit 1 ;;
esac
command -v gluster >/dev/null || exit 4    # no server of it
said=$(gluster --mode=script volume heal "$volume" info summary 2>&1)
status=$?
said=${said#$'\n'} first=${said%%$'\n'*}
case $said in
  *"does not exist"*) echo "$first" >&2; exit 2 ;;
  *"Connection failed"*) echo "$first" >&2; exit 4 ;;
esac
[ $status = 0 ] || { echo "$first" >&2; exit 1; }

of() { sed -n "s/^$1=//p" "$2" 2>/dev/null; } # a value of one of glusterd's files
me=$(of UUID $state/glusterd.info)
bricks() {                                 # BRICK, as the client calls it, and whether it is on this machine
  local f
  for f in $state/vols/$volume/bricks/*; do
    echo "brick-id $(of hostname "$f"):$(of path "$f") $(of brick-id "$f") $(grep -cx "uuid=$me" "$f")"
  done
}
blamed() {                                 # by bricks of this machine: a line for each entry and brick that lacks it
  local f path names
  for f in $(grep -lx "uuid=$me" $state/vols/$volume/bricks/*); do
    path=$(of path "$f")
    names=$(ls -U "$path/.glusterfs/indices/xattrop" 2>/dev/null | grep -E '^[0-9a-f]{8}-' | head -n 1000)
    for name in $names; do echo "$path/.glusterfs/${name:0:2}/${name:2:2}/$name"; done |
      xargs -r getfattr --absolute-names -d -m "^trusted\.afr\.$volume-client-" -e hex 2>/dev/null |
      sed -n '/=0x0*$/d; s/^trusted\.afr\.\([^=]*\)=.*/blamed \1/p'
  done
}

# Gluster does not sync appended data or new names. A brick that loses them in a power cut has truncated or missing files, although
# no entry is pending. So a replica that was out of sync is whole only after a full heal, which runs in a unit of its own.
heal_unit=flotilla-heal-$volume.service heal_log=${GLUSTER_NOTES:-/run/flotilla-volumes}/.$volume.heal

full_heal() {                              # VOLUME REPLICAS: its last line is "healed", or an error
  local i point crawls
  point=$(mktemp -d) || return
  # Gluster's crawl lists a single brick, which may be the damaged one. A lookup restores a name that a brick lacks.
  for ((i = 0; i < $2; i++)); do
    glusterfs --volfile-server=localhost --volfile-id="$1" --log-file=/dev/null --read-only --use-readdirp=no \
      --xlator-option='*replicate*.'{choose-local=off,read-subvolume-index=$i} "$point" || { echo "cannot mount the volume"; return 1; }
    LC_ALL=C find "$point" -printf %s 2>&1 >/dev/null | grep -vE 'No such file|Stale file handle' && return 1
    umount "$point" || return
  done
  sleep 5                                  # the self-heal daemons reconnect every 3 s, and silently skip a brick until then
  gluster --mode=script volume heal "$1" full || return
  while sleep 2; do
    crawls=$(gluster --mode=script volume heal "$1" statistics) || { echo "$crawls"; return 1; }
    [[ $crawls =~ "Crawl is in progress"[[:space:]]+"Type of crawl: FULL" ]] || { echo healed; return; }
  done
}

is_healed() {                              # starts the heal if necessary
  local result
  systemctl -q is-active "$heal_unit" && return 1
  # An older log is from an earlier outage, or from a failure that is due for a retry.
  if [ "$(find "$heal_log" -mmin -1 2>/dev/null)" ]; then
    result=$(grep . "$heal_log" | tail -n 1)
    [ "$result" = healed ] && touch "$heal_log" && return
    echo "the full heal failed: ${result:-it was interrupted}" >&2
    exit 1
  fi
  { declare -f full_heal; echo 'full_heal "$@"'; } >"$heal_log.sh" &&
    systemd-run -q --collect --unit="$heal_unit" -p PrivateTmp=yes -p StandardOutput="truncate:$heal_log" \
      bash "$heal_log.sh" "$volume" "${size:-1}" || exit 1
  return 1
}

verify_replicas() {                        # filters the report
  local report name state rest
  report=$(cat)
  if [[ $FLOTILLA_STALE && $report != *" away"* ]]; then is_healed && FLOTILLA_STALE=
  elif [ -e "$heal_log" ]; then systemctl stop --no-block "$heal_unit" 2>/dev/null; rm -f "$heal_log"; fi
  while read -r name state rest; do
    [[ $state == whole && " $FLOTILLA_STALE " == *" $name "* ]] && state=rebuilding
    echo "$name $state${rest:+ $rest}"
  done <<<"$report"
}

size=$(of sub_count "$state/vols/$volume/info")
{ bricks; blamed; echo "$said"; } | awk -v size="${size:-0}" '
  $1 == "brick-id" { id[$2] = $3; is_ours[$2] = $4 }
  $1 == "blamed" { blames[$2]++ }
  $1 == "Brick" { brick[n++] = $2 }
  /^Status: / { is_here[n - 1] = $2 == "Connected" }
  /^Total Number of entries: / { listed[n - 1] = $NF + 0 }
  END {
    if (size < 1) size = n
    for (i = 0; i < n; i++) {
      s = int(i / size)
      if (is_here[i] && listed[i] > most[s]) most[s] = listed[i]
      if (is_ours[brick[i]]) ours[s] = 1
      if (blames[id[brick[i]]]) knows[s] = 1
      name[i] = brick[i]; sub(/:\/.*/, "", name[i]); hosts[name[i]]++
    }
    for (i = 0; i < n; i++) {
      s = int(i / size)
      left = most[s] - listed[i]             # a brick of ours that blames nobody lacks what others list, if any does
      if (knows[s]) left = blames[id[brick[i]]] + 0
      else if (ours[s] && !is_ours[brick[i]]) left = 0
      host = name[i]
      if (hosts[host] > 1) { host = brick[i]; gsub(/[^A-Za-z0-9_.:-]/, "-", host) }
      if (!is_here[i]) print host, "away", most[s] + 0, "entries"
      else if (left > 0) print host, "rebuilding", left, "entries"
      else print host, "whole"
    }
  }' | verify_replicas
