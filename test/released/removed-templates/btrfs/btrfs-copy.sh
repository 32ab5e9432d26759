#!/bin/bash
# Replicates snapshots of a btrfs subvolume to a standby machine, for Flotilla's templates btrfs-backup.service and btrfs-restore.service.
#
#   btrfs-copy.sh save | restore | list | size ID | fetch ID DIRECTORY | trim PERCENT [NAME]
#   btrfs-copy.sh serve KEEP FUNCTION [NAME [PARENT]]   on the standby, for a restricted key
#
# The cluster sets the standby machine (BACKUP_HOST; empty if it is this machine), and the number of the standby assignment
# (BACKUP_COPY). A snapshot has the same path on every machine: DIRECTORY.copies/SERIAL_STAY_COPY_TIME_ID_HOST_STAMP/data. The serial
# number orders snapshots, because the clocks of machines may differ. The name of an incomplete snapshot begins with a dot.

prepare_shell() {
  set -euo pipefail
  shopt -s nullglob inherit_errexit
  export LC_ALL=C
}
prepare_shell
directory=$BACKUP_DIRECTORY
copies=$directory.copies
keep=${BACKUP_KEEP:-}
problem=${RESTORE_PROBLEM:-} # the cluster reads the reason for a failed restore from this file

# shellcheck shell=sh disable=SC3067 # dash has -O
# Notices a disk that has gone back in time, as when a provider restores its backup.
#
# DIRECTORY.flotilla-stamp has the line "SERIES TIME UNTIL BOOT". A backup raises TIME and syncs the file before it takes a snapshot,
# which carries the stamp SERIES-TIME. Only this file issues stamps of its random series, so a snapshot with a later one proves that
# the disk has lost synced writes. Neither a power cut nor a wrong clock can cause that.
#
# TIME is a counter that keeps up with the clock, in milliseconds. The last successful backup did not begin after UNTIL. The data are
# known to be current in BOOT.

now_ms() { echo $(($(date +%s%N) / 1000000)); }

# Fails if there is no stamp.
read_stamp() {
  stamp_file=$BACKUP_DIRECTORY.flotilla-stamp
  read -r boot </proc/sys/kernel/random/boot_id
  # The service may be able to replace the file.
  if [ -f "$stamp_file" ] && [ -O "$stamp_file" ] && read -r series stamp_time stamp_until stamp_boot <"$stamp_file"; then
    case $series$stamp_time$stamp_until in *[!0-9]*) ;; *) [ -z "$stamp_boot" ] || return 0 ;; esac
  fi
  series='' stamp_time=0 stamp_until=0 stamp_boot=''
  return 1
}

# No stamp can be written between hooks that freeze the file system, so the one before them covers a whole day.
covers_hooks() { read_stamp && [ $((stamp_until - stamp_time)) = 86400000 ]; }

# advance_stamp MILLISECONDS, for which it also covers later runs.
advance_stamp() {
  ! covers_hooks || stamp_until=$stamp_time
  [ -n "$series" ] || series=$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')
  # A synchronous volume has a check of its own.
  case ${BACKUP_CLUSTER:-}:$stamp_file in :* | *:/var/lib/flotilla-sync/*) series='' && return ;; esac

  stamp_now=$(now_ms)
  # A late clock must not take back a backup that the cluster remembers.
  stamp_time=$((stamp_now > stamp_time ? stamp_now : (stamp_until > stamp_time ? stamp_until : stamp_time) + 1))
  [ "$stamp_time" -ge "${FLOTILLA_SAVED:-0}" ] || stamp_time=$FLOTILLA_SAVED
  write_stamp $((stamp_time + $1))
}

# settle_stamp MILLISECONDS ends a successful backup. An UNTIL from a clock that was ahead would hide a restored disk until that date.
settle_stamp() {
  ! covers_hooks && [ "$stamp_boot" = "$boot" ] && [ "$stamp_until" -gt $(($(now_ms) + $1 + 1000)) ] || return 0
  write_stamp $(($(now_ms) + $1))
}

# write_stamp UNTIL. It is one write in place, which a power cut cannot tear.
write_stamp() {
  printf '%-99s\n' "$series $stamp_time $1 $boot" |
    dd of="$stamp_file" oflag=nofollow,nonblock conv=notrunc,fsync status=none && return

  # The data on a full disk must still be saved.
  series=''
  rm -f "$stamp_file" || echo "warning: $stamp_file is out of date" >&2
}

# Whether the cluster remembers a backup that this disk does not. That depends on the clock, and so proves nothing.
is_stamp_doubtful() { [ "$stamp_until" -lt "${FLOTILLA_SAVED:-0}" ]; }

# has_gone_back FUNCTION asks once in each boot. The function prints the stamp of the latest snapshot, if any, or fails.
has_gone_back() {
  read_stamp && [ "$stamp_boot" != "$boot" ] || return 1
  if ! latest_stamp=$("$1"); then
    if is_stamp_doubtful || [ "${BACKUP_STOPPED:-}" = yes ]; then
      fail backup-unreachable "the latest snapshot cannot be read, and may be newer than this disk: to continue without it, remove $stamp_file"
    fi
    echo "warning: the latest snapshot cannot be read, so the data on this machine count as the newest" >&2
    return 1
  fi

  [ "${latest_stamp%-*}" = "$series" ] && [ "${latest_stamp#*-}" -gt "$stamp_time" ] && return
  advance_stamp 0
  return 1
}

# set_aside_if_older FUNCTION. The restore then continues as on a machine without data.
set_aside_if_older() {
  [ -n "${FLOTILLA_NEWEST:-}" ] && holds_data "$BACKUP_DIRECTORY" && has_gone_back "$1" || return 0
  echo "$BACKUP_DIRECTORY is older than its latest snapshot: this machine has gone back in time"
  set_aside "$BACKUP_DIRECTORY"
  # The cluster's record may have gone back too.
  FLOTILLA_NEWEST=0
}

# expect_not_older FUNCTION. No restore has preceded the final backup of a service that was stopped before this boot.
expect_not_older() {
  [ "${BACKUP_STOPPED:-}" = yes ] && has_gone_back "$1" || return 0
  fail backup-stale "$BACKUP_DIRECTORY is older than its latest snapshot: start the service, which restores that"
}

# Ends a restore. The service is about to write, so the snapshots of a series that was not compared must never replace its data.
accept_data() {
  if read_stamp && [ "$stamp_boot" = "$boot" ]; then return; fi
  [ -w "${stamp_file%/*}/" ] || return 0
  # The new series covers the backups of the former one, however late the clock is.
  is_stamp_doubtful || FLOTILLA_SAVED=$stamp_until
  rm -f "$stamp_file"
  advance_stamp 0
}

# Serves a request for the older data. They lose their marker last, because the cluster finds them by it.
restore_set_aside() {
  older=$(sed -n 4p "$RESTORE_REQUEST")
  if [ ! -d "$older" ] || [ -L "$older" ]; then fail restore-failed "$older no longer exists"; fi
  [ ! -e "$BACKUP_DIRECTORY" ] || set_aside "$BACKUP_DIRECTORY" keep-marker
  mv -T "$older" "$BACKUP_DIRECTORY"
  rm -f "$older.flotilla-stay"
  accept_data
  sync -f "$BACKUP_DIRECTORY"
  mv "$RESTORE_REQUEST" "$RESTORE_REQUEST.done"
}

# choose_data FUNCTION begins a restore.
choose_data() {
  if [ ! -s "$RESTORE_REQUEST" ]; then set_aside_if_older "$1"
  elif [ "$(sed 1q "$RESTORE_REQUEST")" = set-aside ]; then restore_set_aside
  fi
}

# shellcheck shell=bash disable=SC2154 # btrfs-copy.sh sets directory
# Recognizes a dataset that has not changed since its last snapshot. btrfs-copy.sh begins with these functions, so that such a run
# ends before bash has read the rest.
#
# $BACKUP_LOCK.current has the name and the generation of that snapshot, the uptime until which the standby is not asked for it
# again, and a fingerprint of the settings.

connection=flotilla-replication-${BACKUP_COPY:-}-${BACKUP_NEWEST:-} # the unit that keeps a login to the standby open

read_fingerprint() { # A restore replaces the subvolume, and pins reach the standby only with a snapshot.
  fingerprint="$(stat -c %d:%w "$directory") $connection ${BACKUP_MOUNTS:-}:${BACKUP_PINNED:-}"
}

read_uptime() { IFS=. read -r uptime _ </proc/uptime; }

# The generation of a subvolume is the last transaction that changed its data or metadata. find-new first writes the cached and
# mapped pages, and commits.
is_unchanged() {
  local recorded marker path paths
  [[ -n ${BACKUP_FREQUENT:-} && ${BACKUP_STOPPED:-} != yes && -s $BACKUP_LOCK.current ]] || return
  read -r current generation trusted_until recorded <"$BACKUP_LOCK.current" || return
  # The service may be writing to another file system, which a full run reports.
  IFS=: read -ra paths <<<"${BACKUP_MOUNTS:-}"
  for path in "${paths[@]}"; do [ "$path" -ef "$directory$path" ] || return; done
  [[ $(</proc/self/mountinfo) != *" $directory/"* ]] || return
  marker=$(btrfs subvolume find-new "$directory" 9223372036854775807) || return
  [ "${marker##* }" -le "$generation" ] && read_fingerprint && [ "$fingerprint" = "$recorded" ] || return
  # This run counts as a backup, but an idle dataset must not cause a write every few seconds.
  if ! read_stamp || ((stamp_until < ${EPOCHREALTIME/./} / 1000)); then advance_stamp 60000; fi
}

end_unchanged() {
  settle_stamp 60000
  exit 0
}

# A reboot of the standby ends the login.
is_standby_trusted() { read_uptime && ((uptime < trusted_until)) && [ -S "/run/$connection/ssh" ]; }

record_current() {
  read_uptime
  echo "$current $generation $((uptime + 55)) $fingerprint" >"$BACKUP_LOCK.current"
}

if [ "${1:-}" = save ] && is_unchanged; then ! is_standby_trusted || end_unchanged; else current=; fi

fail() { # CODE MESSAGE
  echo "$1: $2" >&2
  [ -z "${problem:-}" ] || printf '%s\n' "$1" "$2" >"$problem"
  exit 1
}

# These functions run on either machine.

need_btrfs() {
  local path=$copies
  [ -z "${has_btrfs:-}" ] || return 0
  command -v btrfs >/dev/null || fail backup-no-btrfs "the btrfs command is not installed on $HOSTNAME: install btrfs-progs"
  until [ -e "$path" ]; do path=$(dirname "$path"); done
  [ "$(stat -f -c %T "$path")" = btrfs ] || fail backup-no-btrfs "$path on $HOSTNAME is not on a btrfs file system"
  mkdir -p -m 700 "$copies"
  # A service that can write to the parent directory must not choose where root reads and writes snapshots.
  [ "$(stat -c %u "$copies")" = 0 ] || fail backup-link "$copies on $HOSTNAME does not belong to root"
  has_btrfs=yes
}

list_names() { # [PINS]. Oldest first. This is the first request of a run, so the standby learns the pins before it makes room.
  local path
  need_btrfs
  [ -z "${1:-}" ] || note_pins "$1"
  for path in "$copies"/[0-9]*; do echo "${path##*/}"; done
}

