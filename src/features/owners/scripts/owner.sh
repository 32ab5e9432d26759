# shellcheck shell=sh
# This follows common.sh and ownership.sh of the datasets. Its first argument names the function to call.
#
# A table says which IDs the owners of a service's files have on one machine. Its words are DATABASE:NAME:ID, where DATABASE is passwd
# or group. The name "=" stands for the service's User= or Group=. A step DATABASE:FROM:TO gives the files of one ID to another.

# look_up USER GROUP sets $uid and $gid. Each is empty if this machine has no such account.
look_up() {
  IFS=: read -r _ _ uid gid _ <<END
$([ -z "$1" ] || getent passwd "$1")
END
  [ -z "$2" ] || gid=$(getent group "$2" | cut -d: -f3)
}

print_ids() {
  look_up "$@"
  echo "$uid:$gid"
}

# Prints the service's directories, relative to the dataset.
list_directories() {
  printf '%s\n' "${BACKUP_MOUNTS:-/}" | tr : '\n' | while IFS= read -r path; do
    [ ! -d ".$path" ] || printf '%s\n' ".$path"
  done
}

# Prints what changes when a restore replaces the data. A btrfs snapshot differs from its source only in the ID of the file system.
identify_data() {
  stat -f -c %T:%i . | sed -n /^btrfs/p
  list_directories | TZ=UTC xargs -rd '\n' stat -c %i:%w
}

# list_ids SECONDS FIND_OPTION... prints "DATABASE ID" for the owners of the files other than root, the topmost first. It fails if
# the time was too short. Files may vanish meanwhile, so other errors do not count.
list_ids() {
  seconds=$1
  shift
  found=$(list_directories | while IFS= read -r path; do
    timeout "$seconds" nice find "$path" "$@" -printf '%d %U %G\n' 2>/dev/null || [ $? != 124 ] || echo late
  done | awk '
    function note(key) { if (!(key in depth) || $1 < depth[key]) depth[key] = $1 }
    $1 == "late" { isLate = 1; next }
    { if ($2) note("passwd " $2); if ($3) note("group " $3) }
    END { for (key in depth) print depth[key], key; exit isLate }') || return
  printf '%s\n' "$found" | sort -k1,1n -k3,3n | cut -s -d' ' -f2-
}

# list_processes SERVICE
list_processes() {
  group=$(systemctl show -P ControlGroup -- "$1")
  [ -z "$group" ] || find "$(findmnt -nt cgroup2 -o TARGET | sed 1q)$group" -name cgroup.procs -exec cat {} + 2>/dev/null
}

# runs_container SERVICE needs pause.sh. A detached container is outside the service. A daemon's chroot has no PID namespace.
runs_container() {
  list_processes "$1" | sed 's|.*|/proc/&/comm|' |
    xargs -r grep -shxE 'podman|conmon|docker.*|nerdctl|systemd-nspawn|runc|crun|lxc-start' | grep -q . && return
  [ -d "$BACKUP_DIRECTORY" ] && find_containers | sed 's|.*|/proc/&/ns/pid|' | xargs -r readlink | grep -qvxF "$(readlink /proc/self/ns/pid)"
}

# list_users SERVICE PATH... prints the table of the users that run the service and own files there. Other services may share those
# mounts, so some directories are unreadable, and an NFS server may deny root access.
list_users() {
  ids=$(list_processes "$1" | while read -r process; do
    # shellcheck disable=SC3013 # dash and bash have -ef
    [ ! "/proc/$process/root" -ef / ] || awk '/^Uid:/ && $3 { print $3 }' "/proc/$process/status" 2>/dev/null
  done | sort -un)
  shift
  for id in $ids; do
    found=$(confined "$id:$(id -g "$id")" timeout 15 find "$@" -maxdepth 4 -uid "$id" -print -quit 2>/dev/null) || true
    [ -z "$found" ] || echo "passwd:$(getent passwd "$id" | cut -d: -f1):$id"
  done
}

# list_owners SERVICE DIRECTORY MOUNTS prints the table of this machine. The IDs from 60578 to 65535 are temporary, or nobody's.
list_owners() {
  BACKUP_DIRECTORY=$2 BACKUP_MOUNTS=$3
  if runs_container "$1"; then echo container; return; fi
  [ -d "$2" ] || return 0
  enter "$2"
  ids=$(list_ids 15) || ids=$(list_ids 15 -maxdepth 3)
  printf '%s\n' "$ids" | while read -r database id; do
    [ $((${id:-65535} < 60578 || ${id:-65535} > 65535)) = 1 ] || continue
    echo "$database:$(getent "$database" "$id" | cut -d: -f1):$id"
  done
}

# localize TABLE prints the table that its accounts have on this machine, without those that are missing here.
localize() {
  for account in $(printf '%s\n' "$1" | tr ' ' '\n' | cut -s -d: -f1,2 | sort -u); do
    case $account in
      passwd:=) id=$uid ;;
      group:=) id=$gid ;;
      *) id=$(getent "${account%:*}" "${account#*:}" | cut -d: -f3) ;;
    esac
    [ -z "$id" ] || printf '%s ' "$account:$id"
  done
}

