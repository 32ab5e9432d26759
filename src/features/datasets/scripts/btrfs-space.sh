# shellcheck shell=bash disable=SC2154 # btrfs-copy.sh sets copies and keep
# The functions of btrfs-copy.sh that keep snapshots from filling a pool. They run on either machine.
# decisions/pool-space.ts describes the thresholds.

free_bytes() { echo $(($(stat -f -c '%a * %S' "$copies"))); }

share_bytes() { echo $(($(stat -f -c '%b * %S' "$copies") * $1 / 100)); } # PERCENT of the file system

# Outside the pool, the administrator has chosen how many snapshots to keep.
is_in_pool() { [[ $copies = /var/lib/flotilla-pool/* ]]; }

is_short_of() { [ -n "$keep" ] && is_in_pool && (($(stat -f -c '100 * %a / %b' "$copies") < $1)); } # PERCENT of free space

is_recent() { [ -s "$1" ] && [ -n "$(find "$1" -mmin -10)" ]; } # FILE

reclaim() { # btrfs frees the blocks of deleted snapshots in the background, and counts them at the next commit.
  btrfs -q filesystem sync "$copies"
  timeout 60 btrfs subvolume sync "$copies" >/dev/null || [ $? = 124 ]
  sync -f "$copies"
}

note_pins() { # 0:ID:ID... A full pool must neither truncate the list nor fail the run that makes room.
  local noted=0:
  [ ! -e "$copies/pinned" ] || noted=$(<"$copies/pinned")
  [[ $1 = 0:* && $1 != "$noted" ]] || return 0
  { echo "$1" >"$copies/.pinned" && mv "$copies/.pinned" "$copies/pinned"; } || echo "warning: cannot record the pinned snapshots" >&2
}

pinned_names() { # [SINCE]
  [ -e "$copies/pinned" ] || return 0
  list_names | awk -F_ -v pins="$(<"$copies/pinned"):" -v since="${1:-}" 'index(pins, ":" $5 ":") && $4 >= since'
}

protected_pins() { # PERCENT of free space that is wanted
  if (($1 > 20)); then
    pinned_names
  elif (($1 > 10)); then
    pinned_names "$(date -u -d '7 days ago' +%FT%T)"
  fi
}

negligible_bytes() {
  local bytes
  bytes=$(share_bytes 1)
  echo $((bytes < 64 << 20 ? bytes : 64 << 20))
}

measure_history() { # NAME... Prints "NAME BYTES" for older snapshots, without the blocks of the named ones.
  local bytes
  # The metadata of snapshots cannot be measured.
  bytes=$(btrfs filesystem df --raw "$copies" | sed -n 's/^Metadata.* used=//p' | sed 1q)
  ((bytes < $(share_bytes 10))) || return
  measure_subvolumes "${copies%.copies}" "$@" | sed -nE 's|^history ([0-9]+) .*/([^/]+)/data$|\2 \1|p'
}

describe_snapshots() { # SPARED_NAMES SIZES. Prints the input of choose_deletions.
  local name role bytes pinned
  pinned=$(pinned_names)
  for name in $(list_names); do
    role=ordinary bytes=0
    [[ $pinned != *"$name"* ]] || role=pinned
    [[ $1 != *"$name"* ]] || role=spared
    [[ ! $2 =~ "$name "([0-9]+) ]] || bytes=${BASH_REMATCH[1]}
    [ "$2" != unknown ] || bytes=unknown
    echo "$name $role $bytes"
  done
}

give_up_snapshots() { # PERCENT CHOICE, as choose_deletions prints it
  local name effect is_shortened=
  while read -r name effect; do
    echo "less than $1% of the pool of $HOSTNAME is free: deleting snapshot $name" >&2
    forget "$name"
    [[ $effect != shortened || -e $copies/$name ]] || is_shortened=yes
  done <<<"$2"
  reclaim
  # The leader reads this. At 50%, the standby still has the snapshots.
  [[ -z $is_shortened || $1 = 50 ]] || ln -sfn "$EPOCHSECONDS" "$copies/.shortened" || echo "warning: cannot record the deletion" >&2
}

# make_room PERCENT [SPARED_NAMES [UNPROTECTED_PINS]] deletes snapshots until so much is free, or the rest is not worth deleting.
# It never deletes the newest.
make_room() {
  local name pins=() spared=${2:-} sizes='' choice change round=0 measured=$copies/.free-when-measured-$1
  is_short_of "$1" || return 0
  if is_recent "$measured"; then
    change=$(($(<"$measured") - $(free_bytes)))
    ((${change#-} >= $(negligible_bytes))) || return 0
  fi
  for name in $(protected_pins "$1"); do [[ ${3:-} = *"$name"* ]] || pins+=("$name"); done
  spared+=" ${pins[*]}"
  [ -n "$(describe_snapshots "$spared" unknown | choose_deletions 1 0 1)" ] || return 0
  reclaim
  while is_short_of "$1"; do
    [ "$sizes" = unknown ] || sizes=$(measure_history "${pins[@]}") || sizes=unknown
    # Each round takes a second or more, so later ones delete several snapshots.
    round=$((round + 1))
    choice=$(describe_snapshots "$spared" "$sizes" |
      choose_deletions $(($(share_bytes "$1") - $(free_bytes))) "$(negligible_bytes)" $((round > 3 ? round - 2 : 1)))
    if [ -z "$choice" ]; then
      # In a full pool, the next run measures again.
      free_bytes >"$measured" || rm -f "$measured"
      return 0
    fi
    give_up_snapshots "$1" "$choice"
    # Those that remain are being read.
    spared+=" $choice"
  done
}

make_room_for_stream() { # PARENT
  is_short_of 20 || return 0
  make_room 20 "$1"
  make_room 5 "$1"
}

trim() { # PERCENT [NAME]. The leader names the last snapshot of a former replica, which may go as well.
  local keep=1 path choice
  need_btrfs
  # A stream that is arriving may refer to any snapshot, and makes room by itself.
  for path in "$copies"/.[0-9]*; do flock -n "$path" true || return 0; done
  # Otherwise the machine has become the standby again.
  [[ -z ${2:-} || $(list_names | tail -n 1) = "$2" ]] || return 0
  make_room "$1"
  [[ $(list_names | tail -n 1) = "${2:-none}" ]] && is_short_of "$1" || return 0
  choice=$(comm -23 <(list_names) <(protected_pins "$1") | sed 's/$/ shortened/')
  [ -z "$choice" ] || give_up_snapshots "$1" "$choice"
}

has_neighbour() { # Whether another service has its directories mounted from the pool.
  local own=${copies##*/}
  findmnt -ln -o FSROOT -S "$(findmnt -nv -o SOURCE -T "$copies" | tail -n 1)" |
    own=${own%.copies} awk -F/ '$2 != "" && $2 != ENVIRON["own"] { found = 1 } END { exit !found }'
}

# The final snapshot of a move may take some of the reserve, because the service is already down.
spare_bytes() {
  local percent=15
  [ -n "$keep" ] || percent=5
  echo $(($(stat -f -c "(%a - %b * $percent / 100) * %S" "$copies")))
}

refuse_replica() { # BYTES that it needs at least. The leader reads them.
  echo "backup-pool-reserve: the replica does not fit into the pool of $HOSTNAME, whose last 15% are kept for its services" >&2
  ln -sfn "$1" "$copies/refused"
  return 97
}

expect_room() { # BYTES
  is_in_pool && has_neighbour || return 0
  (($(spare_bytes) > 10#${1//[^0-9]/})) || refuse_replica "$1"
}

# admit PARENT copies a stream while the reserve of the pool is free. Services and other streams write meanwhile, so it takes only
# a part of the spare space before it looks again.
admit() {
  local blocks report copied=0 size=65536
  while :; do
    blocks=$(($(spare_bytes) / 4 / size))
    if ((blocks <= 0)) && has_neighbour; then
      reclaim >&2
      # The newest copy is worth more than the snapshot of a release.
      (($(spare_bytes) >= 4 * size)) || make_room 16 "$1" "$(pinned_names)"
      (($(spare_bytes) >= 4 * size)) || refuse_replica $copied || return
    fi
    ((blocks >= 64)) || blocks=64
    { report=$(dd bs=$size count=$blocks iflag=fullblock 2>&1 >&3); } 3>&1 || return
    [[ $report = "$blocks+0 "* ]] || return 0
    copied=$((copied + blocks * size))
    # Cached writes do not count as used.
    sync -f "$copies"
    make_room_for_stream "$1"
  done
}