# shellcheck shell=bash
# Measures and deletes the subvolumes of a dataset. btrfs-copy.sh, directories.sh and pool-usage.sh include these functions.

is_subvolume() { [ -d "$1" ] && [ "$(stat -c %i "$1")" = 256 ]; } # PATH. A link to a subvolume does not count.

is_on_btrfs() { command -v btrfs >/dev/null && [ "$(stat -f -c %T "$1")" = btrfs ]; } # PATH

nested_subvolumes() { # SUBVOLUME. Prints the relative paths of its children, each followed by a NUL byte.
  local listed
  listed=$(btrfs subvolume list -o "$1")
  # That list is quick, but its paths cannot be parsed.
  [ -z "$listed" ] || find "$1" -xdev -ignore_readdir_race -mindepth 1 -type d -printf '%i %P\0' | sed -zn 's/^256 //p'
}

delete_subvolume() { # PATH. Unlike rm, this also deletes immutable files and nested subvolumes.
  local child
  while IFS= read -r -d '' child; do delete_subvolume "$1/$child"; done < <(nested_subvolumes "$1")
  btrfs -q subvolume delete "$1"
}

list_extents() { # KIND PATH GENERATION DEADLINE. Lists those that were written since that generation.
  echo "$1 $2"
  ((SECONDS < $4)) || return
  # A snapshot may have been pruned meanwhile.
  timeout $(($4 - SECONDS + 1)) btrfs subvolume find-new "$2" "$3" || [ ! -e "$2" ]
}

list_dataset_extents() { # DIRECTORY [NAME...]
  local path snapshots=("$1".copies/[0-9]*/data) since=0 deadline=$((SECONDS + 20))
  ! is_subvolume "$1" || list_extents data "$1" 0 $deadline || return
  for path in "${snapshots[@]: -1}"; do list_extents latest "$path" 0 $deadline || return; done
  for path in "$1".before-* "$1.failed-restore"; do
    ! is_subvolume "$path" || list_extents set-aside "$path" 0 $deadline || return
  done
  for path in "${@:2}"; do list_extents pinned "$1.copies/$path/data" 0 $deadline || return; done
  for path in "${snapshots[@]}"; do
    [ "$path" != "${snapshots[-1]}" ] || break
    list_extents history "$path" "${since:-0}" $deadline || return
    since=$(btrfs subvolume show "$path" | awk '/Gen at creation:/ { print $NF }') || since=0
  done
}

# measure_subvolumes DIRECTORY prints "KIND BYTES UNSHARED PATH" for each subvolume, and fails if that takes too long. An extent
# counts in the BYTES of the first subvolume that has it, including its overwritten parts, so the sizes add up to the space in use.
# UNSHARED is the size of a full copy. du would count an extent once in each snapshot, and quotas would slow down every commit.
# Further arguments name snapshots that are counted before the rest of the history.
measure_subvolumes() {
  list_dataset_extents "$@" | awk '
    /^(data|latest|set-aside|pinned|history) \// { kind[++n] = $1; path[n] = substr($0, length($1) + 2) }
    $1 == "inode" && $15 == "flags" && ($10 != 0 || $16 ~ /INLINE/) {
      extent = $10 != 0 ? $10 : $2 ":" $14
      if (!(extent in owner)) owner[extent] = n
      if ($12 + $7 > size[extent]) size[extent] = $12 + $7
      unshared[n] += $7
    }
    END {
      for (extent in owner) bytes[owner[extent]] += size[extent]
      for (i = 1; i <= n; i++) printf "%s %.0f %.0f %s\n", kind[i], bytes[i], unshared[i], path[i]
    }'
}

# shellcheck shell=bash
# Chooses the snapshots that give way in a full pool. It only reads its input.

