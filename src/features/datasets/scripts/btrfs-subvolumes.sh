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
  local path snapshots=("$1".copies/[0-9]*/data) name generation since=0 deadline=$((SECONDS + 20))
  local -A created
  ! is_subvolume "$1" || list_extents data "$1" 0 $deadline || return
  for path in "${snapshots[@]: -1}"; do list_extents latest "$path" 0 $deadline || return; done
  for path in "$1".before-* "$1.failed-restore"; do
    ! is_subvolume "$path" || list_extents set-aside "$path" 0 $deadline || return
  done
  for path in "${@:2}"; do list_extents pinned "$1.copies/$path/data" 0 $deadline || return; done
  ((${#snapshots[@]} > 1)) || return 0
  # subvolume show would read every subvolume of the file system for each snapshot. Without a generation, all extents are listed.
  while read -r generation name; do
    created[$name]=$generation
  done < <(btrfs subvolume list -co "$1.copies" | sed -nE 's|^ID [0-9]+ gen [0-9]+ cgen ([0-9]+) .*/([0-9][^/]*/data)$|\1 \2|p')
  for path in "${snapshots[@]::${#snapshots[@]}-1}"; do
    list_extents history "$path" "$since" $deadline || return
    since=${created[${path#"$1".copies/}]:-0}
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