# differs TABLE tests whether one of its accounts has another ID here.
differs() {
  for entry in $1; do
    case " $here" in *" $entry "*) ;; *" ${entry%:*}:"*) return 0 ;; esac
  done
  return 1
}

# plan_steps TABLE... prints the steps for the data in the working directory. A snapshot does not say on which machine it was taken, so
# this chooses the table that explains most of its IDs, and above all the topmost. Among equals, the earlier table wins. For a
# snapshot that a user has chosen, that order means little, and the table with the same topmost owner wins.
plan_steps() {
  is_chosen=0
  [ ! -e "${RESTORE_REQUEST:-}.done" ] || is_chosen=1
  {
    # A restore may have created empty directories.
    list_ids 0 -maxdepth 3 ! \( -type d -empty \) | sed 's/^/found /'
    for entry in $here; do echo "here:$entry"; done
    for entry in $(printf '%s\n' "$*" | tr ' ' '\n' | cut -s -d: -f1,3 | sort -u); do
      ! getent "${entry%:*}" "${entry#*:}" >/dev/null || echo "taken:$entry"
    done
    number=0
    for table; do
      number=$((number + 1))
      for entry in $table; do echo "$number:$entry"; done
    done
  } | awk -F'[ :]' -v tables=$# -v isChosen="$is_chosen" '
    function choose(db,    n, i, top, score, best, bestScore) {
      for (i = found[db]; i > 0; i--) if ((db, ids[db, i]) in known) top = ids[db, i]
      for (n = tables; n > 0; n--) {
        score = 2 * ((db, n, top) in names) + (isChosen && top != "" && first[db, n] == top)
        for (i = 1; i <= found[db]; i++) score += 4 * ((db, n, ids[db, i]) in names)
        if ((db, n) in first && score >= bestScore) { best = n; bestScore = score }
      }
      return best
    }

    # An ID that no account has here can only be that of another machine, whichever table has it.
    function plan(db,    chosen, n, key, part, id, to, spare, direct, last) {
      chosen = choose(db)
      for (key in known) {
        split(key, part, SUBSEP); id = part[2]; n = chosen
        if (part[1] != db || (!((db, n, id) in names) && (db, id) in taken)) continue
        if (!((db, n, id) in names)) for (n = 1; !((db, n, id) in names); n++);
        if ((db, names[db, n, id]) in local && local[db, names[db, n, id]] != id) to[id] = local[db, names[db, n, id]]
      }

      # Two accounts may have exchanged their IDs, so files wait under a spare ID until theirs is free.
      spare = 60600
      for (id in to) {
        if (to[id] in to) { printf "%s:%s:%s ", db, id, ++spare; last = last db ":" spare ":" to[id] " " }
        else direct = direct db ":" id ":" to[id] " "
      }
      printf "%s%s", direct, last
    }

    $1 == "found" { ids[$2, ++found[$2]] = $3; next }
    $1 == "here" { local[$2, $3] = $4; next }
    $1 == "taken" { taken[$2, $3]; next }
    { names[$2, $1, $4] = $3; known[$2, $4]; if (!(($2, $1) in first)) first[$2, $1] = $4 }
    END { plan("passwd"); plan("group") }'
}

# write_record TABLE STEPS notes the table that the data have after these steps. A full disk must not keep the service from starting.
write_record() {
  rm -f "$record.new"
  if ! { printf '%s\n' "$identity" "$1" "$2" | dd of="$record.new" conv=excl,fsync status=none && mv -T "$record.new" "$record"; }; then
    echo "warning: cannot record the owner of $BACKUP_DIRECTORY, so the next start examines it again" >&2
    rm -f "$record"
  fi
  sync -d ..
}