# choose_deletions NEEDED_BYTES NEGLIGIBLE_BYTES MINIMUM_COUNT reads "NAME ROLE BYTES" for each snapshot, oldest first.
#
# ROLE is spared, pinned or ordinary. BYTES are the blocks of which this is the oldest holder, or "unknown". Later snapshots may hold
# them too, so a deletion frees at most that much. The caller measures again, and raises MINIMUM_COUNT to limit the rounds.
#
# It prints "NAME thinned", or "NAME shortened" for the oldest snapshot and for one that has no other within half an hour.
choose_deletions() {
  awk -v needed="$1" -v negligible="$2" -v minimum="$3" '
    function seconds(time,  part, year, month, days) {
      split(time, part, /[-T:Z]/)
      year = part[1] - (part[2] < 3)
      month = (part[2] + 9) % 12
      days = int(year * 365.25) + int(month * 30.6 + 0.5) + part[3]
      return ((days * 24 + part[4]) * 60 + part[5]) * 60 + part[6]
    }
    # The time to the nearest remaining snapshot in a direction. The clocks of machines may differ.
    function distance(i, step,  j) {
      for (j = i + step; j in chosen; j += step) continue
      if (j < 1) return FOREVER
      return times[i] > times[j] ? times[i] - times[j] : times[j] - times[i]
    }
    function value(i) { return roles[i] == "pinned" ? 2 * FOREVER + i : distance(i, -1) + distance(i, 1) }
    function least_valuable(  i, best) {
      for (i = 1; i < NR; i++) {
        if (i in chosen || roles[i] == "spared" || (!is_unknown && bytes[i] < negligible / NR)) continue
        if (!best || value(i) < value(best)) best = i
      }
      return best
    }
    function choose(i) {
      chosen[i]
      order[++count] = i
      freed += bytes[i]
    }
    function choose_without_sizes(  i) {
      while (count < minimum && (i = least_valuable()) && (count == 0 || roles[i] != "pinned")) choose(i)
    }
    function choose_by_size(  i, last) {
      while (freed < needed && (i = least_valuable())) choose(last = i)
      # A large snapshot can make earlier choices unnecessary.
      for (i = count - 1; i > 0; i--) {
        if (freed - bytes[order[i]] < needed) continue
        freed -= bytes[order[i]]
        delete chosen[order[i]]
        count--
      }
      for (i = last + 1; last && count < minimum && i < NR && roles[i] == "ordinary"; i++) if (!(i in chosen)) choose(i)
    }
    BEGIN { FOREVER = 1e12 }
    {
      split($1, fields, "_")
      names[NR] = $1
      times[NR] = seconds(fields[4])
      roles[NR] = $2
      bytes[NR] = $3 + 0
      if ($2 != "spared") total += $3
      if ($3 == "unknown") is_unknown = 1
    }
    END {
      if (is_unknown) choose_without_sizes()
      else if (total >= negligible) choose_by_size()
      for (i = 1; i < NR; i++)
        if (i in chosen) print names[i], (i == 1 || (distance(i, -1) > 1800 && distance(i, 1) > 1800) ? "shortened" : "thinned")
    }'
}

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

remove() { # PATH. The leader may be deleting the same snapshot.
  local path
  # A stream can leave links beside its subvolume.
  for path in "$1"/[0-9]*; do [ -L "$path" ] || remove "$path"; done
  {
    flock 8
    ! is_subvolume "$1/data" || btrfs subvolume delete "$1/data" >/dev/null
    rm -rf --one-file-system "$1"
  } 8<"$copies"
}

begin() { # NAME. Removes incomplete snapshots of earlier runs, so that a failed machine cannot complete them later.
  local path
  for path in "$copies"/.[0-9]*; do remove "$path"; done
  mkdir "$copies/.$1"
}

# A stream may share blocks with its parent. Older versions of btrfs-progs look for these only in received snapshots, but after a move
# the parent is one that this machine took. Receiving its empty difference from itself makes a copy that they find.
alias_parent() { # PARENT DIRECTORY
  local path=$copies/$1/data
  btrfs subvolume show "$path" | grep 'Received UUID:\s*-$' >/dev/null || return 0
  mkdir "$2"
  btrfs -q send -p "$path" "$path" | btrfs -q receive "$2"
}

receive() { # NAME [PARENT]. The status is 96 for a device file, 97 without room, and 98 if only a full transfer can succeed.
  local errors status=0 alias=$copies/.0-parent parent gate=(cat) drop=(--bounding-set=-mknod)
  begin "$1"
  # Release 0.6.0 does not name the parent, which is one of the last two snapshots.
  parent=${2:-$(list_names | tail -n 2 | sed -n 1p)}
  [ -n "${is_restore:-}" ] || ! is_in_pool || gate=(admit "$parent")
  make_room_for_stream "$parent"
  [ -z "${2:-}" ] || [ -d "$copies/$2/data" ] || return 98
  [ -z "${2:-}" ] || alias_parent "$2" "$alias"
  # In a system container, root may also inherit the capability. Earlier releases let devices through there, and those snapshots
  # must still be restored.
  [ -n "${is_restore:-}" ] || drop+=(--inh-caps=-mknod)
  # The stream comes from another machine: it must not write outside this directory, nor to a device that it creates.
  errors=$({ "${gate[@]}" | flock "$copies/.$1" setpriv "${drop[@]}" btrfs -q receive --chroot -e "$copies/.$1"; } 2>&1) ||
    status=$?
  remove "$alias"
  if [ $status = 0 ]; then
    [ ! -L "$copies/refused" ] || rm "$copies/refused"
    [[ $errors != *"deleting snapshot"* ]] || echo "$errors" >&2
    return 0
  fi
  echo "$errors" >&2
  # The incomplete snapshot may have filled a file system that other services use.
  remove "$copies/.$1"
  btrfs -q filesystem sync "$copies"
  case $errors in *backup-pool-reserve:*) return 97 ;; *"mknod "*"Operation not permitted"*) return 96 ;; esac
  # A stream does not carry chattr +C, and files that differ in it cannot share blocks.
  case $errors in *"failed to clone"*"Invalid argument"* | *"did not find source subvol"* | *"cannot find parent"*) return 98 ;; esac
  return $status
}

finish() { # NAME [PINS]. A snapshot with its final name is complete, even after a power failure.
  note_pins "${2:-}"
  sync -f "$copies"
  mv -T "$copies/.$1" "$copies/$1"
  sync -f "$copies"
  [ -z "$keep" ] || prune
}

forget() { # NAME. A snapshot that is being read stays until a later run.
  if flock -n "$copies/$1" mv -T "$copies/$1" "$copies/.$1"; then remove "$copies/.$1"; fi
}

# The pool also keeps the last snapshot of each recent minute, hour and day. Only periods that have a snapshot count, so neither an
# idle week nor a wrong clock empties the history.
expired_names() {
  is_in_pool || { list_names | head -n "-$keep"; return; }
  list_names | awk -F_ -v keep="$keep" '
    function is_last_of(width, limit) { return !seen[substr(times[i], 1, width)]++ && ++periods[width] <= limit }
    { names[NR] = $0; times[NR] = $4 }
    END { for (i = NR; i > 0; i--) if (is_last_of(16, 20) + is_last_of(13, 26) + is_last_of(10, 9) == 0 && i <= NR - keep) print names[i] }'
}

prune() {
  local name pinned
  pinned=$(pinned_names) || return
  for name in $(expired_names); do [[ $pinned = *"$name"* ]] || forget "$name"; done
}

hold() { # NAME
  { exec 7<"$copies/$1" && flock -s 7 && is_subvolume "$copies/$1/data"; } || fail backup-no-snapshot "snapshot $1 no longer exists"
}

send() { # NAME PARENT. With a parent, only the difference is sent.
  hold "$1"
  btrfs -q send ${2:+-p "$copies/$2/data"} "$copies/$1/data"
}

measure() { # NAME
  hold "$1"
  du -s -B1 "$copies/$1/data" | cut -f1
}

pack() { # NAME. btrfs verifies the checksums of all data that it reads.
  hold "$1"
  tar -c --sparse --numeric-owner -C "$copies/$1/data" .
}

[[ -n ${BACKUP_RESTRICTED:-} || ${1:-} = serve ]] || functions=$(declare -f)

