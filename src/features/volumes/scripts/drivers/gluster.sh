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
      if (!is_here[i]) print host, "away", most[s], "entries"
      else if (left > 0) print host, "rebuilding", left, "entries"
      else print host, "whole"
    }
  }'