# change_ids ARGUMENT... makes $step, and passes its arguments to chown.
change_ids() {
  from=${step#*:}
  case $step in
    passwd:*) chown --from="${from%:*}" "${step##*:}" "$@" ;;
    group:*) chown --from=":${from%:*}" ":${step##*:}" "$@" ;;
  esac
}

# Prints the files with a set-ID bit or a capability, which chown clears.
list_privileged() {
  find . -type f \( -perm /6000 -print -o -perm /111 -exec "$(command -v getcap || echo true)" {} + \) |
    sed -E 's, (= )?(cap_|=)[^/]*$,,'
}

# change_privileged PATH uses descriptors, because other users may be able to replace both files with links.
change_privileged() (
  [ -f "$1" ] || exit 0
  exec 6<"$1"
  [ "$(readlink /proc/self/fd/6)" = "$PWD${1#.}" ] || exit 0
  rm -f "$record.new"
  umask 077
  set -C
  exec 7>"$record.new"
  rm "$record.new"
  if cp --attributes-only --preserve=mode,xattr /proc/self/fd/6 /proc/self/fd/7; then
    change_ids /proc/self/fd/6
    cp --attributes-only --preserve=mode,xattr /proc/self/fd/7 /proc/self/fd/6
  else
    # The cp of uutils copies no attributes through a link.
    echo "warning: $PWD${1#.} loses any capabilities if its owner changes" >&2
    mode=$(stat -Lc %a /proc/self/fd/6)
    change_ids /proc/self/fd/6
    chmod "$mode" /proc/self/fd/6
  fi
)

# Runs in a mount namespace of its own. The bind mount hides any file system that is mounted within the data.
change_tree() {
  mount --no-canonicalize --bind . .
  enter "$BACKUP_DIRECTORY"
  list_privileged | while IFS= read -r path; do change_privileged "$path"; done
  change_ids -hR .
  sync -f .
}

# make_steps TABLE STEPS. A step can be repeated until the next has begun, so the record lists those that remain.
make_steps() {
  remaining=$2
  for step in $2; do
    write_record "$1" "$remaining"
    export step record
    unshare --mount sh -e "$0" change_tree ||
      fail restore-owner "cannot change the owner of the files in $BACKUP_DIRECTORY: give their accounts the same IDs on every machine"
    remaining=${remaining#*"$step"}
  done
  write_record "$1" ''
}

# map_owner USER GROUP UIDS GIDS [TABLE...] gives the service's files to this machine's accounts of the same names. The first table is
# that of the machine from which the data are expected. The record lies beside the data, so it moves with a synchronous volume.
map_owner() {
  [ -d "$BACKUP_DIRECTORY" ] || return 0
  look_up "$1" "$2"
  uids=$3 gids=$4 origin=${5:-} recorded='' former='' unfinished=''
  shift 4
  for id in $uids; do set -- "$@" "passwd:=:$id"; done
  for id in $gids; do set -- "$@" "group:=:$id"; done
  here=$(localize "$*")
  differs "$*" || [ -e "${BACKUP_DIRECTORY%/*}/.${BACKUP_DIRECTORY##*/}.flotilla-owner" ] || return 0

  enter "$BACKUP_DIRECTORY"
  record=../.${PWD##*/}.flotilla-owner
  identity=$(identify_data | cksum)
  # Without a time of birth, a new directory may look like the former. A mounted disk may have been elsewhere.
  # The service may be able to replace the record, which would let it choose owners.
  # shellcheck disable=SC3067 # dash and bash have -O
  if [ -f "$record" ] && [ -O "$record" ] && [ "$(stat -c %w .)" != - ] && ! mountpoint -q .; then
    { read -r recorded && read -r former && read -r unfinished; } <"$record" || recorded=''
  fi

  if [ "$recorded" = "$identity" ]; then
    [ -z "$unfinished" ] || make_steps "$former" "$unfinished"
    origin=$former here=$(localize "$former $*")
    [ "$former " != "$here" ] || return 0
  fi
  steps=$(plan_steps "$origin" "$here" "$@")
  make_steps "$here" "$steps"
}

"$@"