# These functions run on the machine of the service.

# shellcheck shell=sh
# The placement marker of a data directory, which restore-guard.sh describes. These functions also go into the Exec lines of units,
# so they must not contain single quotes.

# read_placement DIRECTORY sets $marker to the file, and $placement to the last placement in which the service used the directory,
# or 0. It usually starts no process, because it runs every few seconds and during a failover.
read_placement() {
  marker=$1.flotilla-stay placement=0 marked=""
  if [ -L "$1" ] || [ "${1%[/.]}" != "$1" ]; then marker=$(readlink -m "$1").flotilla-stay; fi
  [ -f "$marker" ] || return 0
  while IFS= read -r marked || [ -n "$marked" ]; do
    case $marked in "" | *[!0-9]*) ;; *) if [ "$marked" -gt "$placement" ]; then placement=$marked; fi ;; esac
    marked=""
  done <"$marker"
}

# name_aside DIRECTORY sets $aside to an unused name for its present data.
name_aside() {
  aside=$1.before-$(date +%Y%m%dT%H%M%S)
  while [ -e "$aside" ]; do aside=$aside.$$; done
}

# set_aside DIRECTORY [keep-marker] renames it to $aside. The marker stays if the data that replace these count as the same placement.
set_aside() {
  read_placement "$1" && name_aside "$1" && mv -T "$1" "$aside" || return
  [ "${2:-}" = keep-marker ] || [ ! -e "$marker" ] || mv -T "$marker" "$aside.flotilla-stay" || return
  echo "$1 was renamed to $aside"
}

# shellcheck shell=sh disable=SC3013,SC3065 # dash and bash have -ef and -k
# A dataset is one directory, $BACKUP_DIRECTORY. In the plain layout that is the service's own directory. In the mounted layout it
# contains each of the service's directories under its full path, and $BACKUP_MOUNTS lists these paths, separated by colons.

data_paths() {
  if [ -z "${BACKUP_MOUNTS:-}" ]; then printf '%s\n' "$BACKUP_DIRECTORY"; return; fi
  set -- "$BACKUP_MOUNTS:"
  while [ -n "$1" ]; do printf '%s\n' "${1%%:*}"; set -- "${1#*:}"; done
}

first_path() {
  if [ -z "${BACKUP_MOUNTS:-}" ]; then data_paths; else printf '%s\n' "${BACKUP_MOUNTS%%:*}"; fi
}

# each_path COMMAND... calls the command with each of the service's directories as its last argument.
each_path() {
  while IFS= read -r each <&5; do "$@" "$each" 5<&-; done 5<<END
$(data_paths)
END
}

# holds_data DATASET. The empty directories that only serve as the sources of mounts do not count.
holds_data() (
  while IFS= read -r each; do ! has_data "$1${BACKUP_MOUNTS:+$each}" || exit 0; done <<END
$(data_paths)
END
  exit 1
)

# Whether a user other than root can replace an entry of one of these directories.
is_exposed() { [ -n "$(find "$@" -maxdepth 0 \( ! -user 0 -o -perm /022 ! -perm -1000 \) 2>/dev/null)" ]; }

# expect_no_link PATH. Root must not follow a link that a service has put in the place of its directory, or of a parent.
expect_no_link() (
  while [ -n "$1" ]; do
    if [ -L "$1" ] && [ "$(stat -c %u "$1")" != 0 ] && { [ -k "${1%/*}/" ] || is_exposed "${1%/*}/"; }; then
      fail backup-link "$1 is a symbolic link that does not belong to root"
    fi
    set -- "${1%/*}"
  done
)

# make_dataset DIRECTORY. A subvolume allows atomic snapshots.
make_dataset() {
  if [ "$(stat -f -c %T "${1%/*}/")" = btrfs ] && command -v btrfs >/dev/null; then btrfs -q subvolume create "$1"; else mkdir "$1"; fi
  chmod 700 "$1"
}

is_in_volume() { [ "${1#/var/lib/flotilla-sync/}" != "$1" ]; }

# The leader mounts a synchronous volume. After an expired lease, it may have to do so again.
await_volume() {
  is_in_volume "$1" || return 0
  for _ in $(seq 300); do
    ! mountpoint -q "${1%/*}" || return 0
    sleep 0.2
  done
  fail restore-no-volume "the volume is not mounted at ${1%/*}: see flotillactl data list"
}

# A hook may add any amount of data, so the volume gets its usual margin, and grows by itself again.
expect_more_data() (
  volume=${BACKUP_DIRECTORY%/*}
  grow_volume_for $(($(stat -f -c '(%b - %a) * %S / 2' "$volume"))) 2>/dev/null || echo "warning: the volume has little room for the restore hook" >&2
  rm -f "/run/flotilla-sync/${volume##*/}.wanted"
)

# grow_volume_for BYTES asks the leader to grow the synchronous volume of the dataset, and fails if that does not happen.
# Until the calling program ends, the volume does not grow further for these bytes.
grow_volume_for() (
  volume=${BACKUP_DIRECTORY%/*} needed=$(($1 + $1 / 8))
  for _ in $(seq 60); do
    echo "$(($(stat -f -c '(%b - %a) * %S' "$volume") + needed)) $$" >"/run/flotilla-sync/${volume##*/}.wanted"
    [ $(($(stat -f -c '%a * %S' "$volume"))) -lt $needed ] || exit 0
    systemctl start --no-block flotilla-sync-event.service
    sleep 1
  done
  fail restore-no-room "the volume cannot grow for $(($1 / 1048576)) MiB more: make room in /var/lib on both of its machines"
)

# complete_path RESTORED PATH. A directory that was declared after the snapshot keeps its contents.
complete_path() {
  [ -n "${BACKUP_MOUNTS:-}" ] && [ ! -e "$1$2" ] && [ -d "$BACKUP_DIRECTORY$2" ] || return 0
  echo "the snapshot does not contain $2, which stays as it is"
  mkdir -p "$1${2%/*}"
  cp -aT --reflink=auto "$BACKUP_DIRECTORY$2" "$1$2"
}

# In the C locale, findmnt escapes characters outside ASCII.
find_mounts() { LC_ALL=C.UTF-8 findmnt --noheadings --list "$@"; }

has_mount_below() { find_mounts -o TARGET | below=$1/ awk 'index($0, ENVIRON["below"]) == 1 { found = 1 } END { exit !found }'; }

# unmount_path DATASET PATH. The source may have been renamed or deleted since, so the mount is recognized by the name of its source.
unmount_path() {
  case $(find_mounts -o FSROOT -M "$2" | tail -n 1) in */"${1##*/}"*"$2"*) umount --lazy "$2" ;; esac
}

unmount_paths() { [ -z "${BACKUP_MOUNTS:-}" ] || each_path unmount_path "$BACKUP_DIRECTORY"; }

expect_path_mounted() {
  [ ! -d "$1.dataset" ] || [ "$1.dataset" = "$BACKUP_DIRECTORY" ] || fail backup-unmounted "$1.dataset has not been imported: start the service"
  [ ! "$1" -ef "$BACKUP_DIRECTORY$1" ] || return 0
  # After a reboot, the directories of a stopped service are empty.
  if [ "${BACKUP_STOPPED:-}" != yes ] || has_data "$1"; then
    fail backup-unmounted "$1 is not mounted from $BACKUP_DIRECTORY: restart the service"
  fi
}

# The dataset lacks the files of a directory that was unmounted, or whose import has failed.
expect_paths_mounted() { [ -z "${BACKUP_MOUNTS:-}" ] || each_path expect_path_mounted; }

# use_standby HOST HOST_KEY. The snapshot of a release stays on the machine that was the standby then. An empty HOST is this machine.
use_standby() { export BACKUP_HOST="$1" BACKUP_HOST_KEY="$2" BACKUP_COPY="${BACKUP_COPY:-0}"; }

