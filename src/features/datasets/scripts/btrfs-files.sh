# shellcheck shell=bash disable=SC2154 # btrfs-copy.sh sets directory and copies
# The functions of btrfs-copy.sh for files that a plain snapshot cannot bring to the standby. They edit the snapshot before it is
# sent, and never the service's directory. SNAPSHOT is the directory that contains the subvolume "data".

may_have_mounts() { # At or below the dataset. mountinfo escapes some characters, so the unusual ones match anything.
  [ -n "${real_directory:-}" ] || real_directory=$(readlink -f "$directory")
  [[ $(</proc/self/mountinfo) = *\ ${real_directory//[^a-zA-Z0-9_.\/-]/*}[/\ ]* ]]
}

refuse_mounts() { # a snapshot contains them only as empty directories
  local mounts
  may_have_mounts || return 0
  mounts=$(findmnt -ln -o TARGET | below=$real_directory/ awk 'index($0, ENVIRON["below"]) == 1')
  [ -z "$mounts" ] || fail backup-nested "a snapshot of $directory would not include $mounts"
}

take_snapshot() { # SUBVOLUME SNAPSHOT. The snapshots of nested subvolumes go into numbered subdirectories.
  local child count=0
  btrfs subvolume snapshot -r "$1" "$2/data" >/dev/null
  # This must be a pipeline: bash 5.2 sometimes reports a failure when it waits for a process substitution that has succeeded.
  nested_subvolumes "$1" | while IFS= read -r -d '' child; do
    mkdir "$2/$((++count))"
    printf '%s\0' "$child" >"$2/$count/path"
    # The service may replace a part of the path with a link at any time.
    (
      { cd -P "$1" && expected=$PWD/$child && cd -P "$expected" && [ "$PWD" = "$expected" ]; } ||
        fail backup-changing "the subvolume $1/$child was moved"
      take_snapshot . "$2/$count"
    )
  done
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
