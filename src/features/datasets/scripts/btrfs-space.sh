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

# A dataset must not lose its history for nothing when a neighbour fills the pool.
is_history_negligible() {
  local limit bytes measured=$copies/.free-when-measured
  limit=$(share_bytes 1)
  ((limit < 64 << 20)) || limit=$((64 << 20))
  if is_recent "$measured" && bytes=$(($(<"$measured") - $(free_bytes))) && ((${bytes#-} < limit)); then return 0; fi
  # The metadata of snapshots cannot be measured.
  bytes=$(btrfs filesystem df --raw "$copies" | sed -n 's/^Metadata.* used=//p' | sed 1q)
  ((bytes < $(share_bytes 10))) || return
  bytes=$(measure_subvolumes "${copies%.copies}" | awk '$1 == "history" { sum += $2 } END { printf "%.0f", sum }') || return
  ((bytes < limit)) || return
  # In a full pool, the next run measures again.
  free_bytes >"$measured" || rm -f "$measured"
}

delete_until() { # PERCENT NAME... Each wait for free space takes a second or more, so the batches grow.
  local percent=$1 batch=1 name
  shift
  while (($# > 0)) && is_short_of "$percent"; do
    for name in "${@:1:batch}"; do
      echo "less than $percent% of the pool of $HOSTNAME is free: deleting snapshot $name" >&2
      forget "$name"
      shift
    done
    reclaim
    batch=$((batch * 2))
  done
}

expendable_names() { # PERCENT NAME... A full pool would stop the service, so pinned snapshots go too, but last.
  local name pinned=()
  for name in "${@:2}"; do
    if is_pinned "$name"; then pinned+=("$name"); else echo "$name"; fi
  done
  (($1 > 20)) || echo "${pinned[@]}"
}

# shellcheck disable=SC2086 # lists of names
make_room() { # PERCENT [NAMES]. Deletes the oldest snapshots until so much is free, except for the newest and the named ones.
  local name names='' batch limit
  is_short_of "$1" || return 0
  for name in $(list_names | head -n -1); do [[ ${2:-} = *"$name"* ]] || names+=" $name"; done
  for limit in 100 "$1"; do
    batch=$(for name in $(expendable_names "$limit" $names); do [ ! -e "$copies/$name" ] || echo "$name"; done)
    if [ -z "$batch" ] || ! is_short_of "$1" || is_history_negligible; then continue; fi
    reclaim
    delete_until "$1" $batch
  done
}

# shellcheck disable=SC2046,SC2086 # lists of names
trim() { # PERCENT [NAME]. The leader names the last snapshot of a former replica, which may go as well.
  local keep=1 names
  need_btrfs
  if [ -z "${2:-}" ]; then
    # A stream that is arriving may refer to any snapshot, and makes room by itself.
    for names in "$copies"/.[0-9]*; do flock -n "$names" true || return 0; done
    make_room "$1"
  else
    names=$(list_names)
    # Otherwise the machine has become the standby again.
    [ "${names##*$'\n'}" != "$2" ] || delete_until "$1" $(expendable_names "$1" $names)
  fi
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
      (($(spare_bytes) >= 4 * size)) || refuse_replica $copied || return
    fi
    ((blocks >= 64)) || blocks=64
    { report=$(dd bs=$size count=$blocks iflag=fullblock 2>&1 >&3); } 3>&1 || return
    [[ $report = "$blocks+0 "* ]] || return 0
    copied=$((copied + blocks * size))
    # Cached writes do not count as used.
    sync -f "$copies"
    make_room 20 "$1"
  done
}