use_requested_standby() {
  [ "$(sed -n 3p "$RESTORE_REQUEST")" != standby ] || use_standby "$(sed -n 4p "$RESTORE_REQUEST")" "$(sed -n 5p "$RESTORE_REQUEST")"
}

# shellcheck shell=sh disable=SC3013 # dash and bash have -ef
# Pauses a service with the cgroup freezer. Clients wait meanwhile, and no connection is closed.

# Prints the processes of containers that can write to the dataset. Docker runs them outside the cgroup of their service.
find_containers() {
  point=$(find_mounts -o TARGET -T "$BACKUP_DIRECTORY" | tail -n 1) real=$(readlink -f "$BACKUP_DIRECTORY")
  top=$(find_mounts -o FSROOT -T "$BACKUP_DIRECTORY" | tail -n 1) device=$(find_mounts -o MAJ:MIN -T "$BACKUP_DIRECTORY" | tail -n 1 | tr -d ' ')
  (set +f; grep -sHF " $device " /proc/[0-9]*/mountinfo || true) | below=${top%/}${real#"${point%/}"}/ awk '
    { root = $4 "/"; gsub(/\\040/, " ", root); split($1, part, "/") }
    $6 ~ /^rw/ && index(root, ENVIRON["below"]) == 1 && !seen[part[3]]++ { print part[3] }' |
    while read -r process; do [ "/proc/$process/root" -ef / ] || echo "$process"; done
}

# find_writers PATH prints the processes that have a file below the directory open for writing, or mapped.
find_writers() (
  set +f
  below=$(readlink -f "$1")/
  export below
  {
    grep -sH ' rw.s ' /proc/[0-9]*/maps || true
    find /proc/[0-9]*/fd -lname '/*' -perm -200 -printf '%p %l\n' 2>/dev/null || true
  } | awk 'index($0, " " ENVIRON["below"]) { split($1, part, "/"); if (!seen[part[3]]++) print part[3] }'
)

# Freezes the service $BACKUP_TAG and the other writers of its data, until `resume` or for at most a minute.
# sshd is never frozen, because it carries the machine's lease.
pause() {
  service=$(systemctl show -P ControlGroup -- "$BACKUP_TAG.service") hierarchy=$(findmnt -nt cgroup2 -o TARGET | sed 1q) frozen=''
  # A writer may have ended meanwhile.
  others=$({ find_containers; each_path find_writers; } | sed 's|.*|/proc/&/cgroup|' | { xargs -r grep -sh '^0::' || true; } | cut -c4-)
  exec 6>>"/run/$BACKUP_TAG-pause"
  flock 6
  # A command of flotillactl exec or run may open a file at any time. One that starts in a container from now on waits for the lock.
  for other in $(systemctl show -P PropagatesStopTo -- "$BACKUP_TAG.service"); do
    case $other in flotilla-command-*) others=$(echo "$others"; systemctl show -P ControlGroup -- "$other") ;; esac
  done
  own=$(sed -n 's/^0:://p' /proc/self/cgroup)
  for group in $(printf '%s\n' "$service" "$others" | sort -u); do
    case $own/ in "${group%/}"/*) continue ;; esac
    case $group in /init.scope | */ssh.service | */sshd.service | */ssh*@*.service) continue ;; esac
    [ ! -d "$hierarchy$group" ] || frozen="$frozen $hierarchy$group"
  done
  [ -n "$frozen" ] || { exec 6>&-; return 0; }
  # A unit of its own thaws the cgroups when the lock is released, so they do not stay frozen if this unit is killed.
  # shellcheck disable=SC2016
  systemd-run --quiet --collect --description="End of the pause of $BACKUP_TAG" -p LogLevelMax=notice -p DefaultDependencies=no \
    --setenv="FROZEN=$frozen" sh -c 'exec 6>>"$0"; flock -w 60 6; for group in $FROZEN; do [ ! -d "$group" ] || echo 0 >"$group/cgroup.freeze"; done; touch "$0"' \
    "/run/$BACKUP_TAG-pause" 6>&-
  # Health checks that fail until this time do not count. That unit corrects it.
  touch -d "@$(($(date +%s) + 60))" "/run/$BACKUP_TAG-pause"
  paused_at=$(date +%s%N)
  for group in $frozen; do [ ! -d "$group" ] || echo 1 >"$group/cgroup.freeze"; done
  for group in $frozen; do
    while grep -qsx 'frozen 0' "$group/cgroup.events"; do
      [ $(($(date +%s%N) - paused_at)) -lt 10000000000 ] || fail backup-no-pause "$group did not freeze within 10 s"
      sleep 0.002
    done
  done
}

resume() {
  [ -n "${frozen:-}" ] || return 0
  thawed=''
  for group in $frozen; do ! grep -qsx 0 "$group/cgroup.freeze" || thawed=yes; done
  for group in $frozen; do [ ! -d "$group" ] || echo 0 >"$group/cgroup.freeze"; done
  frozen=''
  exec 6>&-
  [ -z "$thawed" ] || fail backup-no-pause "the service restarted, or the pause exceeded 60 s: large files that change belong in the pool"
  echo "paused $BACKUP_TAG for $((($(date +%s%N) - paused_at) / 1000000)) ms"
}

# shellcheck shell=sh
# Tells systemd how a transfer proceeds. The leader shows the status, and the unit times out only after an hour without progress.

# read_counters PROGRAM sets $activity to the bytes that the copying programs of this step have read and written, and $written to
# the most that one process of PROGRAM has written. systemd runs each step in a session of its own.
read_counters() {
  activity=0 written=0
  read -r _ _ _ _ _ session _ </proc/self/stat
  while read -r process program _; do
    # The process may have ended.
    { read -r _ input && read -r _ output; } 2>/dev/null <"/proc/$process/io" || continue
    activity=$((activity + input + output))
    if [ "$program" = "($1)" ] && [ "$output" -gt "$written" ]; then written=$output; fi
  done <<END
$(grep -shE "^[0-9]+ \((btrfs|restic|ssh|cp)\) . [0-9]+ [0-9]+ $session " /proc/[0-9]*/stat)
END
}

# watch_progress PROGRAM [WRITES_PER_BYTE] reports until this shell ends. Call it before taking a lock, which it would inherit.
watch_progress() {
  [ -n "${BACKUP_NOTIFY:-}" ] || return 0
  (
    set +ef
    reported=0
    while sleep 2 && [ -d "/proc/$$" ]; do
      read_counters "$1"
      change=$((activity - reported)) extension=''
      # Keepalive messages and the renewal of a lock are no progress.
      [ "${change#-}" -lt 1048576 ] || reported=$activity extension=EXTEND_TIMEOUT_USEC=3600000000
      NOTIFY_SOCKET=$BACKUP_NOTIFY systemd-notify --status="copied $((written / ${2:-1})) bytes" ${extension:+"$extension"}
    done
  ) >/dev/null &
}

# shellcheck shell=bash disable=SC2154 # btrfs-copy.sh sets directory and copies
# The functions of btrfs-copy.sh for files that a plain snapshot cannot bring to the standby. They edit the snapshot before it is
# sent, and never the service's directory. SNAPSHOT is the directory that contains the subvolume "data".

refuse_mounts() { # a snapshot contains them only as empty directories
  local mounts
  mounts=$(findmnt -ln -o TARGET | below=$(readlink -f "$directory")/ awk 'index($0, ENVIRON["below"]) == 1')
  [ -z "$mounts" ] || fail backup-nested "a snapshot of $directory would not include $mounts"
}

take_snapshot() { # SUBVOLUME SNAPSHOT. The snapshots of nested subvolumes go into numbered subdirectories.
  local child count=0
  btrfs subvolume snapshot -r "$1" "$2/data" >/dev/null
  while IFS= read -r -d '' child; do
    mkdir "$2/$((++count))"
    printf '%s\0' "$child" >"$2/$count/path"
    # The service may replace a part of the path with a link at any time.
    (
      { cd -P "$1" && expected=$PWD/$child && cd -P "$expected" && [ "$PWD" = "$expected" ]; } ||
        fail backup-changing "the subvolume $1/$child was moved"
      take_snapshot . "$2/$count"
    )
  done < <(nested_subvolumes "$1")
  wait $!
}

edit_snapshot() { # SNAPSHOT COMMAND...
  btrfs property set -t subvol "$1/data" ro false
  "${@:2}"
  btrfs property set -t subvol "$1/data" ro true
}

# in_parent SNAPSHOT PATH COMMAND... runs the command in the parent of a relative path, with the file as its last argument.
# It does nothing if that directory is gone, or if the path leads through a link.
in_parent() (
  path=$(readlink -f "$1/data")/$2
  [ -d "${path%/*}" ] && cd -P "${path%/*}" && [ "$PWD" = "${path%/*}" ] || exit 0
  modified=$(stat -c %y .)
  if ! touch -m -d "$modified" . 2>/dev/null; then chattr -ia .; fi
  "${@:3}" "./${path##*/}"
  touch -m -d "$modified" .
)

fill_placeholder() { # SNAPSHOT PLACEHOLDER
  rmdir "$2"
  cp -aT --reflink=auto "$1/data" "$2"
  remove "$1"
}

merge_nested() { # SNAPSHOT. Nested subvolumes become plain directories that share their blocks.
  local part child
  for part in "$1"/[0-9]*; do
    merge_nested "$part"
    IFS= read -r -d '' child <"$part/path"
    edit_snapshot "$1" in_parent "$1" "$child" fill_placeholder "$part"
    [ ! -e "$part" ] || fail backup-changing "the subvolume $child was moved"
  done
}

# A merged file and one that the service creates meanwhile can get the same inode number and generation. btrfs send takes them for
# one file, and cannot express a change of its type or link target. Such a snapshot is sound, but must not be a parent.
note_inode_clashes() { # SNAPSHOT
  local clashes
  clashes=$(find "$1/data" "$directory/" -xdev -ignore_readdir_race -printf '%i %y%l\0' | sort -zu | cut -zd' ' -f1 | uniq -zd | wc -c) ||
    clashes=unknown
  [ "$clashes" = 0 ] || : >"$1/no-parent"
}

# The whiteouts of overlayfs have the numbers 0:0. They lead to no device, so the standby accepts them.
is_device() { [[ ! -L $1 && (-b $1 || (-c $1 && $(stat -c %t:%T "$1") != 0:0)) ]]; }

delete_device() { ! is_device "$1" || rm "$1"; }

delete_devices() { # SNAPSHOT
  local path
  while IFS= read -r -d '' path; do in_parent "$1" "$path" delete_device; done <"$copies/devices"
}

# The standby creates no device. A search of all files is slow, so their paths are kept until it refuses another one.
omit_devices() { [ ! -s "$copies/devices" ] || edit_snapshot "$1" delete_devices "$1"; } # SNAPSHOT

find_devices() { # SNAPSHOT
  local path
  find "$1/data" \( -type b -o -type c \) -printf '%P\0' | while IFS= read -r -d '' path; do
    is_device "$1/data/$path" || continue
    printf 'warning: the device file %q is not replicated\n' "$directory/$path" >&2
    printf '%s\0' "$path" >>"$copies/devices"
  done
  omit_devices "$1"
}

# shellcheck shell=bash disable=SC2154,SC2034 # the variables are shared with btrfs-copy.sh and btrfs-unchanged.sh
# The functions of btrfs-copy.sh that decide whether and when a run takes a snapshot, and how fast it sends it.

# Other units make these checks in steps of their own, which would double the cost of a run without changes.
check_preconditions() {
  [ "${BACKUP_STOPPED:-}" = yes ] || systemctl is-active --quiet -- "$BACKUP_WHILE" || exit 75
  read_placement "$directory"
  ((10#$placement >= ${BACKUP_NEWEST:-0})) || fail backup-stale "$directory is out of date: see flotillactl data list"
}

confirm_current() { # Fails unless the standby still has the snapshot of an unchanged dataset.
  keep_connection
  at_keeper hold "$current" && record_current
}

# On the standby, the ctime of a snapshot says until when it was current: see replica_end in replica-check.sh.
note_confirmation() { touch -ac "$copies/$1"; }

note_snapshot() { # NAME. A change in a nested subvolume does not raise the generation of its parent.
  current=
  [[ -n ${BACKUP_FREQUENT:-} && ! -e $copies/.$1/1 ]] || return 0
  [[ $(btrfs subvolume show "$copies/.$1/data") =~ Gen\ at\ creation:[[:space:]]*([0-9]+) ]] || return 0
  current=$1 generation=${BASH_REMATCH[1]}
  read_fingerprint
}

# A login costs more than a small snapshot, and writes several lines to the journal of the standby.
keep_connection() {
  [[ -n ${BACKUP_FREQUENT:-} && -n ${BACKUP_HOST:-} && ${BACKUP_STOPPED:-} != yes && ! -S /run/$connection/ssh ]] || return 0
  local options
  set_ssh_options
  # shellcheck disable=SC2086 # BACKUP_HOST has several words
  systemd-run --quiet --collect --unit="$connection" --description="Connection to the standby of $directory" --service-type=forking \
    -p "RuntimeDirectory=$connection" -p RuntimeDirectoryMode=0700 -p "PartOf=flotilla-backup@${BACKUP_TAG:-}.service" \
    -p LogLevelMax=notice -p SuccessExitStatus=255 \
    ssh "${options[@]}" -fNM -o ControlPersist=150 -S "/run/$connection/ssh" $BACKUP_HOST ||
    echo "cannot keep a connection to the standby: this run logs in by itself" >&2
}

# A login takes about ten round trips. But a final run is not retried, so it uses the kept one only if that answers soon.
list_over_kept_connection() { # PINS. Sets $theirs.
  [ "${BACKUP_STOPPED:-}" = yes ] || return
  [ -S "/run/$connection/ssh" ] && read -r -t 5 -d '' theirs < <(at_keeper list_names "$1" && printf '\0') && return
  connection=flotilla-replication-none
  return 1
}

# The first run of a placement may send all data, and would slow down the containers that are starting. Those that have started
# may be writing already, so the wait is short.
await_start() { # STAY
  local units taken deadline=$((SECONDS + 30))
  printf -v taken %012d "$1"
  [[ -n ${BACKUP_TAG:-} && ${BACKUP_STOPPED:-} != yes ]] && is_in_pool || return 0
  for _ in "$copies"/[0-9]*_"$taken"_*; do return 0; done
  units=$(systemctl show -P RequiredBy -P BoundBy -- "$BACKUP_TAG.service")
  # shellcheck disable=SC2086 # a list of names
  while [[ -n $units && $(systemctl list-jobs --no-legend -- $units) = *" start "* ]] && ((SECONDS < deadline)); do sleep 1; done
}

# pace BYTES_PER_SECOND copies its input in short bursts, so that other traffic does not queue behind them for long. A burst has one
# block for each hundredth of a second since the last began, so a slow processor does not lower the rate.
pace() {
  local now last blocks report
  read -r last _ </proc/uptime
  while :; do
    read -r now _ </proc/uptime
    blocks=$((10#${now/./} - 10#${last/./}))
    if ((blocks < 5)); then
      sleep 0.05
      continue
    fi
    ((blocks <= 100)) || blocks=100
    last=$now
    { report=$(dd bs=$(($1 / 100)) count=$blocks iflag=fullblock 2>&1 >&3); } 3>&1 || return
    [[ $report = "$blocks+0 "* ]] || return 0
  done
}

send_paced() { # NAME PARENT
  if [[ -z ${BACKUP_RATE:-} || ${BACKUP_STOPPED:-} = yes ]]; then send "$@"; else send "$@" | pace "$BACKUP_RATE"; fi
}

latest_btrfs_stamp() { # For has_gone_back. A standby whose disk hangs must not hold up a start.
  local names problem=
  [ -n "$BACKUP_COPY" ] || return 0
  read -r -t 20 -d '' names < <(at_keeper list_names && printf '\0') || return
  awk -F_ -v copy="$BACKUP_COPY" '$3 == copy { stamp = $7 } END { print stamp }' <<<"$names"
}

quote() { # Backslashes go outside the quotes, where fish reads them as other shells do.
  local word
  for word; do printf "'%s' " "$(sed "s/['\\]/'\\\\&'/g" <<<"$word")"; done
}

# The standby prints a NUL byte before its answer. Anything earlier comes from the startup files of the login shell.
unmarked=99 # the status if there is no such byte
skip_login_output() {
  read -r -d '' _ || return "$unmarked"
  cat
}

# TCP doubles its pauses, so after a blackout of 30 s a connection may be silent for as long again.
set_ssh_options() {
  options=(
    -F none -i "$BACKUP_KEY" -o BatchMode=yes -o ConnectTimeout=5 -o ServerAliveInterval=5 -o ServerAliveCountMax=15
    -o HostKeyAlias=copy -o UserKnownHostsFile=none -o "KnownHostsCommand=/bin/echo copy $BACKUP_HOST_KEY"
  )
}

at_keeper() { # FUNCTION ARGUMENT... Runs the function as root on the standby.
  [ -n "$BACKUP_COPY" ] || fail backup-no-machine "no standby machine is available"
  if [ -z "${BACKUP_HOST:-}" ]; then
    "$@"
    return
  fi
  local sudo="sudo -n" options
  set_ssh_options
  # The service is down, and this key exchange takes 0.2 s longer than the others. The leader's connections do not use it either.
  [ "${BACKUP_STOPPED:-}" != yes ] || options=(-o 'KexAlgorithms=-sntrup*' -o ServerAliveCountMax=2 "${options[@]}")
  # One login serves a whole run.
  if [[ -n ${RUNTIME_DIRECTORY:-} && -S /run/$connection/ssh ]]; then
    options+=(-S "/run/$connection/ssh")
  elif [ -n "${RUNTIME_DIRECTORY:-}" ]; then
    options+=(-o ControlMaster=auto -o ControlPersist=5 -S "$RUNTIME_DIRECTORY/ssh")
  fi
  [[ $BACKUP_HOST != *" root@"* ]] || sudo=
  # BACKUP_HOST has several words: -p PORT USER@ADDRESS.
  if [ -n "${BACKUP_RESTRICTED:-}" ]; then
    local request=("${keep:-all}" "$@")
    # While a member of release 0.5.0 leads, the standby accepts only "btrfs", whose answer has no NUL byte. A stream cannot be
    # sent twice, and needs no answer, so it always goes that way.
    if [ "$1" = receive ]; then
      ssh "${options[@]}" $BACKUP_HOST btrfs "${request[@]}" >/dev/null
    else
      ssh -n "${options[@]}" $BACKUP_HOST btrfs-marked "${request[@]}" | skip_login_output ||
        { [ "${PIPESTATUS[*]}" = "1 $unmarked" ] && ssh -n "${options[@]}" $BACKUP_HOST btrfs "${request[@]}"; }
    fi
    return
  fi
  ssh "${options[@]}" $BACKUP_HOST "$sudo bash -c $(quote "$functions; $(declare -p copies keep); prepare_shell; printf '\\0'; \"\$@\"" copy "$@")" |
    skip_login_output
}

latest_common() { # NAMES on the standby
  local name latest=
  for name in $(comm -12 <(list_names) <(echo "$1")); do [ -e "$copies/$name/no-parent" ] || latest=$name; done
  echo "$latest"
}

estimate() { # NAME PARENT. The bytes of a stream at most, without reading the data.
  btrfs -q send --no-data ${2:+-p "$copies/$2/data"} "$copies/$1/data" | btrfs receive --dump |
    awk '$1 == "update_extent" { sum += substr($NF, 5) } END { printf "%.0f", sum }'
}

push() { # NAME [PARENT]
  local status=0 refusal=$BACKUP_LOCK.refused
  # A stream that was refused must not load the standby in every run. The estimate ignores shared blocks, so the refusal expires.
  if is_recent "$refusal"; then at_keeper expect_room "$(estimate ".$1" "${2:-}")" </dev/null || return; fi
  [ -n "${2:-}" ] || find_devices "$copies/.$1" || return
  send_paced ".$1" "${2:-}" | at_keeper receive "$@" || status=$?
  if [ $status = 96 ] && find_devices "$copies/.$1"; then
    status=0
    send_paced ".$1" "${2:-}" | at_keeper receive "$@" || status=$?
  fi
  if [ $status = 97 ]; then echo "$1" >"$refusal"; elif [ -e "$refusal" ]; then rm "$refusal"; fi
  return $status
}

pull() { at_keeper send "$1" "${2:-}" | is_restore=yes receive "$@"; }

transfer() { # push|pull NAME NAMES_ON_THE_STANDBY
  local parent status=0
  parent=$(latest_common "$3")
  "$1" "$2" ${parent:+"$parent"} || status=$?
  [ $status = 98 ] || return $status
  echo "the difference from snapshot $parent cannot be applied: sending all data"
  "$1" "$2"
}

name_of() { # ID
  local name
  name=$(at_keeper list_names | awk -F_ -v id="$1" '$5 "" == id')
  [ -n "$name" ] || fail backup-no-snapshot "snapshot $1 not found"
  echo "$name"
}

has_data() { [ -d "$1" ] && [ -n "$(ls -A "$1")" ]; }

need_subvolume() {
  # The root of a subvolume has the inode 256.
  [ "$(stat -c %i "$directory")" = 256 ] ||
    fail backup-no-subvolume "$directory is not a btrfs subvolume: to convert it, see docs/guides/local-disks.md"
  ! mountpoint -q "$directory" || fail backup-no-subvolume "$directory is a mount point: use a subdirectory instead"
}

# While runs fail, the snapshots on this machine retain ever more overwritten data. Without the last one, the next transfer is a
# full one, so it is deleted only if that at least doubles the free space.
release_space() {
  local name retained
  for name in "$copies"/.[0-9]*; do remove "$name"; done
  make_room 20
  make_room 10
  name=$(list_names | tail -n 1)
  [ -n "$name" ] && is_short_of 10 || return 0
  # Earlier snapshots remain if they share nearly all blocks with the last one, and du does not count shared blocks.
  if [ "$(list_names)" = "$name" ]; then
    retained=$(btrfs filesystem du -s --raw "$copies/$name/data" | awk 'NR == 2 { print $2 }')
  else
    retained=$(measure_subvolumes "$directory" | awk '$1 ~ /latest|history/ { sum += $2 } END { printf "%.0f", sum }') || return 0
  fi
  ((retained > $(free_bytes))) || return 0
  echo "the pool of $HOSTNAME is nearly full: deleting its snapshots up to the last one, $name" >&2
  give_up_snapshots 10 "$(list_names | sed 's/$/ shortened/')"
}

save() {
  local theirs serial stay name began paused
  # A standby accepts only arguments that begin with a digit.
  local pins=0:${BACKUP_PINNED:-}
  [ -z "${BACKUP_FREQUENT:-}" ] || { check_preconditions; : >"$BACKUP_LOCK.current"; }
  expect_no_link "$directory"
  need_btrfs
  note_pins "$pins"
  need_subvolume
  refuse_mounts
  expect_paths_mounted
  # A stopped service is down until this run ends, so pruning can wait.
  [ "${BACKUP_STOPPED:-}" != yes ] || keep=
  # Closing descriptor 6 ends a pause.
  trap 'exec 6>&-; release_space' EXIT
  read_placement "$directory"
  [ -e "$marker" ] || fail backup-stale "$directory has no placement marker"
  stay=$placement
  expect_not_older latest_btrfs_stamp
  await_start "$stay"
  began=${EPOCHREALTIME/./}
  keep_connection
  list_over_kept_connection "$pins" || theirs=$(at_keeper list_names "$pins")
  serial=$({ list_names; echo "$theirs"; } | sort | tail -n 1 | cut -d_ -f1)
  printf -v name '%012d_%012d_%s_%.23sZ_%.8s_%s' $((10#0$serial + 1)) "$stay" "$BACKUP_COPY" "$(date -u +%FT%T.%N)" \
    "$(</proc/sys/kernel/random/uuid)" "${HOSTNAME//[^a-zA-Z0-9.-]/-}"
  advance_stamp 0
  name+=${series:+_$series-$stamp_time}
  begin "$name"
  # Without a pause, btrfs may miss an unsynced write and include a later one. A database of a known kind syncs what it needs.
  # The snapshot must write all cached changes, so most of them are written before the pause.
  case ${BACKUP_STOPPED:-}:${BACKUP_KIND:-files}:${BACKUP_MOUNTS:-} in
    yes:*) ;;
    *:files:* | *:freeze:* | *:*:*:*) [ -z "${BACKUP_TAG:-}" ] || { sync -f "$directory"; pause; } ;;
  esac
  take_snapshot "$directory" "$copies/.$name"
  paused=$(resume)
  exec 6>&-
  [[ -z $paused || -n ${BACKUP_FREQUENT:-} ]] || echo "$paused"
  note_snapshot "$name"
  [ ! -e "$copies/.$name/1" ] || { merge_nested "$copies/.$name"; note_inode_clashes "$copies/.$name"; }
  omit_devices "$copies/.$name"
  holds_data "$copies/.$name/data" || fail backup-empty "$directory is empty"
  transfer push "$name" "$theirs"
  at_keeper finish "$name" "$pins"
  trap - EXIT
  settle_stamp 0
  if [ "${BACKUP_STOPPED:-}" = yes ]; then
    # The local snapshot only makes a later transfer shorter.
    mv -T "$copies/.$name" "$copies/$name"
    return
  fi
  # This machine prunes last, and both keep at least two snapshots, so they share a snapshot even if a run is interrupted.
  finish "$name" "$pins"
  # The service may need much room at once, so the snapshots that the standby also has are deleted early.
  if is_short_of 50; then
    # The standby may have deleted some during the transfer.
    theirs=$(at_keeper list_names) || theirs=
    make_room 50 "$(comm -23 <(list_names) <(echo "$theirs"))"
    make_room 20 "" "$theirs"
    make_room 10
  fi
  [ -z "$current" ] || record_current
  [ -z "${BACKUP_FREQUENT:-}" ] || echo "replicated snapshot $name in $(((${EPOCHREALTIME/./} - began) / 1000)) ms${paused:+; $paused}"
}

bring() { # NAME. The existing directory is set aside only after the snapshot has been received completely.
  local theirs new=0-restoring
  if [ ! -e "$copies/$1" ]; then
    theirs=$(at_keeper list_names)
    transfer pull "$1" "$theirs"
    finish "$1"
  fi
  hold "$1"
  begin $new
  btrfs subvolume snapshot "$copies/$1/data" "$copies/.$new/data" >/dev/null
  each_path complete_path "$copies/.$new/data"
  if has_data "$directory"; then set_aside "$directory" keep-marker; fi
  [ ! -e "$directory" ] || rmdir "$directory"
  mv -T "$copies/.$new/data" "$directory"
  rmdir "$copies/.$new"
  sync -f "$directory"
  echo "restored $directory from snapshot $1"
}

begin_empty() { # If the cluster knows of existing data, it does not let the service start with the empty directory.
  local mode=755 owner=0:0
  [ -z "${BACKUP_MOUNTS:-}" ] || [ ! -d "$directory" ] || return 0
  if [ -e "$directory" ]; then
    read -r mode owner < <(stat -c '%a %u:%g' "$directory")
    rmdir "$directory"
  fi
  btrfs subvolume create "$directory" >/dev/null
  chmod "$mode" "$directory"
  chown -h "$owner" "$directory"
  echo "no snapshot exists yet: starting with an empty $directory"
}

prepare_restore() {
  mkdir -p "${problem%/*}"
  rm -f "$problem"
  expect_no_link "$directory"
  choose_data latest_btrfs_stamp
}

restore() {
  local name=
  need_btrfs
  if [ -s "$RESTORE_REQUEST" ]; then # flotillactl backup restore
    use_requested_standby
    name=$(name_of "$(sed 1q "$RESTORE_REQUEST")")
    bring "$name"
    mv "$RESTORE_REQUEST" "$RESTORE_REQUEST.done"
  elif holds_data "$directory"; then
    need_subvolume
    echo "$directory already contains data: skipping the restore"
  else
    # Ignore snapshots from an earlier standby assignment to the same machine.
    [ -z "$BACKUP_COPY" ] || name=$(at_keeper list_names | awk -F_ -v copy="$BACKUP_COPY" '$3 == copy' | tail -n 1)
    if [ -n "$name" ]; then bring "$name"; else begin_empty; fi
  fi
  accept_data
}

list() { # in the JSON format of restic snapshots
  at_keeper list_names | awk -F_ '
    BEGIN { printf "[" }
    { printf "%s{\"short_id\":\"%s\",\"time\":\"%s\",\"hostname\":\"%s\",\"tags\":[\"stay-%s\"]}", (NR > 1 ? "," : ""), $5, $4, $6, $2 }
    END { print "]" }'
}

# Units keep their own copy of this script, so later releases must still serve these requests.
serve() {
  local request='^(all|[1-9][0-9]*) (list_names|receive|finish|send|measure|pack|expect_room|hold)( [0-9][0-9A-Za-z_:.-]*){0,2}$'
  [[ $* =~ $request ]] && [[ $2 = list_names || $# -ge 3 ]] || fail backup-store-denied "not a replication request"
  keep=${1#all}
  need_btrfs
  "$2" "${3:-}" "${4:-}"
  [ "$2" != hold ] || note_confirmation "$3"
}

case ${1:-} in
  serve | trim) "$@" ;;
  save | restore)
    if [ -n "$current" ] && confirm_current; then end_unchanged; fi
    [ "$1" != restore ] || prepare_restore
    # Such a restore changes nothing, and the service must not wait for a transfer.
    if [[ $1 = restore && ! -s $RESTORE_REQUEST ]] && holds_data "$directory"; then
      RESTORE_REQUEST=/dev/null restore
      exit
    fi
    watch_progress btrfs
    # A backup and a restore must not run at the same time.
    exec 9>>"$BACKUP_LOCK.btrfs"
    flock 9
    "$1" 9>&-
    ;;
  list) list ;;
  size)
    name=$(name_of "$2")
    at_keeper measure "$name"
    ;;
  fetch)
    name=$(name_of "$2")
    # In the mounted layout, a snapshot already has each directory under its full path.
    [ -z "${BACKUP_MOUNTS:-}" ] || directory=
    mkdir -p "$3$directory"
    at_keeper pack "$name" | tar -x --numeric-owner -C "$3$directory"
    ;;
  *) fail usage "btrfs-copy.sh save | restore | list | size ID | fetch ID DIRECTORY" ;;
esac
